// Finds the rows that the write changed, and copies them to temporary tables. Threads and errors: as in undo.h.
#pragma once

#include "undo/row_sql.h"

namespace rq::undo {

struct TableChange {
  StagedRows old_rows, new_rows;  // before and after the write
  bool drops = false;             // the script drops the table of `new_rows`, which are then all its rows
  bool creates = false;           // the script creates the table of `old_rows`, likewise
  TableSummary summary;

  bool keeps_table() const { return !drops && !creates; }
};

// Whether the write changed the contents of a table that has the same definition before and after it.
Result<bool> contents_differ(Workspace& workspace, const Object& table);

// `number` makes the names of the temporary tables unique. `table` is the present definition.
Result<TableChange> stage_changed_rows(Workspace& workspace, Object table, std::size_t number);
// For a table that the write created, dropped or altered. One of the definitions may be null.
Result<TableChange> stage_whole_table(Workspace& workspace, const Object* before, const Object* after,
                                      std::size_t number);

}  // namespace rq::undo
