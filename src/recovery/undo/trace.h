// Trace: what a replay reveals about rows, and a comparison of states cannot.
//
//   1. During a run of the writes to undo, the rows that it touches. Only these need to be compared.
//   2. After a run, the keys that other writes give to a row. An earlier row with such a key has been replaced.
//      Renaming a table gives all keys under its new name to other rows.
//
// Both err on the safe side: they include changes that were rolled back. The second takes 16 bytes for each key.
// Threads: one at a time.
#pragma once

#include <sqlite3.h>

#include <cstdint>
#include <deque>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sql/row_observer.h"

namespace rq::undo {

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

  std::int64_t runs() const { return runs_; }  // that have begun
  bool has_gap() const { return has_gap_; }
  Touched touched(std::string_view table) const;  // by the last run
  // The number of the last run, from 1, after which a row got this key; 0: none. The key is in the order of the
  // columns.
  std::int64_t inserted_after(std::string_view table, std::span<sqlite3_value* const> key);

 private:
  void note_touched(const Change& change);
  void note_rename(const Change& change);
  void note_key(const Change& change);
  bool is_in_undo(sqlite3* db);

  std::int64_t runs_ = 0;
  bool in_run_ = false, has_gap_ = false;
  bool cleared_ = false;                                     // the run has emptied some table
  bool may_be_in_undo_ = false;                              // an earlier undo's script has begun
  std::map<std::string, Touched> touched_;                   // by the table's name in lower case
  std::deque<std::pair<std::uint64_t, std::int64_t>> keys_;  // a hash of the table and key, and `runs_` at that time
  std::size_t sorted_keys_ = 0;
  std::map<std::string, std::int64_t> renames_;  // `runs_` when a table last got this name, in lower case
};

}  // namespace rq::undo
