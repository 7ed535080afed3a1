#include "undo/steps.h"

#include "base/letters.h"

namespace rq::undo {
namespace {

void add_row_preconditions(const TableChange& change, Steps& steps) {
  const StagedRows &old_rows = change.old_rows, &new_rows = change.new_rows;
  const Object& table = new_rows.table;
  const std::string undone = table.key.empty() || !change.keeps_table()
                                 ? "0"
                                 : compose("EXISTS (SELECT 1 FROM $1 o, $2 t WHERE o.rq_n = u.rq_n AND $3 AND $4)",
                                           {old_rows.name, table.in(kPresent), same_identity(table),
                                            same_values(table.columns, "t", "o")});
  if (change.summary.inserted + change.summary.updated > 0)
    steps.push_back({"NOT " + new_rows.exists(), "has been changed or deleted since", &new_rows, {}, undone});
  if (change.drops && !change.restores_columns)
    steps.push_back(
        {compose("(SELECT count(*) FROM $1) > (SELECT count(*) FROM $2)", {table.in(kPresent), new_rows.name}),
         table.description() + ", which the write created or altered, has later rows"});
  if (!change.keeps_table() || change.summary.deleted == 0) return;
  if (table.key.empty()) {
    const std::string multiplied = compose(
        "SELECT f FROM ($1 UNION ALL SELECT DISTINCT $2, -rq_copies FROM $3 t) GROUP BY f HAVING sum(copies) > 0",
        {old_rows.copies_in(kPresent), fingerprint(table.columns, "t"), old_rows.name});
    steps.push_back({compose("rq_copies NOT NULL AND $1 IN ($2)", {fingerprint(table.columns, "u"), multiplied}),
                     "an identical row has been inserted since", &old_rows});
    return;
  }
  steps.push_back({compose("rq_n NOT IN (SELECT rq_n FROM $1) AND EXISTS (SELECT 1 FROM $2 t WHERE $3)",
                           {new_rows.name, table.in(kPresent), same_identity(table)}),
                   "a row with this key has been inserted since",
                   &old_rows,
                   {},
                   undone});
}

void add_removal(const StagedRows& rows, Steps& steps) {
  steps.push_back({compose("DELETE FROM $1 WHERE $2", {rows.table.in(kPresent), rows.selects("NOT rq_update")})});
  steps.push_back(
      {compose("NOT rq_update AND EXISTS (SELECT 1 FROM $1 t WHERE $2)", {rows.table.in(kPresent), rows.is_at()}),
       "could not be deleted", &rows});
}

void add_reinsertion(const std::string& insert, Phases& phases) {
  for (const char* const step :
       {"CREATE TABLE temp.$1(x)", "INSERT INTO temp.$1 VALUES(1)", "$2", "DROP TABLE temp.$1"})
    phases.rows.push_back({compose(step, {kReinsertionMarker, insert})});
  phases.postconditions.push_back(
      {compose("'$1' IN (SELECT name FROM temp.sqlite_schema)", {kReinsertionMarker}), "a statement has failed"});
}

// OR IGNORE overrides the table's conflict clauses, which could replace a later row. The check names what was ignored.
void add_restoration(const TableChange& change, Phases& phases) {
  const StagedRows& rows = change.old_rows;
  const Object& table = rows.table;
  const Columns columns = writable_columns(table);
  const std::string target = table.in(kPresent), names = column_list(columns);
  if (change.summary.updated > 0 && table.module.empty())
    phases.rows.push_back({compose("UPDATE OR IGNORE $1 AS t SET ($2) = ($3) FROM $4 u WHERE u.rq_update AND $5",
                                   {target, names, column_list(columns, "u."), rows.name, rows.is_at()})});
  const bool has_rowid = !table.rowid.empty();
  if (has_rowid)  // a later row, which may be staged too, may have taken it
    phases.rows.push_back({compose(
        "UPDATE $1 AS u SET rq_rowid = rq_n + max((SELECT coalesce(max($2), 0) FROM $3), (SELECT max(rq_rowid) "
        "FROM $1)) WHERE NOT rq_update AND (EXISTS (SELECT 1 FROM $3 t WHERE $4) OR rq_n NOT IN (SELECT "
        "max(rq_n) FROM $1 GROUP BY rq_rowid))",
        {rows.name, table.rowid, target, rows.is_at()})});
  const auto insert = [&](const char* kind) {
    return compose(
        "INSERT OR IGNORE INTO $1($2$4) SELECT $3$4 FROM $5 WHERE NOT rq_update AND $6 ORDER BY rq_n",
        {target, has_rowid ? table.rowid + ", " : "", has_rowid ? "rq_rowid, " : "", names, rows.name, kind});
  };
  phases.rows.push_back({insert("rq_changed IS NULL")});
  if (change.summary.updated > 0 || change.restores_columns) add_reinsertion(insert("rq_changed NOT NULL"), phases);
  phases.postconditions.push_back({"NOT " + rows.exists(), kViolatesConstraint, &rows});
}

void add_schema_steps(const Plan& plan, Phases& phases) {
  for (const std::string_view type : {"TRIGGER", "INDEX", "VIEW", "TABLE"})
    for (const Object& object : plan.drop.objects)
      if (equal_but_case(object.type, type))
        phases.drop.push_back({compose("DROP $1 $2", {type, object.in(kPresent)})});
  for (const Object& object : plan.create.objects) {
    const bool ends_in_comment = sqlite3_complete((object.sql + ";").c_str()) == 0;
    Steps& phase = object.type == "table" || object.type == "view" ? phases.create_tables : phases.create_others;
    phase.push_back({object.sql + (ends_in_comment ? "\n" : "")});
  }
}

}  // namespace

// A dropped column is checked before the later rows are staged. An omitted row then becomes one of those.
void add_check_of_old_rows(const TableChange& change, Step check, Phases& phases) {
  check.rows = &change.old_rows;
  check.omits_only_columns = change.restores_columns;
  (change.restores_columns ? phases.preconditions : phases.row_checks).push_back(std::move(check));
}

Result<Steps> make_steps(Workspace& workspace, const Plan& plan, Report& report) {
  Phases phases;
  RQ_CHECK(add_database_checks(workspace, plan, phases));
  add_schema_steps(plan, phases);
  for (const TableChange& change : plan.tables) {
    const TableSummary& summary = change.summary;
    add_row_preconditions(change, phases.row_checks);
    RQ_CHECK(add_replacement_checks(workspace, plan, change, phases, report));
    add_merge_steps(workspace, change, phases, report);
    if (change.keeps_table() && summary.inserted + summary.updated > 0) add_removal(change.new_rows, phases.rows);
    if (summary.deleted + summary.updated > 0 || change.restores_columns) add_restoration(change, phases);
  }
  RQ_CHECK(add_full_text_steps(workspace, plan, phases));
  RQ_CHECK(add_counter_steps(workspace, plan, phases, report));
  RQ_CHECK(add_foreign_key_checks(workspace, plan, phases));
  if (!plan.trusts_keys) RQ_CHECK(add_parent_checks(workspace, plan, phases, report));
  if (plan.skips_conflicts) add_skip_steps(plan, phases, report);
  Steps steps;
  for (const Steps* const phase :
       {&phases.preconditions, &phases.merge, &phases.skip, &phases.row_checks, &phases.prepare, &phases.drop,
        &phases.create_tables, &phases.rows, &phases.create_others, &phases.finish, &phases.postconditions})
    steps.insert(steps.end(), phase->begin(), phase->end());
  return steps;
}

}  // namespace rq::undo
