// Replica::Supervision: the apply thread's side of Holds. It adds the waiting, and the work that must continue
// meanwhile. Private to replica.cc. Threads: the apply thread.
#pragma once

#include <algorithm>
#include <optional>
#include <span>

#include "replica/holds.h"
#include "replica/replica.h"

namespace rq::replica {

class Replica::Supervision final : public raft::Supervisor {
 public:
  explicit Supervision(Replica& replica) : replica_(replica), holds_(replica.holds()) {}

  // One attempt at the entry. nullopt: nothing went wrong, but it must be made again.
  std::optional<Result<>> apply(const raft::Entry& entry, std::span<std::shared_ptr<raft::Waiter>> waiters) {
    const Holds::Admission admission = holds_.admit(entry.index);
    index_ = entry.index;
    term_ = entry.term;
    waiters_ = waiters;
    fail_doubtful(term_, waiters_);
    again_ = must_wait_ = admission == Holds::Admission::Wait;
    std::optional<Result<>> result;
    if (admission == Holds::Admission::Apply) result = replica_.try_apply(entry, waiters);
    if (admission == Holds::Admission::Diverged) {
      const std::string why = "this node applied a write that the cluster stopped while it could not reach this node";
      replica_.machine_.diverged(why);
      result = fail(Errc::Corrupt, why);
    }
    if (must_wait_) wait();
    waiters_ = {};
    const bool canceled = result && !*result && result->error().code == Errc::Canceled;
    return again_ && canceled ? std::nullopt : result;
  }

  std::optional<raft::Stops> begin(raft::Run& run, raft::Run::Kind kind, Index index, Term term) override {
    std::optional<raft::Stops> stops = holds_.begin(run, kind, index, term);
    again_ = must_wait_ = !stops;
    return stops;
  }

  bool abandoned() override {
    if (++polls_ % kPollsPerLook == 0 && holds_.busy() && replica_.clock_.now() >= look_at_) {
      look_at_ = replica_.clock_.now() + kLookEvery;
      serve_snapshots();
    }
    return holds_.abandoned();
  }

  Verdict finish() override {
    const Verdict verdict = holds_.finish();
    fail_doubtful(term_, waiters_);
    if (verdict != Verdict::Wait) return verdict;
    if (!std::exchange(announced_, true)) replica_.raft_inbox_.post(Work([](Driver&) {}));  // a leader releases it now
    if (!replica_.stopping_.load()) return verdict;
    again_ = true;
    return Verdict::Abandon;
  }

  void wait() override {
    await_input();
    if (replica_.clock_.now() < look_at_) return;
    look_at_ = replica_.clock_.now() + kLookEvery;
    serve_snapshots();
    for (ApplyInput& input : replica_.behind_)
      if (auto* item = std::get_if<ApplyItem>(&input)) fail_doubtful(item->entry.term, item->waiters);
  }

  bool may_exceed_memory() override { return may_exceed(raft::Stop::Reason::Memory, kHoldWait); }

  // A follower can be short of space for many entries that the leader accepts. It waits once for all that it has.
  bool may_exceed_disk() override {
    const Index known{replica_.handed_over_.load(std::memory_order_acquire)};
    const bool waits = index_ > waited_through_;
    const bool may = may_exceed(raft::Stop::Reason::Disk, waits ? kDiskHoldWait : std::chrono::seconds(0));
    if (may && waits) waited_through_ = known;
    return may;
  }

  void end() override {
    again_ |= holds_.abandoned();
    announced_ = false;
    holds_.end();
  }

 private:
  static constexpr unsigned kPollsPerLook = 64;
  static constexpr auto kPause = std::chrono::milliseconds(20), kLookEvery = std::chrono::milliseconds(200);
  static constexpr auto kHoldWait = std::chrono::seconds(5), kDiskHoldWait = std::chrono::seconds(2);

  bool may_exceed(raft::Stop::Reason resource, std::chrono::seconds hold_wait) {
    const SteadyTime give_up = replica_.clock_.now() + hold_wait;
    // An entry may need a stop for each of its requests, and the leader usually decides within the first pause.
    for (std::chrono::milliseconds pause(1);; pause = std::min(2 * pause, kPause)) {
      again_ = replica_.stopping_.load();
      const Holds::Shortage shortage = holds_.short_of(resource);
      if (again_ || holds_.abandoned()) return false;
      if (shortage == Holds::Shortage::Continue) return true;
      if (shortage == Holds::Shortage::AwaitHold && replica_.clock_.now() >= give_up) return true;
      if (pause.count() == 1) replica_.raft_inbox_.post(Work([](Driver&) {}));
      await_input(pause);
    }
  }

  // A committed release arrives in the inbox, like any entry.
  void await_input(std::chrono::milliseconds pause = kPause) {
    std::vector<ApplyInput> taken;
    replica_.apply_inbox_.take(taken, replica_.clock_.now() + pause);
    std::ranges::move(taken, std::back_inserter(replica_.behind_));
  }

  void fail_doubtful(Term term, std::span<std::shared_ptr<raft::Waiter>> waiters) const {
    if (holds_.may_acknowledge(term)) return;
    for (auto& waiter : waiters)
      if (const auto told = std::exchange(waiter, nullptr)) told->failed({Errc::LeadershipLost, {}});
  }

  // The majority that must commit the release may include a member that needs a snapshot first.
  void serve_snapshots() {
    std::vector<ApplyInput> taken;
    replica_.apply_inbox_.try_take(taken);
    std::ranges::move(taken, std::back_inserter(replica_.behind_));
    std::erase_if(replica_.behind_, [](ApplyInput& input) {
      auto* work = std::get_if<ApplyWork>(&input);
      return work != nullptr && work->at_rest && (work->run(), true);
    });
  }

  Replica& replica_;
  Holds& holds_;
  Index index_, waited_through_;
  Term term_;  // of the entry, with its waiters
  std::span<std::shared_ptr<raft::Waiter>> waiters_;
  bool again_ = false, must_wait_ = false, announced_ = false;
  unsigned polls_ = 0;
  SteadyTime look_at_;
};

}  // namespace rq::replica
