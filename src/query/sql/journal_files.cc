#include "sql/journal_files.h"

#include <memory>

#include "sql/connection.h"

namespace rq::sql {

Result<> absorb_journals(const std::string& path) {
  RQ_TRY(const std::unique_ptr<Connection> connection,
         Connection::open(Purpose::Writer, {.path = path, .statements_cached = 0}));
  RQ_TRY(const std::int64_t busy, connection->number("PRAGMA wal_checkpoint(TRUNCATE)"));
  if (busy != 0) return fail(Errc::Io, "another process is using the temporary file " + path);
  return connection->run("PRAGMA journal_mode=DELETE");
}

}  // namespace rq::sql
