// A few of the rows that the write changed, for people. Threads and errors: as in undo.h.
#pragma once

#include <cstddef>
#include <vector>

#include "undo/difference.h"

namespace rq::undo {

// Up to `limit` each of the deleted, updated and inserted rows. Long values are abridged.
Result<std::vector<ChangedRow>> example_rows(Workspace& workspace, const TableChange& change, std::size_t limit);

}  // namespace rq::undo
