// Completes the staged rows from the present ones, so that the remaining steps keep what later writes have changed.
#include "undo/steps.h"

namespace rq::undo {
namespace {

void add_completion(const StagedRows& rows, const Object& present, Phases& phases) {
  std::string assignments = "rq_complete = 1";
  for (const Column& column : rows.table.columns)
    if (find_column(present.columns, column.name) != nullptr)
      assignments += compose(", $1 = iif($2, u.$1, t.$1)", {quoted_name(column.name), rows.changes({column.name})});
  const std::string source = compose("$1 t WHERE u.rq_changed NOT NULL AND $2",
                                     {present.in(kPresent), same_identity(rows.table)});
  phases.merge.push_back({compose("UPDATE $1 AS u SET $2 FROM $3", {rows.name, assignments, source})});
  phases.merge.push_back({"rq_complete IS NULL AND EXISTS (SELECT 1 FROM " + source + ")", "could not be read", &rows});
}

// What a dropped column gets in a row that was inserted while it was missing.
std::string value_for_later_rows(Workspace& workspace, const Object& table, const Column& column, Report& report) {
  std::string value = default_of(workspace, column);
  const bool lacks_value = column.required && value == "NULL";
  if (lacks_value) value = column.affinity == "TEXT" ? "''" : column.affinity == "BLOB" ? "x''" : "0";
  report.notes.push_back(compose(lacks_value ? "column $1 of $2 is NOT NULL without a default, so later rows get the "
                                               "PLACEHOLDER $3; correct those rows afterward"
                                             : "later rows of $2 get $3 in column $1",
                                 {column.name, table.name, value}));
  return value;
}

// The table is created again from the old rows, which must therefore be exactly the present ones.
void add_later_rows(Workspace& workspace, const TableChange& change, Phases& phases, Report& report) {
  const StagedRows& rows = change.old_rows;
  const Object &table = rows.table, &present = change.new_rows.table;
  const std::string values = list_of(table.columns, ", ", [&](const Column& column) {
    if (find_column(present.columns, column.name) != nullptr) return quoted_name(column.name);
    return value_for_later_rows(workspace, table, column, report);
  });
  const bool has_key = !table.key.empty(), has_rowid = !table.rowid.empty();
  const std::string staged = has_key ? compose("($1) IN (SELECT $1 FROM $2)", {key_list(table), rows.name})
                                     : change.new_rows.selects("1");
  if (has_key) add_completion(rows, present, phases);
  phases.merge.push_back({compose(
      "INSERT INTO $1(rq_update, rq_complete, rq_changed, $2$3) SELECT 0, 1, '$8', $4$5 FROM $6 WHERE iif($7, 0, 1)",
      {rows.name, has_rowid ? "rq_rowid, " : "", column_list(table.columns), has_rowid ? table.rowid + ", " : "",
       values, table.in(kPresent), staged, change.dropped_columns()})});
  const std::string deleted = rows.name + " WHERE rq_changed NOT NULL AND rq_complete IS NULL";
  phases.merge.push_back({"DELETE FROM " + deleted});
  phases.row_checks.push_back(
      {compose("EXISTS (SELECT 1 FROM $1) OR (SELECT count(*) FROM $2) <> (SELECT count(*) FROM $3)",
               {deleted, rows.name, table.in(kPresent)}),
       "the later rows of " + table.name + " could not be kept"});
}

}  // namespace

void add_merge_steps(Workspace& workspace, const TableChange& change, Phases& phases, Report& report) {
  if (change.restores_columns) return add_later_rows(workspace, change, phases, report);
  if (change.summary.updated == 0 || change.old_rows.table.key.empty()) return;
  for (const StagedRows* const rows : {&change.old_rows, &change.new_rows}) add_completion(*rows, rows->table, phases);
}

}  // namespace rq::undo
