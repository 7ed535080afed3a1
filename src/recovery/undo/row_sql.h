// SQL expressions that identify and compare rows. Pure.
//
// The alias `t` always means a row of a real table, and `u` the row with which it is compared.
#pragma once

#include <span>
#include <string>

#include "undo/schema.h"

namespace rq::undo {

std::string column_list(const Columns& columns, std::string_view prefix = {});
Columns writable_columns(const Object& table);
Columns key_in_table_order(const Object& table);
std::string declarations(const Columns& columns);  // without constraints
std::string key_list(const Object& table);         // with the collations of the primary key

// Whether t and u have the same types and bytes in these columns, whatever their affinities and collations.
std::string same_values(const Columns& columns, std::string_view t = "t", std::string_view u = "u");
// Whether t and u, which are rows of the table in two states, have the same key, or else the same rowid.
std::string same_identity(const Object& table, std::string_view t = "t");
// Whether the state lacks the row u of another state.
std::string is_absent(const Object& table, const char* state);
// Whether the trace allows that a row has got its key after that run. It sees only the keys of ordinary tables.
std::string inserted_since(const Object& table, const std::string& alias, std::string_view run);
std::string inserted_by_runs(const Object& table, const std::string& alias);  // the same for the writes to undo
// Like inserted_since(), but false if REPLACE has only overwritten the row with that key.
std::string created_since(const Object& table, const std::string& alias, std::string_view run);
// Text that is equal for rows with the same values.
std::string fingerprint(std::span<const Column> columns, std::string_view alias);

// A temporary table of the script, with copies of rows. Besides their columns, it has these:
//   rq_n         the number of the change; both versions of an updated row have the same
//   rq_update    whether an UPDATE can reverse the change; otherwise the row is deleted and inserted
//   rq_changed   NULL for a whole row. Otherwise only the key and the columns at these positions, such as ",1,4,", are
//                in the script, and it takes the others from the present row
//   rq_complete  1 once it has done so
//   rq_replaced  1 if another row has taken its key; never so in the script
//   rq_hash      of the present row, if the application reuses keys
//   rq_group     see groups.cc; NULL if no other change depends on this one
//   rq_rowid     if the table has Object::rowid
//   rq_copies    if the table has no key: for a deleted row, how many identical rows the write left
struct StagedRows {
  Object table;      // may lack columns that the script does not need
  std::string name;  // qualified

  Columns all_columns() const;  // but rq_n
  std::string create() const;
  std::string position(const std::string& column) const;  // for rq_changed, with the comma after it
  std::string changes(const Strings& columns) const;      // the script has u's own value for one of them
  std::string label() const;                              // the key of u, for people
  std::string is_at() const;                              // t is in the place of u
  std::string exists() const;                             // the present table has u in its place, with the same values
  // The present table's row, without an alias, is in the place of a staged row for which the condition holds.
  std::string selects(std::string_view condition) const;
  // A query for the fingerprint `f` and the number `copies` of the rows of a state that equal a staged row.
  std::string copies_in(const char* state) const;
};

}  // namespace rq::undo
