// FunctionSql: watches the SQL that functions run from inside a statement, such as FTS4's optimize() and SpatiaLite's
// AddGeometryColumn(). SQLite takes a SELECT that calls them for read-only, and many of them turn an error into a
// result of 0. So when their SQL is refused, the statement that called them fails, whatever they return.
//
// The caller's transaction is not theirs to end: their BEGIN, COMMIT, SAVEPOINT and RELEASE do nothing, and their
// ROLLBACK fails the statement. Whoever runs a statement with kMarkRunsSql on a connection that can write opens a
// savepoint before it, and rolls back to it after an error.
//
// Threads: the connection's. Errors: SQLITE_READONLY on a read-only connection, which means that the statement must
// run as a write; else SQLITE_AUTH. Messages are replicated data.
#pragma once

#include <sqlite3.h>

#include <string>
#include <string_view>

#include "sql/connection.h"

namespace rq::sql {

class FunctionSql {
 public:
  explicit FunctionSql(Connection& connection) : connection_(connection) {}

  // For the next statements, if SQLite takes them for read-only: a write of a function fails them with this message,
  // which must be a constant. Empty: functions may write.
  void refuse_writes(std::string_view message) { write_refusal_ = message; }

  // sqlite3_step() for a statement with kMarkRunsSql.
  int step(sqlite3_stmt* statement);

  // For the connection's authorizer, during step().
  bool stepping() const { return statement_ != nullptr; }
  int authorize_control(std::string_view operation);                 // SQLITE_TRANSACTION, SQLITE_SAVEPOINT
  void denied(int action, const char* first, std::string_view why);  // `why` may be empty

 private:
  static int on_statement(unsigned event, void* self, void* statement, void* text);
  void refuse(std::string message);

  Connection& connection_;
  std::string_view write_refusal_;
  sqlite3_stmt* statement_ = nullptr;
  std::string refusal_;  // the first of this step
};

}  // namespace rq::sql
