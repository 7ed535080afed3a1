// The statements and checks of the script. The rehearsal and the script run the same list.
// Threads and errors: as in undo.h. Steps point into the plan, which must outlive them.
#pragma once

#include <string>
#include <vector>

#include "undo/plan.h"

namespace rq::undo {

struct Step {
  std::string sql;                   // a statement, or for a check the condition under which it fails
  std::string problem = {};          // empty: not a check
  const StagedRows* rows = nullptr;  // the condition is tested for each of these, as u
  std::string changes = {};          // how many rows the statement must change, if no check would notice its failure

  bool is_check() const { return !problem.empty(); }
};
using Steps = std::vector<Step>;

// In the order of execution.
struct Phases {
  Steps preconditions, prepare, drop, create_tables, rows, create_others, finish, postconditions;
};

// Adds the changes of counters, and notes, to the report.
Result<Steps> make_steps(Workspace& workspace, const Plan& plan, Report& report);

// The parts of make_steps(), each in the file of its name.
Result<> add_database_checks(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_foreign_key_checks(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_full_text_steps(Workspace& workspace, const Plan& plan, Phases& phases);
Result<> add_counter_steps(Workspace& workspace, const Plan& plan, Phases& phases, Report& report);

// Checks for the old rows that would refer to another row than they did, if the changes of `parent` with these
// numbers were omitted. They apply to the state before the script.
Steps misdirected_children(const Plan& plan, const TableChange& parent, const std::string& numbers);

}  // namespace rq::undo
