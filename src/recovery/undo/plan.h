// Decides which objects and rows the script changes, or refuses. Threads and errors: as in undo.h.
#pragma once

#include <vector>

#include "undo/difference.h"

namespace rq::undo {

inline constexpr const char* kChangedInRange =
    " changed within a range that also has other writes; split the range at that change, and begin with the newest "
    "part";

struct Plan {
  Schema before, after, present;
  Strings skipped;  // tables
  bool skips_conflicts = false, trusts_keys = false;
  bool has_runs = false;  // the states before and after also differ by writes that must be kept
  // The script drops and creates these. They include the triggers of the changed tables, so that none fires.
  Schema drop, create;
  std::vector<TableChange> tables;

  bool skips(std::string_view table) const;
  const TableChange* change_of(std::string_view table) const;  // or null
  const Object* resulting(std::string_view name) const;        // as it is after the script, or null
};

std::string first_run(const Plan& plan, const StagedRows& rows);  // SQL: the first run that has changed u

Result<Plan> read_schemas(Workspace& workspace, const Options& options);  // a plan without changes
// Adds the changes of the schema, and notes, to the report.
Result<Plan> make_plan(Workspace& workspace, const Options& options, Report& report);

}  // namespace rq::undo
