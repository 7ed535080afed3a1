// UnappliedWrites: the committed proposals of this node that it has yet to apply, and whether anybody still waits for
// them (docs/design/0032-slow-networks.md#writes-whose-client-has-left).
//
// Threads: any. It keeps neither a waiter nor a payload alive, and calls waiters outside of its lock.
// Crash behavior: it stores nothing.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/clock.h"
#include "replica/outputs.h"

namespace rq::replica {

// How long a query waits for a committed entry, so that it usually sees what a follower's change stream has shown.
inline constexpr auto kQueryWaitsForCommit = std::chrono::milliseconds(50);

struct AbandonedWrite {
  Index index;
  std::size_t position = 0;                    // among the proposals of the entry
  std::shared_ptr<const std::string> payload;  // of the entry, for read_group()
};

class UnappliedWrites {
 public:
  struct Progress {
    Index applied;
    SteadyTime now;
    bool stalled = false;  // an entry cannot be applied, and all waiters were told so
  };
  void add(const ApplyItem& item, const Progress& progress);
  // In the order of the log. Empty until the oldest entry has waited for kQueryWaitsForCommit.
  [[nodiscard]] std::vector<AbandonedWrite> abandoned(const Progress& progress) const;

 private:
  struct Entry {
    Index index;
    SteadyTime committed;
    std::weak_ptr<const std::string> payload;
    std::vector<std::weak_ptr<raft::Waiter>> waiters;
  };
  mutable std::mutex mutex_;  // guards entries_
  std::deque<Entry> entries_;
};

}  // namespace rq::replica
