// SecretRollout: gives a secret (replica::ClusterSecret) to a cluster that has none, because an older version created
// it or because several nodes bootstrapped it together.
//
// A member that runs an older version would be locked out by the secret. The leader therefore proposes one only after
// every member, including read replicas, has confirmed support in the same round, and only if the membership has not
// changed since that round began. A member that is down delays the rollout, and nothing else.
//
// Threads: look() on the cluster thread; it does not block. Responses arrive on the transport's thread.
// Crash: no state of its own is stored; the next leader starts over.
#pragma once

#include <atomic>
#include <string>

#include "base/clock.h"
#include "cluster/view.h"
#include "replica/replica.h"
#include "transport/transport.h"

namespace rq::cluster {

class SecretRollout {
 public:
  SecretRollout(const View& view, replica::Replica& replica, transport::Transport& transport, const Clock& clock)
      : view_(view), replica_(replica), transport_(transport), clock_(clock) {}
  void look();

 private:
  struct Round;
  void finish(const Round& round);

  const View& view_;
  replica::Replica& replica_;
  transport::Transport& transport_;
  const Clock& clock_;
  std::atomic<bool> busy_{false};  // a round or a proposal is in progress; its owner may use the members below
  SteadyTime next_round_;
  SteadyTime next_warning_ = clock_.now() + std::chrono::seconds(10);
};

}  // namespace rq::cluster
