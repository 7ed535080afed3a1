// Runs the steps on the copy of the present state, and rolls them back. Threads and errors: as in undo.h.
#pragma once

#include "undo/steps.h"

namespace rq::undo {

// Moves the rows that fail a check from the temporary tables to the report's conflicts, until the others pass.
Result<> rehearse(Workspace& workspace, const Plan& plan, const Steps& steps, Report& report);

}  // namespace rq::undo
