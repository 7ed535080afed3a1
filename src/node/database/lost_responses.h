// LostResponses: finds out what became of a forwarded write whose leader did not respond
// (docs/design/0027-failover.md). It asks the present leader for a barrier, and waits until this node has passed it.
//
// Threads: any. `done` runs on a thread of the transport, the replica or `try_later`, and must not block.
// Lifetime: that of the node's store.
#pragma once

#include <functional>
#include <memory>

#include "cluster/leader_call.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "executor/forwarded_writes.h"
#include "session/backend.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class LostResponses {
 public:
  using Watch = executor::ForwardedWrites::Watch;
  using Verdict = executor::ForwardedWrites::Verdict;

  LostResponses(const cluster::View& view, store::Store& store, transport::Transport& transport,
                cluster::PeerDoor& door, const Clock& clock, cluster::LeaderCall::TryLater try_later);

  // Null for a request that is retried by other means, and during an upgrade from an earlier feature version.
  std::shared_ptr<Watch> watch(const pb::Request& request);
  // Calls `done` exactly once, never with Verdict::Pending, within the timeout of the call.
  void resolve(std::shared_ptr<Watch> watch, std::shared_ptr<session::SqlCall> call, std::function<void(Verdict)> done);

 private:
  class Inquiry;
  using BarrierDone = std::function<void(const Result<executor::Barrier>&)>;

  void ask_leader(SteadyTime deadline, BarrierDone done);
  void barrier_here(SteadyTime deadline, BarrierDone done);

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  const cluster::LeaderCall::TryLater try_later_;
};

}  // namespace rq::database
