// Writes the staged rows and the steps as SQL. Threads and errors: as in undo.h.
//
// The script is atomic even for a client that continues after an error:
//   1. Each check that passes adds a row to a table, and the script rolls back before COMMIT unless all are there.
//   2. An error such as SQLITE_FULL can end the transaction. A SAVEPOINT before each change then begins another,
//      which lacks the rows of the earlier checks and is rolled back too.
#pragma once

#include "undo/steps.h"

namespace rq::undo {

Result<> write_script(Workspace& workspace, const Options& options, const Plan& plan, const Steps& steps,
                      const Sink& sink);

}  // namespace rq::undo
