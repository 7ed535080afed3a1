#include "executor/rebuild.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "sql/captured_tables.h"

namespace rq::executor {
namespace {

using sql::quoted_name;
using Names = std::vector<std::string>;

// The first column of each row. `name` is bound to ?1, if the query has it.
Result<Names> query(Writer& writer, const std::string& text, std::string_view name = {}) {
  sql::Connection& connection = writer.connection();
  Result<sql::Statement> statement = connection.prepare(text, sql::Connection::Reuse::Fresh);
  if (!statement) return fail(writer.classify(connection.last_code(), statement.error()));
  if (sqlite3_bind_parameter_count(statement->handle()) > 0)
    sqlite3_bind_text(statement->handle(), 1, name.data(), static_cast<int>(name.size()), nullptr);
  Names values;
  int code = statement->step();
  for (; code == SQLITE_ROW; code = statement->step()) values.emplace_back(statement->text(0));
  if (code != SQLITE_DONE) return fail(writer.classify(code, connection.error(code)));
  return values;
}

Result<bool> has_row(Writer& writer, const std::string& select, std::string_view name = {}) {
  RQ_TRY(const Names rows, query(writer, "SELECT 1 FROM (" + select + ") LIMIT 1", name));
  return !rows.empty();
}

// The first table with a row that an ON DELETE action of `parent` would change.
Result<std::optional<std::string>> affected_child(Writer& writer, const std::string& parent) {
  const std::string keys =
      " FROM main.sqlite_schema t, pragma_foreign_key_list(t.name, 'main') k WHERE t.type = 'table' AND t.rootpage > 0"
      " AND t.name <> ?1 COLLATE NOCASE AND k.\"table\" = ?1 COLLATE NOCASE"
      " AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT') AND k.seq = 0 ORDER BY t.name, k.id";
  RQ_TRY(const Names children, query(writer, "SELECT t.name" + keys, parent));
  RQ_TRY(const Names columns, query(writer, "SELECT k.\"from\"" + keys, parent));
  for (std::size_t i = 0; i < children.size(); ++i) {
    RQ_TRY(const bool refers, has_row(writer, "SELECT 1 FROM main." + quoted_name(children[i]) + " WHERE " +
                                                  quoted_name(columns.at(i)) + " IS NOT NULL"));
    if (refers) return children[i];
  }
  return std::nullopt;
}

// Such as new_users, users__temp and _alembic_tmp_users.
bool is_working_name(std::string_view candidate, std::string_view table) {
  std::string rest = lower_case(candidate);
  const std::size_t at = rest.rfind(lower_case(table));
  if (at == std::string::npos) return false;
  rest = "_" + rest.replace(at, table.size(), "_") + "_";
  return std::ranges::any_of(std::initializer_list<std::string_view>{"_new_", "_tmp_", "_temp_", "_temporary_"},
                             [&rest](std::string_view word) { return rest.find(word) != std::string::npos; });
}

// It has as many rows as `table`, and most of its columns with the same values. Under a working name, the migration may
// also have renamed columns and converted values.
Result<bool> is_copy(Writer& writer, const std::string& candidate, const std::string& table) {
  const std::string copy = " FROM main." + quoted_name(candidate), original = " FROM main." + quoted_name(table);
  const std::string columns_of = "SELECT name FROM pragma_table_info(?1, 'main') ORDER BY cid";
  RQ_TRY(const Names own, query(writer, columns_of, table));
  RQ_TRY(Names shared, query(writer, columns_of, candidate));
  std::erase_if(shared, [&own](const std::string& name) {
    return std::ranges::none_of(own, [&name](const std::string& one) { return equal_but_case(one, name); });
  });
  const bool named = is_working_name(candidate, table);
  if (named ? shared.empty() : 2 * shared.size() <= own.size() || shared.size() < 2) return false;
  RQ_TRY(const bool as_many,
         has_row(writer, "SELECT 1 WHERE (SELECT count(*)" + copy + ") = (SELECT count(*)" + original + ")"));
  if (!as_many || named) return as_many;
  std::string select;
  for (const std::string& name : shared) select += (select.empty() ? "SELECT " : ", ") + quoted_name(name);
  RQ_TRY(const bool differs, has_row(writer, select + original + " EXCEPT " + select + copy));
  return !differs;
}

Result<DroppedParents> take_existing(Writer& writer, DroppedParents& dropped) {
  const Guard::Trusted trusted(writer.guard());
  DroppedParents existing;
  for (DroppedParent& parent : std::exchange(dropped, {})) {
    RQ_TRY(const bool exists,
           has_row(writer, "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE",
                   parent.name));
    (exists ? existing : dropped).push_back(std::move(parent));
  }
  return existing;
}

Error refusal(const DroppedParent& parent, std::string_view consequence) {
  return {Errc::Sql, "cannot rebuild table " + parent.name + " while foreign keys are enforced, because DROP TABLE " +
                         "deletes or changes the rows of " + parent.child + " that refer to it; " +
                         std::string(consequence) + ". Send PRAGMA foreign_keys=OFF in the same request as BEGIN, " +
                         "before it, or run DELETE FROM " + parent.name + " first if that is intended"};
}

}  // namespace

Result<std::optional<DroppedParent>> check_drop(Writer& writer, const std::string& table) {
  const Guard::Trusted trusted(writer.guard());
  RQ_TRY(std::optional<std::string> child, affected_child(writer, table));
  if (!child) return std::nullopt;
  RQ_TRY(const bool has_rows, has_row(writer, "SELECT 1 FROM main." + quoted_name(table)));
  if (!has_rows) return std::nullopt;
  DroppedParent parent{.name = table, .child = *std::move(child)};
  RQ_TRY(const Names newer,
         query(writer,
               "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 AND rowid > (SELECT rowid "
               "FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE) ORDER BY rowid",
               table));
  for (const std::string& candidate : newer) {
    RQ_TRY(const bool copy, is_copy(writer, candidate, table));
    if (!copy) continue;
    // Without a primary key it is a backup, which cannot become the parent.
    RQ_TRY(const bool keyed, has_row(writer, "SELECT 1 FROM pragma_table_info(?1, 'main') WHERE pk > 0", candidate));
    if (keyed) return fail(refusal(parent, "the table was not dropped"));
    parent.has_copy = true;
  }
  return parent;
}

Result<> check_replacement(Writer& writer, DroppedParents& dropped, Arrival arrival) {
  RQ_TRY(const DroppedParents replaced, take_existing(writer, dropped));
  for (const DroppedParent& parent : replaced)
    if (arrival == Arrival::Renamed || parent.has_copy) return fail(refusal(parent, "the transaction was rolled back"));
  return {};
}

Result<> forget_existing(Writer& writer, DroppedParents& dropped) {
  RQ_CHECK(take_existing(writer, dropped));
  return {};
}

}  // namespace rq::executor
