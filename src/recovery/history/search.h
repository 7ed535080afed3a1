// Searches the history for the entry after which a query becomes true. Threads and errors: as for Replay.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "history/replay.h"
#include "history/requests.h"

namespace rq::history {

struct Search {
  Index from, to;     // `from` is restorable
  std::string query;  // one read that returns at most one number; no row and NULL are false
  // Otherwise the query runs after each segment, which misses a condition that holds only within one.
  bool each_entry = false;
};

struct Found {
  Mark mark;
  std::vector<Write> writes;
  std::vector<command::Outcome> results;  // by Write::position
  // No replay crosses the entry, and the query was true at the next base.
  std::optional<pb::HistoryEvent> barrier;
  std::string error;  // the query did not become true, but began to fail with this
};

// Errc::BadRequest: the query is true at `from`, or invalid there.
Result<std::optional<Found>> find(const ReplayContext& context, const Timeline& timeline, const Search& search);

}  // namespace rq::history
