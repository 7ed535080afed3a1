#include "sql/function_sql.h"

#include <engine.h>

#include <utility>

namespace rq::sql {
namespace {

bool is_read_only(const Connection& connection) { return sqlite3_db_readonly(connection.handle(), "main") == 1; }

}  // namespace

// The authorizer does not tell what runs: functions keep their statements, and virtual tables prepare writes that they
// never use. The trace does.
int FunctionSql::step(sqlite3_stmt* statement) {
  sqlite3* const db = connection_.handle();
  if (stepping()) return sqlite3_step(statement);  // a search of vector_top_k(), within the watched statement
  const bool in_transaction = connection_.in_transaction();
  statement_ = statement;
  sqlite3_trace_v2(db, SQLITE_TRACE_STMT, on_statement, this);
  int code = sqlite3_step(statement);
  sqlite3_trace_v2(db, 0, nullptr, nullptr);
  statement_ = nullptr;

  std::string message = std::exchange(refusal_, {});
  const bool succeeded = code == SQLITE_ROW || code == SQLITE_DONE;
  if (!succeeded && errc_of(code) != Errc::Sql) return code;
  if (connection_.stopped() != Stop::None) {
    code = SQLITE_INTERRUPT;
    message = sqlite3_errstr(code);
  } else if (!message.empty()) {
    code = is_read_only(connection_) ? SQLITE_READONLY : SQLITE_AUTH;
  } else if (succeeded && in_transaction && !connection_.in_transaction()) {
    code = SQLITE_ABORT;
    message = "SQL that a function ran failed and rolled back the transaction";
  } else {
    return code;
  }
  sqlite3_reset(statement);
  sqlite3_set_errmsg(db, code, message.c_str());
  return code;
}

int FunctionSql::on_statement(unsigned /*event*/, void* self, void* statement, void* /*text*/) {
  auto& watch = *static_cast<FunctionSql*>(self);
  auto* const inner = static_cast<sqlite3_stmt*>(statement);
  if (inner == watch.statement_ || sqlite3_stmt_readonly(inner) != 0) return 0;
  if (is_read_only(watch.connection_)) watch.refuse(sqlite3_errstr(SQLITE_READONLY));
  if (sqlite3_stmt_readonly(watch.statement_) != 0) watch.refuse(std::string(watch.write_refusal_));
  if (watch.connection_.extensions().trusted) return 0;
  for (sqlite3_stmt* const caller : {watch.statement_, inner}) {
    if (const char* name = rq_unsteady_function(caller)) watch.refuse(why_not_in_a_write(name));
  }
  return 0;
}

int FunctionSql::authorize_control(std::string_view operation) {
  if (operation != "ROLLBACK") return SQLITE_IGNORE;
  refuse("a function rolled back its own changes, so it has failed; the statement was undone");
  return SQLITE_DENY;
}

void FunctionSql::denied(int action, const char* first, std::string_view why) {
  const std::string what = !why.empty()              ? ": " + std::string(why)
                           : action == SQLITE_PRAGMA ? ": PRAGMA " + std::string(first)
                           : action == SQLITE_ATTACH ? ": ATTACH"
                                                     : "";
  refuse("a function ran SQL that is not authorized" + what);
}

void FunctionSql::refuse(std::string message) {
  if (refusal_.empty()) refusal_ = std::move(message);
}

}  // namespace rq::sql
