// Hashes by which the script recognizes the rows of the present state. Threads and errors: as in undo.h.
#pragma once

#include <string>
#include <vector>

#include "undo/row_sql.h"

namespace rq::undo {

std::string short_hash(const Columns& columns);  // of the row t
// The first candidate that tells the last rows apart without the key and the `ignored` columns, or else the last one.
Result<Columns> first_identifying(Workspace& workspace, const Object& table, const std::vector<Columns>& candidates,
                                  const Columns& ignored = {});
void note_omitted_columns(const Object& table, const Columns& hashed, Report& report);

struct Suspects {
  std::string keys;   // a query for the keys on which the script depends
  std::string alias;  // of the row that has one of them
};
// For a table with Object::reuses_keys. Returns the condition that SQLite may have assigned that key again.
Result<std::string> lacks_witness(Workspace& workspace, const Object& table, const Columns& hashed,
                                  const Suspects& suspects);

}  // namespace rq::undo
