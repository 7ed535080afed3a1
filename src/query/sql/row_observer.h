// Learns which rows a connection is about to change, including changes that are later rolled back. It is called within
// SQLite's preupdate hook, on the connection's thread, and must not run SQL.
#pragma once

#include <cstdint>
#include <string_view>

struct sqlite3;

namespace rq::sql {

class RowObserver {
 public:
  struct Change {  // the arguments of that hook
    sqlite3* db;
    int operation;  // SQLITE_ALTER_TABLE: a table is renamed to `table` (rq_report_renames())
    const char* schema;
    const char* table;  // null: some table or index loses all its rows at once (rq_make_hook_passive())
    std::int64_t old_rowid, new_rowid;
  };

  virtual ~RowObserver() = default;
  virtual void changing(const Change& change) = 0;
  // A transaction with row locks logs row changes instead of its statements. This follows the last change of each.
  virtual void repeated(std::string_view /*original_sql*/) {}
};

}  // namespace rq::sql
