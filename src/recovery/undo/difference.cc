#include "undo/difference.h"

#include <algorithm>

#include "base/assert.h"

namespace rq::undo {
namespace {

bool has_identity(const Object& table) { return !table.key.empty() || !table.rowid.empty(); }

Result<bool> rows_differ(Workspace& workspace, const Object& table) {
  const std::string lost =
      has_identity(table)
          ? compose("SELECT 1 FROM $1 u WHERE $2", {table.in(kBefore), is_absent(table, kAfter)})
          : compose("SELECT $1, count(*) FROM $2 t GROUP BY 1 EXCEPT SELECT $1, count(*) FROM $3 t GROUP BY 1",
                    {fingerprint(table.columns, "t"), table.in(kBefore), table.in(kAfter)});
  RQ_TRY(const std::int64_t differ,
         workspace.number(compose("SELECT iif((SELECT count(*) FROM $1) = (SELECT count(*) FROM $2), EXISTS ($3), 1)",
                                  {table.in(kBefore), table.in(kAfter), lost})));
  return differ != 0;
}

Result<TableChange> create_staging(Workspace& workspace, const Object& before, const Object& after,
                                   std::size_t number) {
  if (!has_identity(before) || !has_identity(after))
    return refuse(before.description() + " has no primary key, and its columns hide the rowid");
  TableChange change{.old_rows = {before, "temp.rq_undo_old_" + std::to_string(number)},
                     .new_rows = {after, "temp.rq_undo_new_" + std::to_string(number)},
                     .summary = {.name = before.name}};
  RQ_CHECK(workspace.run(change.old_rows.create() + ";" + change.new_rows.create()));
  return change;
}

// Numbers the rows from `first` on, and returns their count.
Result<std::int64_t> copy_rows(Workspace& workspace, const StagedRows& rows, const char* state,
                               const std::string& condition, std::int64_t first) {
  const Object& table = rows.table;
  RQ_CHECK(workspace.run(compose(
      "INSERT INTO $1 SELECT $2 + row_number() OVER (), 0, NULL, NULL, NULL, NULL, NULL, $3$4$5 FROM $6 u WHERE $7",
      {rows.name, std::to_string(first - 1), table.rowid.empty() ? "" : "u." + table.rowid + ", ",
       table.key.empty() ? "NULL, " : "", column_list(table.columns, "u."), table.in(state), condition})));
  return workspace.number("SELECT changes()");
}

// Gives both versions of a row the same number, and returns how many such rows there are. SQLite checks UNIQUE after
// each row, so rows that may have exchanged unique values are not updated in place.
Result<std::int64_t> pair_versions(Workspace& workspace, const TableChange& change) {
  const Object& table = change.old_rows.table;
  Columns unique = table.columns;
  std::erase_if(unique, [](const Column& column) { return !column.unique; });
  if (!table.rowid.empty()) unique.push_back({.name = "rq_rowid"});
  RQ_CHECK(workspace.run(
      compose("UPDATE $1 AS u SET rq_n = t.rq_n, rq_update = $3 FROM $2 t WHERE $4;"
              "UPDATE $2 AS u SET rq_update = t.rq_update FROM $1 t WHERE t.rq_n = u.rq_n",
              {change.new_rows.name, change.old_rows.name, table.module.empty() ? same_values(unique) : "0",
               table.key.empty() ? "t.rq_rowid = u.rq_rowid" : same_identity(table)})));
  return workspace.number("SELECT changes()");
}

// VACUUM and table rebuilds renumber rowids. Without a key, the nth of several identical rows is still the nth,
// provided that their number is unchanged.
std::string present_rowids(const StagedRows& rows) {
  const Object& table = rows.table;
  if (!table.key.empty())
    return compose("SELECT u.rq_rowid AS was, t.$1 AS now FROM $2 u, $3 t WHERE $4",
                   {table.rowid, rows.name, table.in(kPresent), same_identity(table)});
  const auto ranked = [&](const char* state) {
    return compose(
        "SELECT id, f || ' ' || row_number() OVER (PARTITION BY f ORDER BY id) || '/' || count(*) OVER (PARTITION BY f)"
        " AS place FROM (SELECT t.$1 AS id, $2 AS f FROM $3 t) WHERE f IN (SELECT $2 FROM $4 t WHERE rq_n IN "
        "(SELECT rq_n FROM $4 u WHERE NOT $5))",
        {table.rowid, fingerprint(table.columns, "t"), table.in(state), rows.name, rows.exists()});
  };
  return compose(
      "SELECT max(was) AS was, max(now) AS now FROM (SELECT place, id AS was, NULL AS now FROM ($1) "
      "UNION ALL SELECT place, NULL, id FROM ($2)) GROUP BY place HAVING count(*) = 2",
      {ranked(kAfter), ranked(kPresent)});
}

Result<> follow_rowids(Workspace& workspace, const TableChange& change) {
  if (change.new_rows.table.rowid.empty()) return {};
  RQ_CHECK(
      workspace.run(compose("CREATE TABLE temp.rq_undo_moved(was INTEGER PRIMARY KEY, now);"
                            "INSERT INTO temp.rq_undo_moved $2;"
                            "UPDATE $1 SET rq_rowid = m.now FROM temp.rq_undo_moved m WHERE m.was = rq_rowid;"
                            "DROP TABLE temp.rq_undo_moved",
                            {change.new_rows.name, present_rowids(change.new_rows)})));
  if (!change.keeps_table()) return {};
  return workspace.run(
      compose("UPDATE $1 AS u SET rq_rowid = t.rq_rowid FROM $2 t WHERE t.rq_n = u.rq_n AND "
              "u.rq_update",
              {change.old_rows.name, change.new_rows.name}));
}

Result<> count_remaining_copies(Workspace& workspace, const TableChange& change) {
  const StagedRows& rows = change.old_rows;
  return workspace.run(
      compose("CREATE TABLE temp.rq_undo_copies(f PRIMARY KEY, copies); INSERT INTO temp.rq_undo_copies $3;"
              "UPDATE $1 AS u SET rq_copies = coalesce((SELECT c.copies FROM temp.rq_undo_copies c WHERE c.f = $4), 0) "
              "WHERE rq_n NOT IN (SELECT rq_n FROM $2); DROP TABLE temp.rq_undo_copies",
              {rows.name, change.new_rows.name, rows.copies_in(kAfter), fingerprint(rows.table.columns, "u")}));
}

// If all rows are updated in place, only the checks of keys need a column that the write did not change.
void narrow(Object& table, const Columns& changed) {
  std::erase_if(table.columns, [&](const Column& column) {
    const auto refers = [&](const ForeignKey& key) { return std::ranges::count(key.from, column.name) > 0; };
    return !column.unique && find_column(table.key, column.name) == nullptr &&
           find_column(changed, column.name) == nullptr && std::ranges::none_of(table.foreign_keys, refers);
  });
}

// A row stays whole if it may have got its key from another row, because later writes then meant that other row.
Result<> mark_changed_columns(Workspace& workspace, TableChange& change, bool trusts_keys) {
  StagedRows& rows = change.old_rows;
  const auto statement = [&](std::string_view pattern, const std::string& a = {}, const std::string& b = {}) {
    return compose(pattern, {rows.name, change.new_rows.name, a, b});
  };
  const bool was_renamed = workspace.trace().undone_keys.has_rename(rows.table.name);
  const std::string is_other_row = trusts_keys ? "0" : was_renamed ? "1" : inserted_by_runs(rows.table, "u");
  const std::string pairs = statement("$1 t JOIN $2 u USING (rq_n)");
  RQ_TRY(const auto kinds, workspace.rows(compose("SELECT min(u.rq_update), max($1) FROM $2", {is_other_row, pairs})));
  const bool all_in_place = kinds[0][0] == "1" && change.summary.inserted + change.summary.deleted == 0;
  change.reassigns_keys = kinds[0][1] == "1";
  RQ_TRY(const Columns equal, equal_columns(workspace, rows.table.columns, pairs));
  const Columns changed = except_columns(rows.table.columns, equal);
  if (all_in_place && !change.reassigns_keys) narrow(rows.table, changed);
  change.new_rows.table = rows.table;
  std::string sql = statement(
      "UPDATE $1 SET rq_changed = ',' WHERE rq_n IN (SELECT rq_n FROM $2 u WHERE NOT $3);"
      "UPDATE $1 SET rq_update = 0 WHERE rq_changed IS NULL;",  // so that the trace of another undo sees a new row
      is_other_row);
  if (const std::string values = change.values_without_key(); !values.empty())
    sql += statement("UPDATE $1 AS u SET rq_changed = NULL WHERE $3 IN (SELECT $3 FROM $2 u);", values);
  for (const Column& column : changed)
    sql += statement("UPDATE $1 AS u SET rq_changed = u.rq_changed || '$3' FROM $2 t WHERE t.rq_n = u.rq_n AND NOT $4;",
                     rows.position(column.name), same_values({column}));
  return workspace.run(sql + statement("UPDATE $2 AS u SET rq_changed = t.rq_changed, rq_update = t.rq_update "
                                       "FROM $1 t WHERE t.rq_n = u.rq_n"));
}

// Whether the write removed columns, also by rebuilding the table, and changed no value in the others.
Result<bool> only_lost_columns(Workspace& workspace, const Object& before, Object after) {
  const auto existed = [&](const Column& column) {
    const Column* const old = find_column(before.columns, column.name);
    return old != nullptr && declarations({*old}) == declarations({column}) && old->generated == column.generated;
  };
  if (!before.module.empty() || !after.module.empty() || after.columns.size() >= before.columns.size() ||
      before.rowid != after.rowid || key_list(before) != key_list(after) ||
      !std::ranges::all_of(after.columns, existed))
    return false;
  if (!after.key.empty()) after.rowid.clear();  // a rebuild may renumber the rows
  RQ_TRY(const bool differ, rows_differ(workspace, after));
  return !differ;
}

}  // namespace

std::string TableChange::dropped_columns() const {
  std::string dropped = ",";
  for (const Column& column : old_rows.table.columns)
    if (find_column(new_rows.table.columns, column.name) == nullptr) dropped += old_rows.position(column.name);
  return dropped;
}

std::string TableChange::values_without_key() const {
  const Object& table = old_rows.table;
  Columns values = except_columns(writable_columns(table), table.key);
  if (values.empty() && !table.rowid.empty()) values.push_back({.name = "rq_rowid"});
  const bool may_move_rows = reassigns_keys || (summary.inserted > 0 && summary.deleted > 0);
  if (values.empty() || !keeps_table() || !may_move_rows) return {};
  return fingerprint(values, "u");
}

Result<> discard_key_with_nulls(Workspace& workspace, Object& table) {
  if (table.key.empty() || !table.module.empty()) return {};
  const auto is_null = [](const Column& part) { return quoted_name(part.name) + " IS NULL"; };
  RQ_TRY(const std::int64_t nulls,
         workspace.number(compose("SELECT EXISTS (SELECT 1 FROM $1 WHERE $3 UNION ALL SELECT 1 FROM $2 WHERE $3)",
                                  {table.in(kBefore), table.in(kAfter), list_of(table.key, " OR ", is_null)})));
  if (nulls != 0) table.key.clear();
  return {};
}

Result<Columns> equal_columns(Workspace& workspace, const Columns& columns, const std::string& pairs) {
  constexpr std::size_t kPerQuery = 500;  // SQLite limits the columns that the aggregates of a query use
  const auto always_same = [](const Column& column) { return "min(" + same_values({column}) + ")"; };
  Columns equal;
  for (std::size_t first = 0; first < columns.size(); first += kPerQuery) {
    const auto part = std::span(columns).subspan(first, std::min(kPerQuery, columns.size() - first));
    RQ_TRY(const auto same, workspace.rows("SELECT " + list_of(part, ", ", always_same) + " FROM " + pairs));
    for (std::size_t i = 0; i < part.size(); ++i)
      if (same[0][i] != "0") equal.push_back(part[i]);
  }
  return equal;
}

Result<Columns> stable_columns(Workspace& workspace, const Object& table, const Columns& key) {
  const std::string last_rows = compose(
      "$1 u, $2 t WHERE $3 AND ($4) IN (SELECT $4 FROM $1 u ORDER BY 1 DESC LIMIT 1000)",
      {table.in(kPresent), table.in(kAfter), same_identity(table), column_list(key, "u.")});
  RQ_TRY(const Columns stable, equal_columns(workspace, table.columns, last_rows));
  return stable.size() > table.key.size() ? stable : table.columns;
}

Result<bool> contents_differ(Workspace& workspace, const Object& table) {
  if (table.storage == Storage::Rows) return rows_differ(workspace, table);
  for (const Object& shadow : table.shadows) {
    RQ_TRY(const bool differ, rows_differ(workspace, shadow));
    if (differ) return true;
  }
  return false;
}

Result<TableChange> stage_changed_rows(Workspace& workspace, Compared states, Object table, std::size_t number,
                                       bool trusts_keys) {
  RQ_CHECK(discard_key_with_nulls(workspace, table));
  RQ_TRY(TableChange change, create_staging(workspace, table, table, number));
  RQ_TRY(const std::int64_t old_count,
         copy_rows(workspace, change.old_rows, states.before, is_absent(table, states.after), 1));
  RQ_TRY(const std::int64_t new_count,
         copy_rows(workspace, change.new_rows, states.after, is_absent(table, states.before), old_count + 1));
  RQ_TRY(change.summary.updated, pair_versions(workspace, change));
  change.summary.deleted = old_count - change.summary.updated;
  change.summary.inserted = new_count - change.summary.updated;
  RQ_CHECK(follow_rowids(workspace, change));
  if (table.key.empty()) RQ_CHECK(count_remaining_copies(workspace, change));
  if (!table.key.empty() && change.summary.updated > 0) RQ_CHECK(mark_changed_columns(workspace, change, trusts_keys));
  return change;
}

Result<TableChange> stage_whole_table(Workspace& workspace, const Object* before, const Object* after,
                                      std::size_t number) {
  const Object* const either = before != nullptr ? before : after;
  RQ_ASSERT(either != nullptr);
  RQ_TRY(TableChange change, create_staging(workspace, *either, after != nullptr ? *after : *either, number));
  change.creates = before != nullptr;
  change.drops = after != nullptr;
  if (change.creates) {
    RQ_TRY(change.summary.deleted, copy_rows(workspace, change.old_rows, kBefore, "1", 1));
  }
  if (change.drops) {
    RQ_TRY(change.summary.inserted, copy_rows(workspace, change.new_rows, kAfter, "1", change.summary.deleted + 1));
    RQ_CHECK(follow_rowids(workspace, change));
  }
  if (before == nullptr || after == nullptr) return change;
  RQ_TRY(change.restores_columns, only_lost_columns(workspace, *before, *after));
  if (change.restores_columns && !before->key.empty())
    RQ_CHECK(workspace.run(compose("UPDATE $1 SET rq_changed = '$2'; DELETE FROM $3",
                                   {change.old_rows.name, change.dropped_columns(), change.new_rows.name})));
  return change;
}

}  // namespace rq::undo
