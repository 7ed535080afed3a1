#include "executor/deferred_keys.h"

#include <engine.h>

#include <algorithm>

#include "executor/settings.h"
#include "sql/violations.h"

namespace rq::executor {
namespace {

// Checking this many bytes of a database costs about as much as loading one byte of SQL, or scanning one row.
constexpr std::uint64_t kCheckedBytesPerUnit = 8;

Result<std::int64_t> violations_of(Writer& writer) {
  const Guard::Trusted trusted(writer.guard());
  return sql::count_violations(writer.connection(),
                               [&writer](int code, const Error& error) { return writer.classify(code, error); });
}

}  // namespace

Result<> DeferredKeys::note_write(Writer& writer, const sql::Statement& statement, std::size_t script_bytes) {
  sqlite3* const db = writer.connection().handle();
  const int scanned = sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_FULLSCAN_STEP, 1);
  const std::int64_t pending = rq_foreign_keys_violated(db);
  if (pending == 0 || apply_rules(writer.settings()) < kLinearLoads) return {};
  if (!earlier_violations_) {
    scanned_rows_ += static_cast<std::uint32_t>(scanned);
    if (pending < 0 || (script_bytes + scanned_rows_) * kCheckedBytesPerUnit < writer.database_bytes()) return {};
    RQ_TRY(const std::int64_t all, violations_of(writer));
    earlier_violations_ = std::max<std::int64_t>(all - pending, 0);
  }
  if (rq_end_deferral(db) != 0) rq_defer_foreign_keys(db);  // clears only the count
  return {};
}

Result<bool> DeferredKeys::violated(Writer& writer) const {
  if (!earlier_violations_) return writer.deferred_violation();
  RQ_TRY(const std::int64_t all, violations_of(writer));
  return all > *earlier_violations_;
}

}  // namespace rq::executor
