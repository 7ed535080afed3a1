#include "store/admission_queue.h"

#include <algorithm>
#include <string>

#include "base/assert.h"
#include "executor/supervised_run.h"

namespace rq::store {
namespace {

std::int64_t bytes_to_check(const replica::Proposal& proposal) {
  return std::ssize(proposal.bytes) >= AdmissionQueue::kLargeBytes ? std::ssize(proposal.bytes) : 0;
}

}  // namespace

std::int64_t log_space(std::int64_t room, std::int64_t reserve) { return std::max(room, (room + reserve) / 2); }

void refuse_for_disk_space(raft::Waiter* waiter) {
  const std::string why(executor::stopped_text(raft::Stop::Reason::Disk));
  if (waiter != nullptr) waiter->failed(without_effect(Errc::NoSpace, why));
}

bool AdmissionQueue::would_delay(const replica::Proposal& proposal) const {
  return state_ != State::Idle || bytes_to_check(proposal) != 0;
}

void AdmissionQueue::add(replica::Proposal&& proposal) {
  if (!would_delay(proposal)) return log_.propose(std::move(proposal));
  {
    const std::lock_guard lock(mutex_);
    waiting_.push_back(std::move(proposal));
    if (state_ != State::Idle) return;
    RQ_ASSERT(round_.empty());
    state_ = State::Releasing;
  }
  release(kUnlimited);
}

void AdmissionQueue::add_batch(std::vector<replica::Proposal>&& proposals) {
  if (std::ranges::none_of(proposals, std::bind_front(&AdmissionQueue::would_delay, this)))
    return log_.propose_batch(std::move(proposals));
  for (replica::Proposal& proposal : proposals) add(std::move(proposal));
}

void AdmissionQueue::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  measured(kUnlimited);
}

void AdmissionQueue::measured(std::int64_t space) {
  {
    const std::lock_guard lock(mutex_);
    if (state_ != State::Measuring) return;
    state_ = State::Releasing;
  }
  release(space);
}

// Ends this round, and those that follow until one needs a measurement.
void AdmissionQueue::release(std::int64_t space) {
  std::int64_t wanted = 0;
  while (wanted == 0) {
    RQ_ASSERT(state_ == State::Releasing);
    for (replica::Proposal& proposal : std::exchange(round_, {})) {
      const std::int64_t bytes = bytes_to_check(proposal);
      if (bytes != 0 && bytes > space) {
        refuse_for_disk_space(proposal.waiter.get());
      } else {
        space -= bytes;
        log_.propose(std::move(proposal));
      }
    }
    const std::lock_guard lock(mutex_);
    if (waiting_.empty()) {
      state_ = State::Idle;
      return;
    }
    round_.swap(waiting_);
    space = kUnlimited;
    if (!stopped_)
      for (const replica::Proposal& proposal : round_) wanted += bytes_to_check(proposal);
    if (wanted != 0) state_ = State::Measuring;
  }
  log_.measure(wanted, std::bind_front(&AdmissionQueue::measured, this));
}

}  // namespace rq::store
