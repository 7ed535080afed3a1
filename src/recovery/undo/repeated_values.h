// Finds the rows to which a later write gave a value that they already had from the write to undo. Nothing shows
// whether that was intended, so the script reverses the value, and the report names the row.
// Threads and errors: as in undo.h.
#pragma once

#include "undo/plan.h"

namespace rq::undo {

Result<> report_repeated_values(Workspace& workspace, const Plan& plan, Report& report);  // after rehearse()

}  // namespace rq::undo
