// Trace: what a replay reveals about rows, and a comparison of states cannot.
//
//   1. During a run of the writes to undo, the rows that it touches. Only these need to be compared.
//   2. The keys that writes give to a row, separately for those to undo and for the others. An earlier row with such a
//      key has been replaced. So have all rows under a name to which a table is renamed.
//   3. The columns that the other writes assign, even without changing them, in the tables that a run has written.
//
// All err on the safe side: they include changes that were rolled back. The last two take up to 32 bytes for each key
// or assigned value.
// Threads: one at a time.
#pragma once

#include <sqlite3.h>

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sql/row_observer.h"

namespace rq::undo {

// A script of script.h has this temporary table, with a row, while it inserts rows that it has just removed itself.
// They keep their identity, also if the script fails.
inline constexpr const char* kReinsertionMarker = "rq_undo_reinserting";

// Keys are in the order of the table's columns.
class NewKeys {
 public:
  void add(std::uint64_t hash, std::int64_t run);
  void add_rename(std::string_view table);

  // The number of the last run, from 1, in or after which a row got this key; 0: none.
  std::int64_t last_run(std::string_view table, std::span<sqlite3_value* const> key);
  bool has_rename(std::string_view table) const;

 private:
  void compact();

  std::deque<std::pair<std::uint64_t, std::int64_t>> keys_;  // a hash of the table and key, and the run
  std::size_t sorted_keys_ = 0;
  std::set<std::string> new_names_;  // in lower case
};

class Trace final : public sql::RowObserver {
 public:
  struct Touched {
    bool all = false;
    // Otherwise their rowids, or in a table without rowids the values of its first column that belongs to the key.
    std::vector<std::int64_t> places;

    bool any() const { return all || !places.empty(); }
  };

  void begin_run();  // changes before the first are ignored
  void end_run();
  void note_gap() { has_gap_ = true; }  // some later writes were not observed
  void changing(const Change& change) override;
  void repeated(std::string_view original_sql) override;

  std::int64_t runs() const { return runs_; }  // that have begun
  bool has_gap() const { return has_gap_; }
  Touched touched(std::string_view table) const;  // by the last run

  NewKeys undone_keys, later_keys;  // from the runs, and from the other writes
  NewKeys overwritten_keys;         // instead of later_keys, if REPLACE has just deleted the row with that key
  // The key or else the rowid, followed by the column's name in lower case, or by '' if the row was inserted.
  NewKeys later_assignments;

 private:
  NewKeys& current_keys() { return in_run_ ? undone_keys : later_keys; }
  void note_touched(const Change& change);
  void note_deletion(const Change& change);
  void note_key(const Change& change, std::optional<std::uint64_t> replaced_key);
  void note_assignments(const Change& change);
  bool is_reinserting(sqlite3* db);

  std::int64_t runs_ = 0;
  bool in_run_ = false, has_gap_ = false;
  bool may_have_marker_ = false;               // saves the lookup of kReinsertionMarker
  bool cleared_ = false;                       // the run has emptied some table
  std::optional<std::uint64_t> replaced_key_;  // its hash, if the last change was a deletion by REPLACE
  std::map<std::string, Touched> touched_;     // by the table's name in lower case
  std::set<std::string> written_;              // by any run, likewise
  std::vector<std::uint64_t> updated_rows_;    // by the row changes of a statement that repeated() has yet to name
};

}  // namespace rq::undo
