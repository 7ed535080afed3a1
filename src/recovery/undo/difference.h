// Finds the rows that the write changed, and copies them to temporary tables. Threads and errors: as in undo.h.
#pragma once

#include "undo/row_sql.h"

namespace rq::undo {

struct TableChange {
  StagedRows old_rows, new_rows;  // before and after the write
  bool drops = false;             // the script drops the table of `new_rows`, which are then all its rows
  bool creates = false;           // the script creates the table of `old_rows`, likewise
  bool restores_columns = false;  // it does both, for dropped columns, and keeps the present rows
  bool reassigns_keys = false;    // some "updates" have put another row under the key
  TableSummary summary;
  std::map<std::int64_t, std::string> grouped;  // by rq_n: the reason to report if a conflict in its group omits a row

  bool keeps_table() const { return !drops && !creates; }
  std::string dropped_columns() const;  // as a value of rq_changed
  // A fingerprint of u by which a row can be recognized under another key. Empty if no key can have changed.
  std::string values_without_key() const;
};

// Whether the write changed the contents of a table that has the same definition before and after it.
Result<bool> contents_differ(Workspace& workspace, const Object& table);

// The columns in which t and u are the same in all rows of `pairs`, which is the text after FROM.
Result<Columns> equal_columns(Workspace& workspace, const Columns& columns, const std::string& pairs);

// Omits the columns that later writes have changed in the last rows, because the application will change them again.
Result<Columns> stable_columns(Workspace& workspace, const Object& table, const Columns& key);

// The primary key of a table with rowids may contain NULL, and then does not identify a row.
Result<> discard_key_with_nulls(Workspace& workspace, Object& table);

struct Compared {  // the schemas that have the two versions of the changed rows
  const char *before = kBefore, *after = kAfter;
};

// `number` makes the names of the temporary tables unique. `table` is the present definition.
Result<TableChange> stage_changed_rows(Workspace& workspace, Compared states, Object table, std::size_t number,
                                       bool trusts_keys);
// For a table that the write created, dropped or altered. One of the definitions may be null.
Result<TableChange> stage_whole_table(Workspace& workspace, const Object* before, const Object* after,
                                      std::size_t number);

}  // namespace rq::undo
