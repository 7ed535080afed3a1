// Restores the states immediately before and after a write or a range of writes. Threads and errors: as for Replay.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "history/replay.h"
#include "history/requests.h"

namespace rq::history {

struct WriteStates {
  std::size_t runs = 0;                // of consecutive selected writes; 0: none was selected, and there are no files
  std::string before, after, present;  // SQLite files in the context's directory
  ledger::Registers settings;          // at present
  bool has_gap = false;                // some entries between `after` and `present` were not replayed
};

struct RunBoundary {
  bool is_start;
  std::size_t runs;   // in all
  std::string state;  // a SQLite file, which may be Replay::database()
};

struct WriteSelection {
  const Timeline& timeline;
  Index first, last;
  const Timeline& present_timeline;  // read after `timeline`
  Index present_index;
  // Called once for each write of these entries, in order, with all the writes of its entry.
  std::function<bool(const Mark&, const std::vector<Write>&, std::size_t which)> selects;
  // Called when the replay has reached the start or the end of a run, and before it runs any later write.
  std::function<Result<>(const RunBoundary&)> reached;
  // If a boundary is within an entry, a fork provides the states. Its last one must have the rows of the proven one.
  std::function<Result<>(const std::string& forked, const std::string& proven)> check_same_rows;
};

// The context's observer sees the changes between the boundaries once, in order.
// Errc::BadRequest: one of the entries is a load.
Result<WriteStates> restore_around(const ReplayContext& context, const WriteSelection& selection);

}  // namespace rq::history
