// What the journals of changes promise (journal/journal.h), watched from outside over all members and all their
// lives: one record for each entry, equal on all, and together they are enough to keep a copy of the tables.
// Each function answers what is wrong, or nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "executor/test_tables.h"
#include "journal/journal.h"

namespace rq::sim {

// Tables whose changes are sent (node_sender.cc): their content is judged, and they stay as they were made.
bool is_delivered(std::string_view table);

class JournalChecks {
 public:
  using Found = std::optional<std::string>;
  // The pieces of one record, as a member shows them.
  Found record(const std::vector<journal::Piece>& pieces);
  // A database that stands at `index`. It is compared with the copy, if that has come just as far, or the copy begins
  // with it anew: behind a change of the schema, or records that nobody had.
  Found tables(Index index, const std::function<executor::test::Tables()>& read);
  // The first entry behind `index` that changed a row of a table that is delivered.
  std::optional<Index> next_change(Index index) const;

 private:
  std::map<Index, std::uint64_t> records_;
  std::set<Index> changes_;
  executor::test::Tables copy_;
  Index copied_;  // 0: there is none
};

}  // namespace rq::sim
