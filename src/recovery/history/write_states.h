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
};

struct WriteSelection {
  const Timeline& timeline;
  Index first, last;
  const Timeline& present_timeline;  // read after `timeline`
  Index present_index;
  // Called once for each write of these entries, in order, with all the writes of its entry.
  std::function<bool(const Mark&, const std::vector<Write>&, std::size_t which)> selects;
  // If there are several runs, it is called for each, in order, with the files of the states around it.
  std::function<Result<>(const std::string& before, const std::string& after)> add_run;
};

// Errc::BadRequest: one of the entries is a load.
Result<WriteStates> restore_around(const ReplayContext& context, const WriteSelection& selection);

}  // namespace rq::history
