#include "undo/repeated_values.h"

#include "base/letters.h"

namespace rq::undo {
namespace {

// Whether a later write has inserted u, or assigned a column in which u differs from its earlier version o. The rows in
// conflict are gone, so such a column has the wrong value at present.
std::string was_set_again(const Plan& plan, const TableChange& change) {
  const Object& table = *plan.present.find(change.new_rows.table);
  // The trace sees only the shadow tables of a virtual table. These two have a row for each of its rows.
  const std::string traced = table.name + (table.module.empty()              ? ""
                                           : table.module.starts_with("fts") ? "_content"
                                                                             : "_rowid");
  const auto assigned = [&](const std::string& column) {
    return compose(
        "rq_assigned($1, $2, $3)",
        {quoted_text(traced), table.key.empty() ? "u.rq_rowid" : column_list(key_in_table_order(table), "u."),
         quoted_text(lower_case(column))});
  };
  std::string cases = compose("WHEN $1 >= rq_first THEN 1", {assigned("")});
  for (const Column& column : change.new_rows.table.columns)
    cases += compose(" WHEN $1 >= rq_first AND (o.rq_n IS NULL OR NOT $2) THEN 1",
                     {assigned(column.name), change.keeps_table() ? same_values({column}, "o") : "0"});
  return "CASE " + cases + " END";
}

}  // namespace

Result<> report_repeated_values(Workspace& workspace, const Plan& plan, Report& report) {
  for (const TableChange& change : plan.tables) {
    if (change.summary.inserted + change.summary.updated == 0 || change.restores_columns) continue;
    const StagedRows& rows = change.new_rows;
    RQ_TRY(const auto found,
           workspace.rows(compose(
               "SELECT $1, $2 AS rq_first FROM $3 u LEFT JOIN $4 o USING (rq_n) WHERE $5 ORDER BY rq_n",
               {rows.label(), first_run(plan, rows), rows.name, change.old_rows.name, was_set_again(plan, change)})));
    for (const Strings& row : found)
      report.warnings.push_back(
          {change.summary.name, row[0], "a later write set it to the same value, which the undo reverses too"});
  }
  return {};
}

}  // namespace rq::undo
