#include "undo/difference.h"

#include "base/assert.h"

namespace rq::undo {
namespace {

bool has_identity(const Object& table) { return !table.key.empty() || !table.rowid.empty(); }

// Whether the state lacks the row u of another state.
std::string is_absent(const Object& table, const char* state) {
  return compose("NOT EXISTS (SELECT 1 FROM $1 t WHERE $2 AND $3)",
                 {table.in(state), table.rowid.empty() ? same_identity(table) : compose("t.$1 = u.$1", {table.rowid}),
                  same_values(writable_columns(table))});
}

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

// The primary key of a table with rowids may contain NULL, and then does not identify a row.
Result<> discard_key_with_nulls(Workspace& workspace, Object& table, const char* state) {
  if (table.key.empty() || !table.module.empty()) return {};
  const auto is_null = [](const Column& part) { return quoted_name(part.name) + " IS NULL"; };
  RQ_TRY(const std::int64_t nulls, workspace.number(compose("SELECT EXISTS (SELECT 1 FROM $1 WHERE $2)",
                                                            {table.in(state), list_of(table.key, " OR ", is_null)})));
  if (nulls != 0) table.key.clear();
  return {};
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
  RQ_CHECK(workspace.run(
      compose("INSERT INTO $1 SELECT $2 + row_number() OVER (), 0, $3$4$5 FROM $6 u WHERE $7",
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

}  // namespace

Result<bool> contents_differ(Workspace& workspace, const Object& table) {
  if (table.storage == Storage::Rows) return rows_differ(workspace, table);
  for (const Object& shadow : table.shadows) {
    RQ_TRY(const bool differ, rows_differ(workspace, shadow));
    if (differ) return true;
  }
  return false;
}

Result<TableChange> stage_changed_rows(Workspace& workspace, Object table, std::size_t number) {
  for (const char* const state : {kBefore, kAfter}) RQ_CHECK(discard_key_with_nulls(workspace, table, state));
  RQ_TRY(TableChange change, create_staging(workspace, table, table, number));
  RQ_TRY(const std::int64_t old_count, copy_rows(workspace, change.old_rows, kBefore, is_absent(table, kAfter), 1));
  RQ_TRY(const std::int64_t new_count,
         copy_rows(workspace, change.new_rows, kAfter, is_absent(table, kBefore), old_count + 1));
  RQ_TRY(change.summary.updated, pair_versions(workspace, change));
  change.summary.deleted = old_count - change.summary.updated;
  change.summary.inserted = new_count - change.summary.updated;
  RQ_CHECK(follow_rowids(workspace, change));
  if (table.key.empty()) RQ_CHECK(count_remaining_copies(workspace, change));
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
  return change;
}

}  // namespace rq::undo
