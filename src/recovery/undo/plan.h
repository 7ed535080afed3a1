// Decides which objects and rows the script changes, or refuses. Threads and errors: as in undo.h.
#pragma once

#include <vector>

#include "undo/difference.h"

namespace rq::undo {

struct Plan {
  Schema before, after, present;
  Strings skipped;  // tables
  // The script drops and creates these. They include the triggers of the changed tables, so that none fires.
  Schema drop, create;
  std::vector<TableChange> tables;

  bool skips(std::string_view table) const;
  const TableChange* change_of(std::string_view table) const;  // or null
  const Object* resulting(std::string_view name) const;        // as it is after the script, or null
};

// Adds the changes of the schema, and notes, to the report.
Result<Plan> make_plan(Workspace& workspace, const Options& options, Report& report);

}  // namespace rq::undo
