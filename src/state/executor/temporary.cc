#include "executor/temporary.h"

#include <engine.h>

#include <cstdint>

#include "executor/settings.h"
#include "executor/writer.h"

namespace rq::executor {

Result<> limit_temporary_size(Writer& writer) {
  constexpr std::uint64_t kBytesWithoutQuota = std::uint64_t{1} << 30;
  constexpr std::uint64_t kTemporaryPageBytes = 4096;  // SQLite's default, whatever the database has
  const std::uint64_t bytes = quota(writer.settings());
  const std::uint64_t pages = (bytes != 0 ? bytes : kBytesWithoutQuota) / kTemporaryPageBytes;
  return writer.run_trusted(("PRAGMA temp.max_page_count=" + std::to_string(pages)).c_str());
}

Result<std::optional<std::string>> find_leftover_temporary(Writer& writer) {
  sql::Connection& connection = writer.connection();
  if (rq_wrote_temporary(connection.handle()) == 0 || apply_rules(writer.settings()) < kTemporaryObjects)
    return std::nullopt;
  const Guard::Trusted trusted(writer.guard());
  // SQLite's own tables, such as sqlite_sequence, cannot be dropped.
  Result<sql::Statement> objects = connection.prepare(
      "SELECT type || ' ' || name FROM temp.sqlite_schema WHERE substr(name, 1, 7) <> 'sqlite_' ORDER BY rowid",
      sql::Connection::Reuse::Fresh);
  if (!objects) return fail(writer.classify(connection.last_code(), objects.error()));
  const int code = objects->step();
  if (code == SQLITE_DONE) return std::nullopt;
  if (code != SQLITE_ROW) return fail(writer.classify(code, connection.error(code)));
  return "temporary objects are not supported beyond one transaction or request: the " + std::string(objects->text(0)) +
         " must be created after BEGIN and dropped before COMMIT";
}

}  // namespace rq::executor
