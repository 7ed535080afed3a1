#include "sql/soundness.h"

#include <algorithm>
#include <set>

namespace rq::sql {
namespace {

// Rows that break constraints count against it: behind so many of them damage within tables would be missed. Pages are
// looked at first.
constexpr const char* kCheck = "PRAGMA main.quick_check(100000)";
constexpr std::string_view kMissing[] = {
    "no such function: ", "unknown function: ", "wrong number of arguments to function "};

// The last one is all that it says of a record that can't be read.
bool tells_of_damage(std::string_view row) {
  return row.starts_with("*** in database ") || row.starts_with("wrong # of entries in index ") ||
         row == sqlite3_errstr(SQLITE_CORRUPT);
}

int by_bytes(void*, int one_bytes, const void* one, int other_bytes, const void* other) {
  const std::string_view a(static_cast<const char*>(one), static_cast<std::size_t>(one_bytes)),
      b(static_cast<const char*>(other), static_cast<std::size_t>(other_bytes));
  return a.compare(b);
}

void add_collation(void*, sqlite3* db, int, const char* name) {
  sqlite3_create_collation_v2(db, name, SQLITE_UTF8, nullptr, by_bytes, nullptr);
}

void no_value(sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_null(context); }

// Empty: the error is about something else.
std::string missing_function(std::string_view error) {
  for (const std::string_view begin : kMissing)
    if (error.starts_with(begin))
      return std::string(
          error.substr(begin.size(), error.ends_with("()") ? error.size() - begin.size() - 2 : std::string_view::npos));
  return {};
}

Result<Soundness> look(Connection& connection) {
  Soundness out;
  RQ_CHECK(connection.run("PRAGMA ignore_check_constraints=ON"));
  RQ_TRY(Statement check, prepare_with_stand_ins(connection, kCheck));
  int code = SQLITE_OK;
  while (out.damage.empty() && (code = check.step()) == SQLITE_ROW) {
    const auto* text = reinterpret_cast<const char*>(sqlite3_column_text(check.handle(), 0));
    std::string row = text == nullptr ? "" : text;
    std::ranges::replace(row, '\n', ' ');
    if (row == "ok") continue;
    if (tells_of_damage(row))
      out.damage = std::move(row);
    else if (out.remark.empty())
      out.remark = std::move(row);
  }
  if (code == SQLITE_ROW || code == SQLITE_DONE) return out;
  if (connection.stopped() == Stop::Deadline) return fail(Errc::Timeout);
  return fail(connection.error(code));
}

}  // namespace

// A PRAGMA is compiled as a whole: what one table lacks keeps all from being looked at.
Result<Statement> prepare_with_stand_ins(Connection& connection, const char* pragma) {
  sqlite3_collation_needed(connection.handle(), nullptr, add_collation);
  std::set<std::string> added;
  for (bool modules = true;;) {
    Result<Statement> check = connection.prepare(pragma, Connection::Reuse::Fresh);
    if (check || check.error().code != Errc::Sql) return check;
    const std::string function = missing_function(check.error().detail);
    if (!function.empty() && added.insert(function).second) {
      sqlite3_create_function_v2(connection.handle(), function.c_str(), -1,
                                 SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nullptr, no_value, nullptr,
                                 nullptr, nullptr);
    } else if (std::exchange(modules, false)) {
      sqlite3_drop_modules(connection.handle(), nullptr);  // one of its virtual tables can't be opened
      // what SQLite has learned of it counts as one that can
      RQ_CHECK(connection.run("PRAGMA writable_schema=RESET"));
    } else {
      return check;
    }
  }
}

Result<Soundness> check_soundness(Connection& connection, const Budget& budget) {
  connection.arm(budget);
  Result<Soundness> seen = look(connection);
  connection.disarm();
  // A schema that doesn't parse, pages that can't be followed.
  if (!seen && (seen.error().code == Errc::Corrupt || seen.error().code == Errc::Sql))
    return Soundness{.damage = seen.error().detail, .remark = {}};
  return seen;
}

}  // namespace rq::sql
