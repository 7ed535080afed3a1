// Restores the states immediately before and after one write. Threads and errors: as for Replay.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "history/replay.h"
#include "history/requests.h"

namespace rq::history {

struct WriteStates {
  Mark mark;
  std::vector<Write> writes;           // all of the entry
  std::string before, after, present;  // SQLite files in the context's directory
  ledger::Registers settings;          // at present
};

struct WriteSelection {
  const Timeline& timeline;
  Index index;
  std::size_t request = 0;           // among the entry's writes, from 1; 0: all of them
  const Timeline& present_timeline;  // read after `timeline`
  Index present_index;
};

// Errc::BadRequest: the entry has no such write.
Result<WriteStates> restore_around(const ReplayContext& context, const WriteSelection& selection);

}  // namespace rq::history
