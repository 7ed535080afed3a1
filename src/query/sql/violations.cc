#include "sql/violations.h"

#include <string>

#include "sql/captured_tables.h"

namespace rq::sql {

Result<std::int64_t> count_violations(Connection& connection,
                                      const std::function<Error(int code, const Error& error)>& classify) {
  Result<Statement> tables = connection.prepare(
      "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0", Connection::Reuse::Fresh);
  if (!tables) return fail(classify(connection.last_code(), tables.error()));
  std::int64_t violations = 0;
  int code = tables->step();
  for (; code == SQLITE_ROW; code = tables->step()) {
    const std::string text = "PRAGMA main.foreign_key_check(" + quoted_name(tables->text(0)) + ")";
    Result<Statement> check = connection.prepare(text, Connection::Reuse::Fresh);
    if (!check && check.error().code == Errc::Sql) continue;
    if (!check) return fail(classify(connection.last_code(), check.error()));
    for (code = check->step(); code == SQLITE_ROW; code = check->step()) ++violations;
    if (code != SQLITE_DONE) return fail(classify(code, connection.error(code)));
  }
  if (code != SQLITE_DONE) return fail(classify(code, connection.error(code)));
  return violations;
}

}  // namespace rq::sql
