#include "executor/rebuild.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "sql/captured_tables.h"

namespace rq::executor {
namespace {

using sql::quoted_name;
using Names = std::vector<std::string>;

// All values, row by row. `name` is bound to ?1, if the query has it.
Result<Names> query(Writer& writer, const std::string& text, std::string_view name = {}) {
  sql::Connection& connection = writer.connection();
  Result<sql::Statement> statement = connection.prepare(text, sql::Connection::Reuse::Fresh);
  if (!statement) return fail(writer.classify(connection.last_code(), statement.error()));
  if (sqlite3_bind_parameter_count(statement->handle()) > 0)
    sqlite3_bind_text(statement->handle(), 1, name.data(), static_cast<int>(name.size()), nullptr);
  Names values;
  int code = statement->step();
  for (; code == SQLITE_ROW; code = statement->step())
    for (int column = 0; column < sqlite3_column_count(statement->handle()); ++column)
      values.emplace_back(statement->text(column));
  if (code != SQLITE_DONE) return fail(writer.classify(code, connection.error(code)));
  return values;
}

Result<bool> has_row(Writer& writer, const std::string& select, std::string_view name = {}) {
  RQ_TRY(const Names rows, query(writer, "SELECT 1 FROM (" + select + ") LIMIT 1", name));
  return !rows.empty();
}

Result<std::int64_t> count(Writer& writer, const std::string& what, const std::string& table) {
  RQ_TRY(const Names rows, query(writer, "SELECT count(" + what + ") FROM main." + quoted_name(table)));
  return std::stoll(rows.at(0));
}

Result<Names> columns_of(Writer& writer, const std::string& table) {
  return query(writer, "SELECT name FROM pragma_table_info(?1, 'main') ORDER BY cid", table);
}

bool contains(const Names& names, std::string_view name) {
  return std::ranges::any_of(names, [name](const std::string& one) { return equal_but_case(one, name); });
}

// The foreign keys with a row that an ON DELETE action of `parent` would change.
Result<DroppedParents> affected_children(Writer& writer, const std::string& parent) {
  const std::string select =
      "SELECT t.name, k.\"from\", k.on_delete FROM main.sqlite_schema t, pragma_foreign_key_list(t.name, 'main') k"
      " WHERE t.type = 'table' AND t.rootpage > 0 AND t.name <> ?1 COLLATE NOCASE AND k.\"table\" = ?1 COLLATE NOCASE"
      " AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT') AND k.seq = 0 ORDER BY t.name, k.id";
  RQ_TRY(const Names keys, query(writer, select, parent));
  DroppedParents affected;
  for (std::size_t i = 0; i < keys.size(); i += 3) {
    const std::string &child = keys.at(i), &column = keys.at(i + 1), &action = keys.at(i + 2);
    RQ_TRY(const std::int64_t references, count(writer, quoted_name(column), child));
    if (references > 0) affected.push_back({parent, child, column, references, action == "SET DEFAULT"});
  }
  return affected;
}

Result<bool> has_lost_rows(Writer& writer, const DroppedParent& parent) {
  RQ_TRY(const Names columns, columns_of(writer, parent.child));
  if (columns.empty()) return !parent.child_dropped;  // otherwise it was renamed
  if (parent.sets_default && !parent.child_dropped) return true;
  RQ_TRY(const std::int64_t left,
         count(writer, contains(columns, parent.column) ? quoted_name(parent.column) : "*", parent.child));
  return left < parent.references;
}

using Words = std::initializer_list<std::string_view>;

bool has_word(std::string_view name, Words words) {
  const std::string text = "_" + lower_case(name) + "_";
  return std::ranges::any_of(
      words, [&text](std::string_view word) { return text.find("_" + std::string(word) + "_") != std::string::npos; });
}

// Whether `name` consists of `table`, one of the words, and perhaps more.
bool is_derived(std::string_view name, std::string_view table, Words words) {
  const std::string text = lower_case(name), part = lower_case(table);
  for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1))
    if (has_word(std::string(text).replace(at, part.size(), "_"), words)) return true;
  return false;
}

// Such as new_users, users__temp and _knex_temp_alter1, or users if the original was renamed to users_old.
bool is_named_as_replacement(std::string_view candidate, std::string_view table) {
  return is_derived(candidate, table, {"new", "tmp", "temp", "temporary"}) ||
         lower_case(candidate).starts_with("_knex_temp_") ||
         is_derived(table, candidate, {"old", "orig", "backup", "bak", "tmp", "temp"});
}

// Whether every row of `table` is in `copy`, in these columns.
Result<bool> has_all_rows(Writer& writer, const std::string& copy, const std::string& table, const Names& columns) {
  std::string select;
  for (const std::string& name : columns) select += (select.empty() ? "SELECT " : ", ") + quoted_name(name);
  select += " FROM main.";
  RQ_TRY(const bool missing, has_row(writer, select + quoted_name(table) + " EXCEPT " + select + quoted_name(copy)));
  return !missing;
}

Result<bool> has_unique_key(Writer& writer, const std::string& table) {
  return has_row(writer,
                 "SELECT 1 FROM pragma_table_info(?1, 'main') WHERE pk > 0 UNION ALL "
                 "SELECT 1 FROM pragma_index_list(?1, 'main') WHERE \"unique\"",
                 table);
}

enum class Likeness : std::uint8_t { None, Backup, Replacement };

// `candidate` is a copy of `table`, which has `rows` rows, in two cases:
// - Exact: it has as many rows, and most of the columns with the same values.
// - Converted: its name is derived from that of `table`, and it has as many rows or most of the columns. A migration
//   may have renamed columns, converted values or filtered rows.
// A converted copy is a replacement only if its name says so. Without a unique key, no copy can become the parent.
Result<Likeness> likeness_of(Writer& writer, const std::string& candidate, const std::string& table,
                             std::int64_t rows) {
  RQ_TRY(const Names own, columns_of(writer, table));
  RQ_TRY(const Names other, columns_of(writer, candidate));
  Names shared = other;
  std::erase_if(shared, [&own](const std::string& name) { return !contains(own, name); });
  const bool named_as_replacement = is_named_as_replacement(candidate, table);
  const bool named = named_as_replacement || is_derived(candidate, table, {"backup", "bak", "copy", "old"});
  const bool may_be_exact = shared.size() >= 2 && 2 * shared.size() > own.size();
  const bool may_be_converted = named && !shared.empty();
  if (!may_be_exact && !may_be_converted) return Likeness::None;

  RQ_TRY(const std::int64_t copied, count(writer, "*", candidate));
  const bool most_columns = 2 * shared.size() > std::min(own.size(), other.size());
  const bool converted = may_be_converted && (copied == rows || (copied > 0 && most_columns));
  bool replaces = converted && named_as_replacement;
  if (!replaces && may_be_exact && copied == rows) {
    RQ_TRY(replaces, has_all_rows(writer, candidate, table, shared));
  }
  if (!replaces) return converted ? Likeness::Backup : Likeness::None;
  RQ_TRY(const bool keyed, has_unique_key(writer, candidate));
  return keyed ? Likeness::Replacement : Likeness::Backup;
}

Error refusal(const DroppedParent& parent, std::string_view consequence) {
  return {Errc::Sql, "cannot rebuild table " + parent.name + " while foreign keys are enforced, because DROP TABLE " +
                         "deletes or changes the rows of " + parent.child + " that refer to it; " +
                         std::string(consequence) + ". Send PRAGMA foreign_keys=OFF in the same request as BEGIN, " +
                         "before it, or run DELETE FROM " + parent.name + " first if that is intended"};
}

}  // namespace

Result<DroppedParents> examine_drop(Writer& writer, const std::string& table) {
  const Guard::Trusted trusted(writer.guard());
  RQ_TRY(DroppedParents drop, affected_children(writer, table));
  if (drop.empty()) return drop;
  RQ_TRY(const std::int64_t rows, count(writer, "*", table));
  if (rows == 0) return DroppedParents();
  RQ_TRY(const Names newer,
         query(writer,
               "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 AND rowid > (SELECT rowid "
               "FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE) ORDER BY rowid",
               table));
  Likeness closest = Likeness::None;
  for (const std::string& candidate : newer) {
    RQ_TRY(const Likeness likeness, likeness_of(writer, candidate, table, rows));
    closest = std::max(closest, likeness);
  }
  for (DroppedParent& parent : drop) {
    parent.has_copy = closest != Likeness::None;
    parent.replaced = closest == Likeness::Replacement;
  }
  return drop;
}

Result<> check_drop(const DroppedParents& drop) {
  if (drop.empty() || !drop.front().replaced) return {};
  return fail(refusal(drop.front(), "the table was not dropped"));
}

void note_drop(DroppedParents& dropped, std::string_view table, DroppedParents drop) {
  for (DroppedParent& parent : dropped) parent.child_dropped |= equal_but_case(parent.child, table);
  std::ranges::move(drop, std::back_inserter(dropped));
}

Result<> note_arrival(Writer& writer, DroppedParents& dropped, Arrival arrival) {
  const Guard::Trusted trusted(writer.guard());
  for (DroppedParent& parent : std::exchange(dropped, {})) {
    RQ_TRY(const Names columns, columns_of(writer, parent.name));
    const bool exists = !columns.empty();
    parent.replaced |= exists && (arrival == Arrival::Renamed || parent.has_copy);
    if (parent.replaced || !exists) dropped.push_back(std::move(parent));
  }
  return {};
}

Result<> forget_restored(Writer& writer, DroppedParents& dropped) {
  const Guard::Trusted trusted(writer.guard());
  for (DroppedParent& parent : std::exchange(dropped, {})) {
    RQ_TRY(const Names columns, columns_of(writer, parent.name));
    bool still_dropped = columns.empty();
    if (!still_dropped && parent.replaced) {
      RQ_TRY(still_dropped, has_lost_rows(writer, parent));
    }
    if (still_dropped) dropped.push_back(std::move(parent));
  }
  return {};
}

Result<> check_commit(Writer& writer, const DroppedParents& dropped) {
  for (const DroppedParent& parent : dropped) {
    if (!parent.replaced) continue;
    const Guard::Trusted trusted(writer.guard());
    RQ_TRY(const bool lost, has_lost_rows(writer, parent));
    if (lost) return fail(refusal(parent, "the transaction was not committed"));
  }
  return {};
}

}  // namespace rq::executor
