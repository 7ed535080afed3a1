#include "executor/rebuild.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "executor/settings.h"
#include "sql/captured_tables.h"
#include "sql/tokens.h"

namespace rq::executor {
namespace {

using sql::quoted_name;
using Names = std::vector<std::string>;
using Action = DroppedParent::Action;
using Drop = DroppedParents::Drop;

bool checks_exactly(const Writer& writer) { return apply_rules(writer.settings()) >= kExactRebuildCheck; }

Result<bool> has_row(Writer& writer, const std::string& select, std::string_view name = {}) {
  RQ_TRY(const Names rows, writer.query("SELECT 1 FROM (" + select + ") LIMIT 1", name));
  return !rows.empty();
}

Result<std::int64_t> count(Writer& writer, const std::string& what, const std::string& table) {
  RQ_TRY(const Names rows, writer.query("SELECT count(" + what + ") FROM main." + quoted_name(table)));
  return std::stoll(rows.at(0));
}

Result<Names> columns_of(Writer& writer, const std::string& table) {
  return writer.query("SELECT name FROM pragma_table_info(?1, 'main') ORDER BY cid", table);
}

bool contains(const Names& names, std::string_view name) {
  return std::ranges::any_of(names, [name](const std::string& one) { return equal_but_case(one, name); });
}

// The foreign keys with a row that an ON DELETE action of `parent` would change.
Result<Drop> affected_children(Writer& writer, const std::string& parent) {
  const std::string select =
      "SELECT t.name, k.\"from\", k.on_delete FROM main.sqlite_schema t, pragma_foreign_key_list(t.name, 'main') k"
      " WHERE t.type = 'table' AND t.rootpage > 0 AND t.name <> ?1 COLLATE NOCASE AND k.\"table\" = ?1 COLLATE NOCASE"
      " AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT') AND k.seq = 0 ORDER BY t.name, k.id";
  RQ_TRY(const Names keys, writer.query(select, parent));
  Drop affected;
  for (std::size_t i = 0; i < keys.size(); i += 3) {
    const std::string &child = keys.at(i), &column = keys.at(i + 1), &action = keys.at(i + 2);
    RQ_TRY(const std::int64_t references, count(writer, quoted_name(column), child));
    if (references == 0) continue;
    const Action sets = action == "SET NULL" ? Action::SetNull : Action::SetDefault;
    affected.push_back({.name = parent,
                        .child = child,
                        .column = column,
                        .referenced = parent,
                        .references = references,
                        .action = action == "CASCADE" ? Action::Cascade : sets,
                        .child_now = child});
  }
  return affected;
}

// Adds the tables that the deletion can reach through those in `drop`.
Result<> add_descendants(Writer& writer, const std::string& table, Drop& drop) {
  Names visited{table};
  for (std::size_t i = 0; i < drop.size(); ++i) {
    if (drop.at(i).action != Action::Cascade || contains(visited, drop.at(i).child)) continue;
    visited.push_back(drop.at(i).child);
    RQ_TRY(Drop next, affected_children(writer, visited.back()));
    for (DroppedParent& parent : next) {
      parent.name = table;
      if (!equal_but_case(parent.child, table)) drop.push_back(std::move(parent));
    }
  }
  return {};
}

// The rule of feature versions 10 to 14.
Result<bool> has_fewer_rows(Writer& writer, const DroppedParent& parent) {
  RQ_TRY(const Names columns, columns_of(writer, parent.child));
  if (columns.empty()) return !parent.child_dropped;  // otherwise it was renamed
  if (parent.action == Action::SetDefault && !parent.child_dropped) return true;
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

// Whether a temporary table has rows, and most of the columns of `table` or a name derived from it.
Result<bool> has_temporary_copy(Writer& writer, const std::string& table) {
  RQ_TRY(const Names own, columns_of(writer, table));
  RQ_TRY(const Names tables, writer.query("SELECT name FROM temp.sqlite_schema WHERE type = 'table'"));
  for (const std::string& candidate : tables) {
    RQ_TRY(Names shared, writer.query("SELECT name FROM pragma_table_info(?1, 'temp')", candidate));
    std::erase_if(shared, [&own](const std::string& name) { return !contains(own, name); });
    if (2 * shared.size() <= own.size() && !is_named_as_replacement(candidate, table)) continue;
    RQ_TRY(const bool filled, has_row(writer, "SELECT 1 FROM temp." + quoted_name(candidate)));
    if (filled) return true;
  }
  return false;
}

enum class Likeness : std::uint8_t { None, Backup, Archive, Replacement };

// `candidate` is a copy of `table`, which has `rows` rows, in two cases:
// - Exact: it has as many rows, and most of the columns with the same values.
// - Converted: its name is derived from that of `table`, and it has as many rows or most of the columns. A migration
//   may have renamed columns, converted values or filtered rows.
// A converted copy is a replacement only if its name says so. Without a unique key, no copy can become the parent.
// An archive could, but its name says otherwise.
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
  if (!keyed) return Likeness::Backup;
  if (checks_exactly(writer) && !named_as_replacement && has_word(candidate, {"archive", "archived", "backup", "bak"}))
    return Likeness::Archive;
  return Likeness::Replacement;
}

// The columns that a table with `columns` shares with the child. Empty unless they can undo the key's action.
Result<Names> restorable_columns(Writer& writer, const DroppedParent& parent, Names columns) {
  RQ_TRY(const Names own, columns_of(writer, parent.child_now));
  std::erase_if(columns, [&own](const std::string& name) { return !contains(own, name); });
  const bool has_key = parent.action != Action::Cascade && columns.size() >= 2 && contains(columns, parent.column);
  return has_key || columns.size() == own.size() ? columns : Names();
}

// A table that the drop does not change, and that has the child's rows or is about to replace it. Empty: there is none.
Result<std::string> find_child_copy(Writer& writer, const Drop& drop, const DroppedParent& parent) {
  RQ_TRY(const Names tables, writer.query("SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 "
                                          "AND name <> ?1 COLLATE NOCASE ORDER BY rowid DESC",
                                          parent.name));
  for (const std::string& table : tables) {
    if (std::ranges::find(drop, table, &DroppedParent::child) != drop.end()) continue;
    RQ_TRY(const Names columns, columns_of(writer, table));
    RQ_TRY(const Names shared, restorable_columns(writer, parent, columns));
    bool found = false;
    if (is_named_as_replacement(table, parent.child) && !is_named_as_replacement(table, parent.name)) {
      RQ_TRY(const std::int64_t rows, count(writer, "*", parent.child));
      RQ_TRY(const Likeness likeness, likeness_of(writer, table, parent.child, rows));
      found = likeness != Likeness::None;
    } else if (!shared.empty()) {
      RQ_TRY(found, has_all_rows(writer, table, parent.child, shared));
    }
    if (found) return table;
  }
  return std::string();
}

enum class Content : std::uint8_t { NoTable, Empty, Rows };

Result<Content> content_of(Writer& writer, const std::string& table) {
  RQ_TRY(const Names columns, columns_of(writer, table));
  if (columns.empty()) return Content::NoTable;
  RQ_TRY(const bool filled, has_row(writer, "SELECT 1 FROM main." + quoted_name(table)));
  return filled ? Content::Rows : Content::Empty;
}

// Whether the script has left no row that the child's rows could refer to.
Result<bool> has_removed_referenced_rows(Writer& writer, const Drop& all, const DroppedParent& parent) {
  RQ_TRY(const Content content, content_of(writer, parent.referenced));
  if (parent.referenced == parent.name)  // a copy that refers to its original is emptied by the drop itself
    return content == Content::Empty && !parent.autocommit && !equal_but_case(parent.child_now, parent.name);
  return content != Content::Rows && std::ranges::any_of(all, [&parent](const DroppedParent& other) {
           return other.child == parent.referenced && (other.child_dropped || other.child_cleared);
         });
}

// Whether rows of the child are missing only because foreign keys were enforced during the drop.
Result<bool> has_lost_rows(Writer& writer, const Drop& all, const DroppedParent& parent) {
  if (!checks_exactly(writer)) return has_fewer_rows(writer, parent);
  RQ_TRY(const Content named, content_of(writer, parent.child));
  const std::string& table = named == Content::NoTable ? parent.child_now : parent.child;
  const bool discarded = parent.child_dropped || parent.child_cleared || !equal_but_case(table, parent.child_now);
  if (parent.child_refilled || (discarded && !parent.child_read)) return false;
  if (!parent.child_copy.empty()) {
    RQ_TRY(const Content copy, content_of(writer, parent.child_copy));
    if (copy == Content::Rows) return false;
  }
  RQ_TRY(const bool removed, has_removed_referenced_rows(writer, all, parent));
  RQ_TRY(const Names columns, columns_of(writer, table));
  if (removed || columns.empty()) return false;
  if (parent.action == Action::SetDefault) return true;  // which a count cannot show
  RQ_TRY(const std::int64_t left,
         count(writer, contains(columns, parent.column) ? quoted_name(parent.column) : "*", table));
  return left < parent.references;
}

// What the text of a write says about its tables. Names are in lower case.
struct WrittenTables {
  std::string target;
  std::string new_name;           // of ALTER TABLE ... RENAME TO
  bool clears = false;            // DELETE without a condition
  std::set<std::string> sources;  // all names in its queries, if it stores their results
};

WrittenTables written_tables(std::string_view statement) {
  sql::TokenCursor tokens(statement);
  const auto take_table = [&tokens] { return lower_case(tokens.take_object_name().value_or("")); };
  WrittenTables written;
  if (tokens.take("delete") && tokens.take("from")) {
    written.target = take_table();
    written.clears = tokens.at_end();
    return written;
  }
  if (tokens.take("alter") && tokens.take("table")) {
    written.target = take_table();
    if (tokens.take("rename") && tokens.take("to")) written.new_name = take_table();
    return written;
  }
  if (tokens.take("create") && (tokens.take("view") || tokens.take("trigger"))) return written;
  for (bool in_query = false; !tokens.at_end();) {
    if (written.target.empty() && (tokens.take("into") || tokens.take("update"))) {
      if (tokens.take("or")) tokens.advance();
      written.target = take_table();
    } else if (tokens.take("from")) {
      in_query = true;
    } else if (const std::optional<std::string> name = in_query ? tokens.take_name() : std::nullopt) {
      written.sources.insert(lower_case(*name));
    } else {
      tokens.advance();
    }
  }
  return written;
}

// Whether the write reads a table that has the child's columns, and that no drop has changed.
Result<bool> reads_child_copy(Writer& writer, const Drop& all, const DroppedParent& parent,
                              const WrittenTables& written) {
  for (const std::string& source : written.sources) {
    const auto is_source = [&source](const DroppedParent& other) {
      return equal_but_case(other.child_now, source) || equal_but_case(other.name, source);
    };
    if (std::ranges::any_of(all, is_source)) continue;
    const Result<Names> columns = writer.query("SELECT name FROM pragma_table_info(?1)", source);
    if (!columns && columns.error().code != Errc::Sql) return fail(columns.error());
    RQ_TRY(const Names shared, restorable_columns(writer, parent, columns.value_or(Names())));
    if (!shared.empty()) return true;
  }
  return false;
}

Error refusal(const DroppedParent& parent, std::string_view consequence) {
  return {Errc::Sql, "cannot rebuild table " + parent.name + " while foreign keys are enforced, because DROP TABLE " +
                         "deletes or changes the rows of " + parent.child + " that refer to it; " +
                         std::string(consequence) + ". Send PRAGMA foreign_keys=OFF in the same request as BEGIN, " +
                         "before it, or run DELETE FROM " + parent.name + " first if that is intended"};
}

Result<> check_rebuilds(Writer& writer, const Drop& all, bool autocommit, std::string_view consequence) {
  for (const DroppedParent& parent : all) {
    if (!parent.replaced || parent.autocommit != autocommit) continue;
    const Guard::Trusted trusted(writer.guard());
    RQ_TRY(const bool lost, has_lost_rows(writer, all, parent));
    if (lost) return fail(refusal(parent, consequence));
  }
  return {};
}

}  // namespace

Result<Drop> DroppedParents::examine_drop(Writer& writer, const std::string& table, Place place) {
  const Guard::Trusted trusted(writer.guard());
  RQ_TRY(Drop drop, affected_children(writer, table));
  if (drop.empty()) return drop;
  RQ_TRY(const std::int64_t rows, count(writer, "*", table));
  if (rows == 0) return Drop();
  RQ_TRY(const Names newer,
         writer.query(
             "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 AND rowid > (SELECT rowid "
             "FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE) ORDER BY rowid",
             table));
  RQ_TRY(const bool copied, checks_exactly(writer) ? has_temporary_copy(writer, table) : false);
  Likeness closest = copied ? Likeness::Archive : Likeness::None;  // a rebuild only if the table is created again
  for (const std::string& candidate : newer) {
    RQ_TRY(const Likeness likeness, likeness_of(writer, candidate, table, rows));
    closest = std::max(closest, likeness);
  }
  const bool autocommit = place != Place::Transaction;
  if (autocommit && closest < Likeness::Archive) return Drop();
  if (checks_exactly(writer)) RQ_CHECK(add_descendants(writer, table, drop));
  for (DroppedParent& parent : drop) {
    parent.has_copy = closest != Likeness::None;
    parent.replaced = closest == Likeness::Replacement;
    parent.autocommit = autocommit;
    if (autocommit && checks_exactly(writer)) {
      RQ_TRY(parent.child_copy, find_child_copy(writer, drop, parent));
    }
  }
  return drop;
}

Result<> DroppedParents::check_drop(Writer& writer, const Drop& drop, Place place) {
  if (place == Place::Transaction || (place == Place::Autocommit && checks_exactly(writer))) return {};
  // Whether the deletion reaches rows of a grandchild is known only afterward, in check_request().
  for (const DroppedParent& parent : drop)
    if (parent.replaced && parent.referenced == parent.name && parent.child_copy.empty())
      return fail(refusal(parent, "the table was not dropped"));
  return {};
}

Result<> DroppedParents::note_drop(Writer& writer, const std::string& table, Drop drop) {
  if (checks_exactly(writer) && !(drop.empty() && parents_.empty())) {
    const Guard::Trusted trusted(writer.guard());
    RQ_TRY(const Content content, content_of(writer, table));
    if (content != Content::NoTable) return {};  // a temporary table of the same name was dropped
  }
  for (DroppedParent& parent : parents_) parent.child_dropped |= equal_but_case(parent.child_now, table);
  std::ranges::move(drop, std::back_inserter(parents_));
  return {};
}

Result<> DroppedParents::note_arrival(Writer& writer, Arrival arrival) {
  const Guard::Trusted trusted(writer.guard());
  for (DroppedParent& parent : std::exchange(parents_, {})) {
    RQ_TRY(const Names columns, columns_of(writer, parent.name));
    const bool exists = !columns.empty();
    parent.replaced |= exists && (arrival == Arrival::Renamed || parent.has_copy);
    if (parent.replaced || !exists) parents_.push_back(std::move(parent));
  }
  return {};
}

Result<> DroppedParents::note_write(Writer& writer, const char* sql) {
  if (parents_.empty() || !checks_exactly(writer)) return {};
  const Guard::Trusted trusted(writer.guard());
  const WrittenTables written = written_tables(sql);
  for (DroppedParent& parent : parents_) {
    if (parent.child_dropped || parent.child_cleared || parent.child_refilled) continue;
    if (!equal_but_case(written.target, parent.child_now)) {
      parent.child_read |= written.sources.contains(lower_case(parent.child_now));
      continue;
    }
    if (!written.new_name.empty()) parent.child_now = written.new_name;
    parent.child_cleared = written.clears;
    if (parent.child_read || writer.changes() == 0) continue;
    RQ_TRY(parent.child_refilled, reads_child_copy(writer, parents_, parent, written));
  }
  return {};
}

void DroppedParents::savepoint(std::size_t depth) {
  savepoints_.resize(depth);
  savepoints_.push_back(parents_);
}

Result<> DroppedParents::rolled_back_to(Writer& writer, std::size_t depth) {
  if (checks_exactly(writer)) {
    parents_ = savepoints_.at(depth);
    return {};
  }
  const Guard::Trusted trusted(writer.guard());
  for (DroppedParent& parent : std::exchange(parents_, {})) {
    RQ_TRY(const Names columns, columns_of(writer, parent.name));
    bool still_dropped = columns.empty();
    if (!still_dropped && parent.replaced) {
      RQ_TRY(still_dropped, has_fewer_rows(writer, parent));
    }
    if (still_dropped) parents_.push_back(std::move(parent));
  }
  return {};
}

void DroppedParents::end_transaction(bool committed) {
  if (!committed && !savepoints_.empty()) parents_ = std::move(savepoints_.front());
  std::erase_if(parents_, [](const DroppedParent& parent) { return !parent.autocommit; });
  savepoints_.clear();
}

Result<> DroppedParents::check_commit(Writer& writer) const {
  return check_rebuilds(writer, parents_, false, "the transaction was not committed");
}

Result<> DroppedParents::check_request(Writer& writer) const {
  return check_rebuilds(writer, parents_, true, "the whole request was rolled back");
}

}  // namespace rq::executor
