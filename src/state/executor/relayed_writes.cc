#include "executor/relayed_writes.h"

#include <algorithm>
#include <string>
#include <utility>

namespace rq::executor {
namespace {

constexpr const char* kTooOld = "the relayed request is too old to rule out a duplicate, and was not executed";

std::size_t bytes_of(const command::Outcome& outcome) {
  return sizeof outcome + outcome.results.size() + outcome.error.size() +
         (outcome.tallies.size() * sizeof(command::Tally)) +
         (outcome.statements.size() * sizeof(command::StatementResult));
}

}  // namespace

Result<std::optional<command::Outcome>> RelayedWrites::claim(std::uint64_t id, Index since, Term term) {
  const std::lock_guard lock(mutex_);
  if (term < term_) return fail_without_effect(Errc::NotLeader);
  if (std::exchange(term_, term) != term) claimed_.clear();
  if (const auto found = writes_.find(id); found != writes_.end()) {
    if (found->second.outcome) return *found->second.outcome;
    return fail({Errc::Internal,
                 "done at index " + std::to_string(found->second.index.value) + "; the response was lost",
                 WriteEffect::Committed});
  }
  if (since < complete_after_) return fail_without_effect(Errc::Busy, kTooOld);
  if (!claimed_.insert(id).second) return fail(Errc::NotReady);
  return std::nullopt;
}

void RelayedWrites::release(std::uint64_t id, Term term) {
  const std::lock_guard lock(mutex_);
  if (term == term_) claimed_.erase(id);
}

void RelayedWrites::applied(std::uint64_t id, Index index, const command::Outcome* outcome) {
  const bool keeps = outcome != nullptr && outcome->spilled.empty() && !outcome->vacuum_deferred &&
                     bytes_of(*outcome) <= limits_.outcome_bytes / 4;
  Write write{index, keeps ? std::make_unique<const command::Outcome>(*outcome) : nullptr};
  const std::lock_guard lock(mutex_);
  claimed_.erase(id);
  if (!writes_.try_emplace(id, std::move(write)).second) return;
  order_.push_back(id);
  if (keeps) outcome_bytes_ += bytes_of(*outcome);
  while (outcome_bytes_ > limits_.outcome_bytes) drop_oldest_outcome();
  if (order_.size() <= limits_.writes) return;
  if (without_outcome_ == 0) drop_oldest_outcome();
  complete_after_ = std::max(complete_after_, writes_.extract(order_.front()).mapped().index);
  order_.pop_front();
  --without_outcome_;
}

void RelayedWrites::drop_oldest_outcome() {
  if (const auto outcome = std::move(writes_.at(order_.at(without_outcome_++)).outcome))
    outcome_bytes_ -= bytes_of(*outcome);
}

// The state may have been replaced because it was wrong, and then so may the outcomes be.
void RelayedWrites::note_gap(Index until) {
  const std::lock_guard lock(mutex_);
  complete_after_ = std::max({complete_after_, until, order_.empty() ? Index{} : writes_.at(order_.back()).index});
  writes_.clear();
  order_.clear();
  without_outcome_ = outcome_bytes_ = 0;
}

}  // namespace rq::executor
