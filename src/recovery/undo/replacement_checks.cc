// The script writes single columns into the present row that has a key. These checks find a different row under that
// key: by the trace up to the present state, and by hashes of rows from then until the script runs.
#include "undo/steps.h"

namespace rq::undo {
namespace {

constexpr const char* kWitnessRows = "50";

// Of the row t.
std::string short_hash(const Columns& columns) { return "substr(sha256(" + fingerprint(columns, "t") + "), 1, 16)"; }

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

Columns except_columns(Columns columns, const Columns& omitted) {
  std::erase_if(columns, [&](const Column& column) { return find_column(omitted, column.name) != nullptr; });
  return columns;
}

Result<bool> tell_last_rows_apart(Workspace& workspace, const Object& table, const Columns& columns) {
  const Columns values = except_columns(columns, table.key);
  if (values.empty()) return false;
  RQ_TRY(const std::int64_t are_distinct,
         workspace.number(compose(
             "SELECT count(DISTINCT h) = max(count(*), 2) FROM (SELECT $1 AS h FROM $2 t ORDER BY $3 DESC LIMIT $4)",
             {short_hash(values), table.in(kPresent), column_list(table.key, "t."), kWitnessRows})));
  return are_distinct != 0;
}

// The columns that the application does not update, if they identify a row without its key. Otherwise all.
Result<Columns> witness_columns(Workspace& workspace, const Object& table) {
  RQ_TRY(const Columns stable, stable_columns(workspace, table, table.key));
  RQ_TRY(const bool identify, tell_last_rows_apart(workspace, table, stable));
  return identify ? stable : table.columns;
}

// The same after a reuse. A column that the new rows have kept does not identify a row. If the application supplies old
// keys, any column may follow from the key.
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
  RQ_TRY(const Columns kept, equal_columns(workspace, stable, replaced_rows(table, kAfter, workspace.trace().runs())));
  RQ_TRY(const bool identify, tell_last_rows_apart(workspace, table, except_columns(stable, kept)));
  return identify ? stable : table.columns;
}

void note_omitted_columns(const Object& table, const Columns& hashed, Report& report) {
  const Columns omitted = except_columns(table.columns, hashed);
  if (omitted.empty()) return;
  report.notes.push_back(compose(
      "if a row of $1 is deleted before you apply the file, and a new row with its key differs only in $2, the file "
      "treats it as the old row",
      {table.name, list_of(omitted, ", ", [](const Column& column) { return column.name; })}));
}

// SQLite gives a new row the key after the highest one. So a row that is still there shows that no key up to its own
// has been assigned again. If half of the last rows have changed, though, an identical one may be a coincidence.
// Returns the condition that u has no such witness.
Result<std::string> lacks_witness(Workspace& workspace, const StagedRows& rows, const Object& table,
                                  const Columns& columns) {
  const std::string hash = short_hash(columns), key = quoted_name(table.key.front().name), present = table.in(kPresent);
  std::string witnesses = "(NULL,NULL)";
  RQ_CHECK(workspace.literal_rows(
      compose("SELECT $1, $2 FROM $3 t WHERE $1 IN (SELECT $1 FROM $3 ORDER BY 1 DESC LIMIT $5) OR $1 IN (SELECT $1 "
              "FROM $4 WHERE rq_changed NOT NULL ORDER BY 1 DESC LIMIT $5)",
              {key, hash, present, rows.name, kWitnessRows}),
      [&](std::string_view values) {
        witnesses.append(",(").append(values) += ')';
        return Result<>();
      }));
  const std::string unchanged = compose(
      "SELECT iif($1 = w.column2, w.column1, NULL) AS k FROM (VALUES $2) w CROSS JOIN $3 t WHERE t.$4 = w.column1",
      {hash, witnesses, present, key});
  return compose("iif(u.$1 <= (SELECT max(k) FROM ($2) HAVING 2 * count(k) > count(*)) OR u.$1 IN ($2), 0, 1)",
                 {key, unchanged});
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
  Step check{
      .sql = "rq_replaced", .problem = kMayBeReplaced, .rows = &rows, .omits_only_columns = change.restores_columns};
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
    RQ_TRY(const Columns columns, witness_columns(workspace, table));
    note_omitted_columns(table, columns, report);
    RQ_TRY(const std::string unproven, lacks_witness(workspace, rows, table, columns));
    check.sql += compose(" OR rq_changed NOT NULL AND $1 AND EXISTS (SELECT 1 FROM $2)", {unproven, present_row});
  }
  // A dropped column is checked before the later rows are staged. An omitted row then becomes one of those.
  (change.restores_columns ? phases.preconditions : phases.row_checks).push_back(check);
  return {};
}

}  // namespace rq::undo
