// What the apply thread is running, for operators: Replica::running_entry() and Replica::cancel_running().
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "base/types.h"

namespace rq::replica {

// Times are sampled at each Raft tick, so a short entry shows zero.
struct RunningEntry {
  std::uint64_t id = 0;                 // of this run on this node, for cancel_running(); never 0
  Index index;                          // 0: the trial run of a request with db_timeout, which is not in the log
  std::string statement;                // the one that is running, on one line and without values; may be empty
  std::chrono::nanoseconds elapsed{0};  // since the entry first began on this node
  bool held = false;                    // it commits only after the leader has released it
  bool waiting = false;                 // no SQL is running: this node waits for the leader's decision
  std::optional<Error> cannot_cancel;   // the error that cancel_running() would return now
};

}  // namespace rq::replica
