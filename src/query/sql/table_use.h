// TableUses: which tables a text of statements reads and which it changes, found by compiling it, without running it.
//
// Counted are triggers, views, what foreign keys look at and cascade to, whatever the rows are. Names are in lower
// case. `all` stands for every table, and the schema. It is the answer for
//   - what changes the schema, statistics, the file or settings: CREATE, ANALYZE, REINDEX, VACUUM, PRAGMAs ...;
//   - sqlite_sequence and other tables of SQLite's own, when a statement names them;
//   - virtual tables that look at others (full text with external content, fts5vocab, dbstat), and unknown modules;
//   - writes that call a function which may run SQL of its own (function_sql.h);
//   - what doesn't compile: it may when its turn comes.
// Most of these have a narrower TableUse::scope, if they only read or if the whole request is given (script_scope.h).
//
// Threads: the connection's. The answer holds for the schema that the connection sees (its transaction's, if it is in
// one); whoever uses it later must know that no schema change came between (transaction/gate.h does).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>

#include "command/command.pb.h"
#include "sql/connection.h"
#include "sql/table_set.h"

namespace rq::sql {

// Of one connection, which must outlive it. Remembers texts until the schema changes.
class TableUses {
 public:
  // Where the texts will run. In the log a function may also write from within a SELECT; in a view that is refused.
  enum class Place : std::uint8_t { View, Log };
  explicit TableUses(Connection& connection, Place place = Place::View) : connection_(connection), place_(place) {}
  TableUse of(std::string_view sql);  // of all its statements together
  TableUse of(const pb::Request& request);  // under the settings of its session

 private:
  Result<> follow_schema();
  TableUse of_statements(const pb::Request& request);

  Connection& connection_;
  const Place place_;
  std::uint64_t schema_ = 0;  // that the texts were compiled for (rq_schema_stamp)
  std::unordered_map<std::string, TableUse> known_;  // by text, followed by one byte of rq_cascade_settings()
};

}  // namespace rq::sql
