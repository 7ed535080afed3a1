// The script writes single columns into the present row that has a key. These checks find a different row under that
// key: by the trace up to the present state, and by hashes of rows from then until the script runs.
#include <algorithm>
#include <iterator>

#include "undo/row_hashes.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

// A row that is identical to what the writes left counts as the same one. That says too little without a dropped
// column, unless the whole table was loaded again. Returns whether the trace shows a replaced row.
Result<bool> mark_replaced_rows(Workspace& workspace, const Plan& plan, const TableChange& change,
                                const Object& table) {
  const std::string versions = compose("$1 t, $2 n WHERE $3 AND $4",
                                       {table.in(kPresent), table.in(plan.has_runs ? kRangeAfter : kAfter),
                                        same_identity(table), same_identity(table, "n")});
  const std::string is_new = inserted_since(table, "t", plan.has_runs ? "n.rq_run" : "1");
  const std::string differs = "NOT " + same_values(writable_columns(table), "t", "n");
  const auto mark = [&](const std::string& condition) {
    return workspace.run(
        compose("UPDATE $1 AS u SET rq_replaced = 1 WHERE rq_changed NOT NULL AND EXISTS (SELECT 1 FROM $2 AND $3)",
                {change.old_rows.name, versions, condition}));
  };
  if (workspace.trace().has_gap() || workspace.trace().later_keys.has_rename(table.name)) RQ_CHECK(mark(differs));
  const std::string has_older_rows = compose("EXISTS (SELECT 1 FROM $1 t WHERE NOT $2)", {table.in(kPresent), is_new});
  RQ_CHECK(mark(compose("$1 AND ($2 OR $3)", {is_new, differs, change.restores_columns ? has_older_rows : "0"})));
  RQ_TRY(const std::int64_t replaced, workspace.number("SELECT changes()"));
  return replaced > 0;
}

// A FROM clause: each row u of the state, with the different row t that has got its key since the run.
std::string replaced_rows(const Object& table, const char* state, std::int64_t run) {
  return compose("$1 u, $2 t WHERE $3 AND $4 AND NOT $5",
                 {table.in(state), table.in(kPresent), inserted_since(table, "t", std::to_string(run)),
                  same_identity(table), same_values(writable_columns(table))});
}

// Whether any row that existed at the writes has been replaced, even one that they did not change.
Result<bool> has_replaced_row(Workspace& workspace, const Plan& plan, const Object& table,
                              const std::string& condition = "1") {
  const auto since = [&](const char* state, std::int64_t run) {
    return compose("EXISTS (SELECT 1 FROM $1 AND $2)", {replaced_rows(table, state, run), condition});
  };
  RQ_TRY(const std::int64_t found, workspace.number("SELECT " + since(kAfter, workspace.trace().runs()) + " OR " +
                                                    (plan.has_runs ? since(kBefore, 1) : "0")));
  return found != 0;
}

// The first of these that identifies a row without the `kept` columns: the columns that the application does not
// update, those with the unique columns, or all.
Result<Columns> identifying_columns(Workspace& workspace, const Object& table, const Columns& stable,
                                    const Columns& kept = {}) {
  Columns with_unique = stable;
  std::ranges::copy_if(except_columns(table.columns, stable), std::back_inserter(with_unique), &Column::unique);
  return first_identifying(workspace, table, {stable, with_unique, table.columns}, kept);
}

// A column that the new rows have kept does not identify a row. If the application supplies old keys, any column may
// follow from the key.
Result<Columns> columns_after_reuse(Workspace& workspace, const Plan& plan, const Object& table) {
  if (!table.reuses_keys) return table.columns;
  const std::string remaining_rows = compose(
      "$1 u, $2 t WHERE $3 AND NOT $4",
      {table.in(kAfter), table.in(kPresent), same_identity(table), inserted_since(table, "t", "1")});
  const std::string is_below_older_row = compose("$1 < (SELECT max($1) FROM $2)",
                                                 {column_list(table.key, "t."), remaining_rows});
  RQ_TRY(const bool supplies_keys, has_replaced_row(workspace, plan, table, is_below_older_row));
  if (supplies_keys) return table.columns;
  RQ_TRY(const Columns stable, equal_columns(workspace, table.columns, remaining_rows));
  const std::string replaced = replaced_rows(table, kAfter, workspace.trace().runs());
  RQ_TRY(const Columns kept, equal_columns(workspace, table.columns, replaced));
  return identifying_columns(workspace, table, stable, kept);
}

// Stores a hash with each staged row. Returns the condition that `present_row` has another one than u.
Result<std::string> has_other_hash(Workspace& workspace, const StagedRows& rows, const Columns& columns,
                                   const std::string& present_row) {
  const std::string hash = compose("(SELECT $1 FROM $2)", {short_hash(columns), present_row});
  RQ_CHECK(workspace.run(compose("UPDATE $1 AS u SET rq_hash = $2 WHERE rq_changed NOT NULL", {rows.name, hash})));
  return "ifnull(rq_hash, '') <> " + hash;
}

}  // namespace

Result<> add_replacement_checks(Workspace& workspace, const Plan& plan, const TableChange& change, Phases& phases,
                                Report& report) {
  const StagedRows& rows = change.old_rows;
  RQ_TRY(const std::int64_t partial_rows, workspace.number("SELECT count(rq_changed) FROM " + rows.name));
  if (plan.trusts_keys || partial_rows == 0) return {};
  const Object& table = *plan.present.find(rows.table);
  const std::string present_row = compose("$1 t WHERE $2", {table.in(kPresent), same_identity(table)});
  Step check{.sql = "rq_replaced", .problem = kMayBeReplaced};
  RQ_TRY(const bool marked, mark_replaced_rows(workspace, plan, change, table));
  RQ_TRY(const bool application_reuses_keys, marked ? true : has_replaced_row(workspace, plan, table));
  if (application_reuses_keys) {
    RQ_TRY(const Columns columns, columns_after_reuse(workspace, plan, table));
    note_omitted_columns(table, columns, report);
    RQ_TRY(const std::string differs, has_other_hash(workspace, rows, columns, present_row));
    check.sql += " OR rq_changed NOT NULL AND " + differs;
    report.notes.push_back("keys of " + table.name +
                           " are reused, so the file may take an updated row for a new one; " +
                           "if that happens repeatedly, pause the writes to this table");
  } else if (table.reuses_keys) {
    RQ_TRY(const Columns stable, stable_columns(workspace, table, table.key));
    RQ_TRY(const Columns columns, identifying_columns(workspace, table, stable));
    note_omitted_columns(table, columns, report);
    const std::string keys = compose("SELECT $1 FROM $2 WHERE rq_changed NOT NULL",
                                     {column_list(table.key), rows.name});
    RQ_TRY(const std::string unproven, lacks_witness(workspace, table, columns, {keys, "u"}));
    check.sql += compose(" OR rq_changed NOT NULL AND $1 AND EXISTS (SELECT 1 FROM $2)", {unproven, present_row});
  }
  add_check_of_old_rows(change, check, phases);
  return {};
}

}  // namespace rq::undo
