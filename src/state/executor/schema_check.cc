#include "executor/schema_check.h"

#include <algorithm>

#include "executor/whole_schema.h"

namespace rq::executor {
namespace {

constexpr std::string_view kPragma = "writable_schema";  // SQLite knows no other spelling but the case
constexpr const char* kShared =
    "SELECT max(name) FROM sqlite_schema WHERE rootpage<>0 GROUP BY rootpage HAVING count(*)>1 LIMIT 1";
// The first byte of a page tells what it is part of (fileformat2.html section 1.6): 5 and 13 rows of a table, 2 and 10
// an index. Tables WITHOUT ROWID are indexes.
constexpr const char* kMisplaced =
    "SELECT s.name FROM sqlite_schema s LEFT JOIN sqlite_dbpage p ON p.pgno=s.rootpage WHERE s.rootpage<>0 AND "
    "(s.rootpage<2 OR p.data IS NULL OR"
    " hex(substr(p.data,1,1)) NOT IN (CASE WHEN s.type='index' OR (SELECT wr FROM pragma_table_list(s.name) WHERE "
    "schema='main') THEN '02' ELSE '05' END,"
    " CASE WHEN s.type='index' OR (SELECT wr FROM pragma_table_list(s.name) WHERE schema='main') THEN '0A' ELSE '0D' "
    "END)) LIMIT 1";

// The first value of the first row; empty: no row.
Result<std::string> text_of(Writer& writer, const char* sql) {
  const Guard::Trusted trusted(writer.guard());
  sql::Connection& connection = writer.connection();
  const WholeSchema whole(connection.handle());
  auto statement = connection.prepare(sql, sql::Connection::Reuse::Fresh);
  if (!statement) return fail(writer.classify(connection.last_code(), statement.error()));
  const int code = statement->step();
  if (code != SQLITE_ROW && code != SQLITE_DONE) return fail(writer.classify(code, connection.error(code)));
  const auto* text = code == SQLITE_ROW ? reinterpret_cast<const char*>(sqlite3_column_text(statement->handle(), 0))
                                        : nullptr;
  return std::string(text == nullptr ? "" : text);
}

}  // namespace

bool edits_schema(const pb::Request& request) {
  const auto same = [](char a, char b) { return (a >= 'A' && a <= 'Z' ? static_cast<char>(a + 32) : a) == b; };
  return std::ranges::any_of(request.statements(), [&](const pb::Statement& statement) {
    return !std::ranges::search(statement.sql(), kPragma, same).empty();
  });
}

Result<> check_schema(Writer& writer) {
  RQ_TRY(const std::string shared, text_of(writer, kShared));
  if (!shared.empty())
    return fail(Errc::Sql,
                "the text leaves a damaged schema: " + shared + " has the root page of another table or index");
  RQ_TRY(const std::string misplaced, text_of(writer, kMisplaced));
  if (!misplaced.empty())
    return fail(Errc::Sql,
                "the text leaves a damaged schema: the root page of " + misplaced + " is none, or of another kind");
  return {};
}

}  // namespace rq::executor
