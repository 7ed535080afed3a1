#include "executor/dropped_tables.h"

#include <optional>
#include <vector>

#include "base/letters.h"
#include "sql/tokens.h"

namespace rq::executor {
namespace {

using Names = std::vector<std::string>;

Result<Names> children_of(Writer& writer, const std::string& parent) {
  return writer.query(
      "SELECT DISTINCT t.name FROM main.sqlite_schema t, pragma_foreign_key_list(t.name, 'main') k "
      "WHERE t.type = 'table' AND t.rootpage > 0 AND k.\"table\" = ?1 COLLATE NOCASE ORDER BY t.name",
      parent);
}

// The new name of ALTER TABLE ... RENAME TO.
std::optional<std::string> new_name_in(std::string_view statement) {
  sql::TokenCursor tokens(statement);
  if (!tokens.take("alter") || !tokens.take("table")) return std::nullopt;
  do tokens.advance();
  while (tokens.take("."));
  return tokens.take("rename") && tokens.take("to") ? tokens.take_name() : std::nullopt;
}

Error lacks_parents(const std::string& child, const std::string& parent) {
  return {Errc::Sql, "FOREIGN KEY constraint failed: after DROP TABLE, rows of " + child +
                         " would lack their parents in " + parent +
                         "; copy the parents to the new table, or delete or change these rows"};
}

Error lacks_table(const std::string& child, const std::string& parent) {
  return {Errc::Sql, "FOREIGN KEY constraint failed: table " + child + " references the dropped table " + parent +
                         "; drop " + child + " too, or replace " + parent + " in the same transaction"};
}

// `parent`: empty for all keys of the table.
Result<> check_rows(Writer& writer, const std::string& child, const std::string& parent = {}) {
  RQ_TRY(const Names broken,
         writer.query("SELECT DISTINCT parent FROM pragma_foreign_key_check(?1, 'main') ORDER BY parent", child));
  for (const std::string& name : broken)
    if (parent.empty() || equal_but_case(name, parent)) return fail(lacks_parents(child, name));
  return {};
}

}  // namespace

Result<> DroppedTables::note_schema_change(Writer& writer, const std::string& table, std::string_view statement) {
  if (sql::TokenCursor(statement).take("drop")) {
    const Guard::Trusted trusted(writer.guard());
    RQ_TRY(const Names children, children_of(writer, table));
    // Its own rows can have deferred violations, which SQLite then keeps counting.
    if (!children.empty() || writer.deferred_violation()) parents_.insert(lower_case(table));
  } else if (const std::optional<std::string> name = new_name_in(statement)) {
    if (parents_.contains(lower_case(table))) parents_.insert(lower_case(*name));
  }
  return {};
}

// While the count is not zero, SQLite lowers it for each child of a new parent row, although the drop never raised it.
void DroppedTables::note_write(const Writer& writer) {
  checks_all_keys_ = checks_all_keys_ || (!parents_.empty() && writer.deferred_violation());
}

Result<> DroppedTables::check(Writer& writer) const {
  const Guard::Trusted trusted(writer.guard());
  const std::string tables = "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 ";
  for (const std::string& parent : parents_) {
    RQ_TRY(const Names replacement, writer.query(tables + "AND name = ?1 COLLATE NOCASE", parent));
    RQ_TRY(const Names children, children_of(writer, parent));
    if (replacement.empty() && !children.empty()) return fail(lacks_table(children.front(), parent));
    for (const std::string& child : children) RQ_CHECK(check_rows(writer, child, parent));
    // For the same reason, one INSERT into it can hide its own violations.
    if (!replacement.empty()) RQ_CHECK(check_rows(writer, parent));
  }
  if (!checks_all_keys_) return {};
  RQ_TRY(const Names all, writer.query(tables + "ORDER BY name"));
  for (const std::string& table : all) RQ_CHECK(check_rows(writer, table));
  return {};
}

}  // namespace rq::executor
