// StoreLog: the Log of a running node. Threads: any; calls block until `stopping` is set.
#pragma once

#include <atomic>

#include "base/await.h"
#include "history/writer.h"
#include "store/store.h"

namespace rq::history {

class StoreLog final : public Log {
 public:
  StoreLog(store::Store& store, const std::atomic<bool>& stopping) : store_(store), stopping_(stopping) {}

  bool leads() const { return store_.may_serve_weak() && store_.ready(); }

  // As for a weak read: while it is not the leader, a node may apply a write that the cluster later stops.
  Result<Position> position() override {
    const Term term = store_.leader_term();
    if (!term || !leads()) return fail(Errc::NotLeader);
    const Index applied = store_.applied();
    RQ_TRY(const Index committed, await<Index>(stopping_, [this](const auto& done) {
             store_.fresh_raft_view([done](const replica::View& view) { done(view.commit); });
           }));
    if (store_.leader_term() != term) return fail(Errc::NotLeader);
    return Position{applied, committed};
  }
  Index first() override { return store_.raft_status().log_first; }
  Result<std::vector<raft::Entry>> read(Index first, Index last, std::size_t bytes_max) override {
    return store_.read_log(first, last, bytes_max);
  }
  std::uint64_t chain(Index index) override { return store_.integrity().chains().at(index).value_or(0); }
  Result<Index> append_marker() override {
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
};

}  // namespace rq::history
