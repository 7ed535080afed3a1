#include "transaction/conflict.h"

#include <string>

#include "base/go_text.h"
#include "base/strings.h"
#include "command/transaction.h"
#include "sql/without_values.h"

namespace rq::transaction {
namespace {

constexpr std::size_t kShownSqlBytes = 200;

Error conflict(const std::string& cause) {
  return {Errc::TransactionConflict,
          "database is locked (SQLITE_BUSY_SNAPSHOT): " + cause +
              "; nothing was committed. Retry the transaction with BEGIN IMMEDIATE or tx=immediate, which cannot "
              "conflict"};
}

Error retryable(const std::string& cause) {
  return {Errc::TransactionConflict, "database is locked (SQLITE_BUSY_SNAPSHOT): " + cause +
                                         "; this transaction was rolled back, and can be retried"};
}

// Does not cut a UTF-8 character.
std::string shown_part(std::string_view sql) {
  if (sql.size() <= kShownSqlBytes) return std::string(sql);
  return std::string(sql.substr(0, character_boundary(sql, kShownSqlBytes))) + "...";
}

}  // namespace

Error conflict_at(std::string_view sql) {
  return conflict("another write has changed the result of \"" + shown_part(sql) + "\"");
}

Error schema_conflict() { return conflict("the schema or a setting has changed since the transaction began"); }

Error validation_timeout(std::chrono::nanoseconds limit) {
  return conflict("repeating the statements at COMMIT took longer than " + go_duration_text(limit) +
                  " (-tx-turn-timeout)");
}

Error deadlock(std::string_view sql, std::string_view other_sql) {
  return retryable("deadlock detected between \"" + sql::without_values(sql, kShownSqlBytes) +
                   "\" and another transaction's \"" + sql::without_values(other_sql, kShownSqlBytes) + "\"");
}

Error changed_after_giving_way() {
  return retryable("while it waited for a table, another write changed the result of an earlier statement");
}

Error table_timeout(std::chrono::nanoseconds limit) {
  return retryable("timed out waiting for a table that a transaction with row locks uses (the limit is " +
                   go_duration_text(limit) + "; PRAGMA busy_timeout raises it)");
}

Error displaced(std::size_t writes_max) {
  return retryable("more than " + std::to_string(writes_max) + " writes were waiting for its tables");
}

Error leader_changed() {
  return command::rolled_back(Cause::Failover,
                              "the transaction was rolled back because the leader has changed; retry the transaction");
}

}  // namespace rq::transaction
