// StoreLog: the Log of a running node. Threads: any; calls block until `stopping` is set.
#pragma once

#include <algorithm>
#include <atomic>
#include <mutex>

#include "base/await.h"
#include "history/writer.h"
#include "store/store.h"

namespace rq::history {

class StoreLog final : public Log {
 public:
  StoreLog(store::Store& store, const std::atomic<bool>& stopping) : store_(store), stopping_(stopping) {}

  bool leads() const { return store_.may_serve_weak() && store_.ready(); }

  // The last entry that no leader can stop any more, as far as this node knows from its own terms as the leader. It
  // covers every write that this process has acknowledged. As a follower, a node may apply a write that is later
  // stopped.
  Index final_index() {
    const Term term = store_.leader_term();
    const bool led = term && leads();
    const Index applied = store_.applied();
    const std::lock_guard lock(mutex_);
    if (led && store_.leader_term() == term) final_ = std::max(final_, applied);
    return final_ = std::max(final_, std::min(store_.acknowledged(), applied));
  }
  // The store applies no more entries, so a marker would never return.
  void refuse_markers() { refuses_markers_ = true; }

  Result<Position> position() override {
    const bool led = leads();
    const Index applied = final_index();
    if (!applied || store_.integrity().quarantined()) return fail(Errc::NotLeader);
    RQ_TRY(const Index committed, await<Index>(stopping_, [this](const auto& done) {
             store_.fresh_raft_view([done](const replica::View& view) { done(view.commit); });
           }));
    return Position{applied, committed, led && leads()};
  }
  Index first() override { return store_.raft_status().log_first; }
  Result<std::vector<raft::Entry>> read(Index first, Index last, std::size_t bytes_max) override {
    return store_.read_log(first, last, bytes_max);
  }
  std::uint64_t chain(Index index) override { return store_.integrity().chains().at(index).value_or(0); }
  Result<Index> append_marker() override {
    if (refuses_markers_ || !leads()) return fail(Errc::NotLeader);
    RQ_TRY(const Index index, await<Index>(stopping_, [this](const auto& done) { store_.propose_proof({}, done); }));
    return await<Index>(stopping_, [&](const auto& done) {  // the response precedes the update of applied()
      store_.wait_applied(index, SteadyTime::max(), [done, index](const Result<Index>& applied) {
        done(applied ? Result<Index>(index) : applied);
      });
    });
  }

 private:
  store::Store& store_;
  const std::atomic<bool>& stopping_;
  std::atomic<bool> refuses_markers_{false};
  std::mutex mutex_;  // guards final_
  Index final_;
};

}  // namespace rq::history
