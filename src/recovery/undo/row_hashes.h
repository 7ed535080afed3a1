// Hashes by which the script recognizes the rows of the present state. Threads and errors: as in undo.h.
#pragma once

#include <string>

#include "undo/row_sql.h"

namespace rq::undo {

std::string short_hash(const Columns& columns);  // of the row t
Columns except_columns(Columns columns, const Columns& omitted);
Result<bool> tell_last_rows_apart(Workspace& workspace, const Object& table,
                                  const Columns& columns);  // without the key
void note_omitted_columns(const Object& table, const Columns& hashed, Report& report);

struct Suspects {
  std::string keys;   // a query for the keys on which the script depends
  std::string alias;  // of the row that has one of them
};
// For a table with Object::reuses_keys. Returns the condition that SQLite may have assigned that key again.
Result<std::string> lacks_witness(Workspace& workspace, const Object& table, const Columns& hashed,
                                  const Suspects& suspects);

}  // namespace rq::undo
