// With Options::skip_conflicts, the script itself omits the rows that have come into conflict since it was written.
// All checks still follow, so a conflict that is not foreseen here fails the script and loses nothing.
#include "undo/steps.h"

namespace rq::undo {
namespace {

void foresee_duplicates(const TableChange& change, Steps& checks) {
  const Object& table = change.old_rows.table;
  for (const auto& [name, parts] : table.unique_keys) {
    const std::string same = list_of(parts, " AND ", [](const Column& part) {
      return compose("t.$1 = u.$1 COLLATE $2", {quoted_name(part.name), quoted_name(part.collation)});
    });
    checks.push_back({compose("NOT rq_update AND EXISTS (SELECT 1 FROM $1 t WHERE $2 AND iif($3, 0, 1))",
                              {table.in(kPresent), same, change.new_rows.selects("1")}),
                      kViolatesConstraint, &change.old_rows});
  }
}

// The first reason for a row is kept.
Step record(const Step& check) {
  return {
      compose("INSERT OR IGNORE INTO temp.rq_undo_skipped SELECT $1, rq_n, iif($2, NULL, rq_group), $3, $4 FROM $5 "
              "u WHERE $6",
              {quoted_text(check.rows->table.name), check.already_undone, check.rows->label(),
               quoted_text(check.problem), check.rows->name, check.sql})};
}

void add_omission(const TableChange& change, const StagedRows& rows, Steps& steps) {
  const Step skipped{compose("rq_n IN (SELECT n FROM temp.rq_undo_skipped WHERE name = $1) OR rq_group IN (SELECT "
                             "row_group FROM temp.rq_undo_skipped)",
                             {quoted_text(rows.table.name)}),
                     "belongs to a row in conflict", &rows};
  if (!change.drops) {
    steps.push_back(record(skipped));
    steps.push_back({compose("DELETE FROM $1 WHERE $2", {rows.name, skipped.sql})});
  }
  steps.push_back(skipped);
}

}  // namespace

std::string skipped_as_replaced() { return compose("reason GLOB '*$1'", {kMayBeReplaced}); }

void add_skip_steps(const Plan& plan, Phases& phases, const Report& report) {
  for (const TableChange& change : plan.tables)
    if (change.keeps_table()) foresee_duplicates(change, phases.forecasts);
  Steps& steps = phases.skip;
  for (const Steps* const checks : {&phases.row_checks, &phases.forecasts})
    for (const Step& check : *checks)
      if (check.rows != nullptr && !plan.change_of(check.rows->table.name)->drops) steps.push_back(record(check));
  std::string remaining = "0";
  for (const TableChange& change : plan.tables) {
    for (const StagedRows* const rows : {&change.old_rows, &change.new_rows}) {
      add_omission(change, *rows, steps);
      remaining += ", EXISTS (SELECT 1 FROM " + rows->name + ")";
    }
  }
  const std::string none_remains = "1 NOT IN (" + remaining + ")";
  const std::string problem = "all rows are in conflict, or the file has already been applied";
  if (report.other_changes.empty()) {
    steps.push_back(
        {compose("$1 AND EXISTS (SELECT 1 FROM temp.rq_undo_skipped WHERE $2)", {none_remains, skipped_as_replaced()}),
         compose("$1; some rows $2; $3", {problem, kMayBeReplaced, kTrustKeysAdvice})});
    steps.push_back({none_remains, problem});
  }
  for (Step& step : steps) step.rehearsed = false;
}

}  // namespace rq::undo
