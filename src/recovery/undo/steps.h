// The statements and checks of the script. The rehearsal and the script run the same list.
// Threads and errors: as in undo.h. Steps point into the plan, which must outlive them.
#pragma once

#include <string>
#include <vector>

#include "undo/plan.h"

namespace rq::undo {

inline constexpr const char* kViolatesConstraint = "would now violate a constraint, such as UNIQUE";

struct Step {
  std::string sql;                   // a statement, or for a check the condition under which it fails
  std::string problem = {};          // empty: not a check
  const StagedRows* rows = nullptr;  // the condition is tested for each of these, as u
  std::string changes = {};          // how many rows the statement must change, if no check would notice its failure
  std::string already_undone = "0";  // u fails the check, but is as before the write, so its group can be undone
  bool rehearsed = true;
  bool omits_only_columns = false;  // u can be omitted although its table is created again

  bool is_check() const { return !problem.empty(); }
};
using Steps = std::vector<Step>;

// In the order of execution.
struct Phases {
  Steps preconditions, merge, skip, row_checks, prepare, drop, create_tables, rows, create_others, finish,
      postconditions;
  Steps forecasts;  // not a phase: checks that find, before any change, rows that would fail a postcondition
};
void add_check_of_old_rows(const TableChange& change, Step check, Phases& phases);

// Adds the changes of counters, and notes, to the report.
Result<Steps> make_steps(Workspace& workspace, const Plan& plan, Report& report);

// The parts of make_steps(), each in the file of its name.
Result<> add_database_checks(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_foreign_key_checks(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_full_text_steps(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_counter_steps(Workspace& workspace, const Plan& plan, Phases& phases, Report& report);
Result<> add_replacement_checks(Workspace& workspace, const Plan& plan, const TableChange& change, Phases& phases,
                                Report& report);
Result<> add_parent_checks(Workspace& workspace, const Plan& plan, Phases& phases, Report& report);
void add_merge_steps(Workspace& workspace, const TableChange& change, Phases& phases, Report& report);
void add_skip_steps(const Plan& plan, Phases& phases, const Report& report);
std::string skipped_as_replaced();  // a condition on a row of rq_undo_skipped

// Changes that depend on each other.
struct Link {
  const TableChange *child = nullptr, *parent = nullptr;
  std::string child_reason, parent_reason;  // for TableChange::grouped
  std::string pairs;                        // a query for the rq_n of both
};
std::vector<Link> foreign_key_links(const Plan& plan);
Result<> assign_groups(Workspace& workspace, Plan& plan);  // before make_steps()

}  // namespace rq::undo
