#include "replica/unapplied_writes.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace rq::replica {

void UnappliedWrites::add(const ApplyItem& item, const Progress& progress) {
  Entry entry{item.entry.index, progress.now, item.entry.payload, {item.waiters.begin(), item.waiters.end()}};
  const std::lock_guard lock(mutex_);
  while (!entries_.empty() && entries_.front().index <= progress.applied) entries_.pop_front();
  RQ_ASSERT(entries_.empty() || entries_.back().index < entry.index);
  entries_.push_back(std::move(entry));
}

std::vector<AbandonedWrite> UnappliedWrites::abandoned(const Progress& progress) const {
  std::vector<Entry> entries;
  {
    const std::lock_guard lock(mutex_);
    const auto oldest = std::ranges::upper_bound(entries_, progress.applied, {}, &Entry::index);
    if (oldest == entries_.end() || progress.now < oldest->committed + kQueryWaitsForCommit) return {};
    entries.assign(oldest, entries_.end());
  }
  std::vector<AbandonedWrite> writes;
  for (const Entry& entry : entries) {
    const std::shared_ptr<const std::string> payload = entry.payload.lock();
    if (!payload) continue;  // it was applied meanwhile
    for (std::size_t position = 0; position < entry.waiters.size(); ++position) {
      // The driver drops a waiter when it tells it that the outcome is unknown.
      const std::shared_ptr<raft::Waiter> waiter = entry.waiters[position].lock();
      if (progress.stalled || !waiter || waiter->abandoned()) writes.push_back({entry.index, position, payload});
    }
  }
  return writes;
}

}  // namespace rq::replica
