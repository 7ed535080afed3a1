#include "transaction/wal_limit.h"

#include <algorithm>
#include <utility>

namespace rq::transaction {
namespace {

constexpr std::chrono::milliseconds kWhileHolding{2}, kWhileLarge{20}, kWhileSmall{250};  // between two looks
// A small limit needs shorter intervals, or the WAL would pass it many times over between two looks.
constexpr std::uint64_t kFastestBytesPerMillisecond = 1U << 20;
// The apply thread may be busy with a long write.
constexpr std::chrono::seconds kCheckpointWait{1};

}  // namespace

WalLimit::WalLimit(std::uint64_t bytes, std::chrono::nanoseconds patience, Checkpoint checkpoint)
    : bytes_(bytes), patience_(patience), checkpoint_(std::move(checkpoint)) {}

void WalLimit::admit(Reader reader, std::function<void()> work) {
  {
    const std::lock_guard lock(mutex_);
    if (!admits(reader)) return waiting_.push_back(std::move(work));
  }
  work();
}

std::shared_ptr<void> WalLimit::track(SteadyTime now) {
  auto since = std::make_shared<SteadyTime>(now);
  const std::lock_guard lock(mutex_);
  tracked_.push_back(since);
  return since;
}

SteadyTime WalLimit::oldest_tracked() {
  const std::lock_guard lock(mutex_);
  std::erase_if(tracked_, [](const auto& since) { return since.expired(); });
  for (const auto& tracked : tracked_)
    if (const auto since = tracked.lock()) return *since;
  return SteadyTime::max();
}

WalLimit::Stage WalLimit::next_stage(const Facts& facts, SteadyTime oldest) const {
  const Stage stage = stage_;
  if (facts.wal_bytes <= std::max(bytes_, retry_bytes_)) return Stage::Nobody;
  if (stage != Stage::Nobody && facts.now >= give_up_at_) return Stage::Nobody;
  const bool anybody = oldest != SteadyTime::max();
  const bool long_reader = anybody && facts.now - oldest >= patience_;
  switch (stage) {
    case Stage::Nobody:  // without readers the executor restarts the WAL by itself
      return anybody && !long_reader ? Stage::Transactions : stage;
    case Stage::Transactions:
      return facts.transactions_read ? stage : Stage::All;
    case Stage::All:
      if (long_reader) return Stage::Nobody;
      return anybody ? stage : Stage::Checkpoint;
    case Stage::Checkpoint:
      return *checkpointed_ ? Stage::Nobody : stage;
  }
  return stage;
}

WalLimit::Verdict WalLimit::look(const Facts& facts) {
  if (facts.wal_bytes < std::exchange(seen_bytes_, facts.wal_bytes)) {  // it was restarted
    retry_bytes_ = 0;
    too_large_since_ = SteadyTime::max();
  }
  if (facts.wal_bytes > std::max(bytes_, retry_bytes_)) too_large_since_ = std::min(too_large_since_, facts.now);

  const SteadyTime oldest = std::min(facts.oldest_read, oldest_tracked());
  const Stage stage = next_stage(facts, oldest);
  if (stage != stage_) {
    enter(stage);
    if (stage == Stage::Transactions) {
      give_up_at_ = facts.now + patience_ * 7 / 5;  // with time for those that are rolled back to end
    } else if (stage == Stage::Checkpoint) {
      give_up_at_ = facts.now + kCheckpointWait;
      checkpointed_ = std::make_shared<std::atomic<bool>>(false);
      checkpoint_([done = checkpointed_] { *done = true; });
    } else if (stage == Stage::Nobody && facts.wal_bytes > bytes_) {
      // The size changes only with the next write, and a reader that we do not know of may prevent the restart.
      retry_bytes_ = facts.wal_bytes + bytes_ / 8;
      too_large_since_ = SteadyTime::max();
    }
  }
  // The long reader may be such a transaction. If it is not, they must not have to catch up for every statement.
  const bool is_blocked = stage == Stage::Nobody && too_large_since_ <= facts.now && facts.now >= next_release_;
  if (is_blocked) next_release_ = facts.now + patience_ / 5;
  const auto idle_gap = facts.wal_bytes > bytes_ / 4 && oldest != SteadyTime::max() ? kWhileLarge : kWhileSmall;
  const std::chrono::milliseconds time_to_fill(bytes_ / kFastestBytesPerMillisecond);
  return {.look_again = stage == Stage::Nobody ? std::clamp(time_to_fill, kWhileHolding, idle_gap) : kWhileHolding,
          .roll_back_long_transactions = too_large_since_ <= facts.now - patience_,
          .release_snapshots = is_blocked || stage == Stage::All};
}

void WalLimit::enter(Stage stage) {
  std::vector<std::function<void()>> admitted;
  {
    const std::lock_guard lock(mutex_);
    stage_ = stopped_ ? Stage::Nobody : stage;
    if (stage_ == Stage::Nobody) admitted.swap(waiting_);
  }
  for (const auto& work : admitted) work();
}

void WalLimit::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  enter(Stage::Nobody);
}

}  // namespace rq::transaction
