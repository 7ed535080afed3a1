#include "executor/forwarded_writes.h"

#include <utility>

#include "base/assert.h"

namespace rq::executor {

ForwardedWrites::Watch::~Watch() {
  const std::lock_guard lock(all_->mutex_);
  all_->watches_.erase(tag_);
}

// A leader of a later term has read after an entry of its own, and that follows all entries of the write's term.
ForwardedWrites::Verdict ForwardedWrites::Watch::verdict(const Barrier& barrier) const {
  const std::lock_guard lock(all_->mutex_);
  if (failed_ || gaps_before_ != all_->gaps_) return Verdict::Unknown;
  if (!outcome_) return barrier.term > term_ ? Verdict::NeverApplied : Verdict::Pending;
  if (outcome_->vacuum_deferred) return Verdict::Unknown;  // its second part was left to the leader
  return outcome_->raft_index <= barrier.applied.value ? Verdict::Applied : Verdict::Pending;
}

command::Outcome ForwardedWrites::Watch::take_outcome() {
  const std::lock_guard lock(all_->mutex_);
  RQ_ASSERT(outcome_.has_value());
  return std::exchange(outcome_, std::nullopt).value_or(command::Outcome());
}

void ForwardedWrites::Watch::applied(command::Outcome&& outcome) {
  const std::lock_guard lock(all_->mutex_);
  outcome_ = std::move(outcome);
}

void ForwardedWrites::Watch::failed(const Error& /*error*/) {
  const std::lock_guard lock(all_->mutex_);
  failed_ = true;
}

std::shared_ptr<ForwardedWrites::Watch> ForwardedWrites::watch(Term term) {
  const std::lock_guard lock(mutex_);
  if (next_tag_ == 0) ++next_tag_;  // 0 means no tag
  auto watch = std::make_shared<Watch>(shared_from_this(), next_tag_++, term);
  watch->gaps_before_ = gaps_;
  watches_.emplace(watch->tag(), watch);
  return watch;
}

std::shared_ptr<ForwardedWrites::Watch> ForwardedWrites::find(std::uint64_t tag) {
  const std::lock_guard lock(mutex_);
  const auto found = watches_.find(tag);
  return found == watches_.end() ? nullptr : found->second.lock();
}

void ForwardedWrites::note_gap() {
  const std::lock_guard lock(mutex_);
  ++gaps_;
}

}  // namespace rq::executor
