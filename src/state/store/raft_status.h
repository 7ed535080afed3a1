// RaftStatus: the progress of this node's Raft member, for status pages and metrics. A value; any thread.
//
// The fields are read one after another, so they are not a snapshot of one moment, but applied <= commit always holds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "base/result.h"
#include "replica/running_entry.h"

namespace rq::store {

struct RaftStatus {
  Index applied;  // includes every write that this node has acknowledged as the leader
  Index commit;
  Term applied_term;  // 0 until this process has applied an entry
  Index log_first;
  std::uint64_t log_bytes = 0;
  std::size_t apply_pending = 0;  // committed entries that wait for the apply thread
  std::optional<replica::RunningEntry> running;
  std::optional<Error> apply_error;          // what has stopped apply
  std::optional<SteadyTime> leader_contact;  // on a follower

  [[nodiscard]] std::uint64_t lag() const { return commit.value - applied.value; }
};

}  // namespace rq::store
