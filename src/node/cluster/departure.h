// Departure: how this node stops being a member: it leaves the cluster on a graceful stop
// (-raft-cluster-remove-shutdown), or takes no part in Raft any more when others removed it (-raft-remove-shutdown).
#pragma once

#include "cluster/membership.h"
#include "session/backend.h"
#include "replica/replica.h"
#include "transport/transport.h"

namespace rq::cluster {

class Departure {
 public:
  Departure(Membership& membership, replica::Replica& replica, transport::Transport& transport, const Clock& clock,
            bool shut_down_when_removed)
      : membership_(membership), replica_(replica), transport_(transport), clock_(clock),
        shut_down_when_removed_(shut_down_when_removed) {}

  // On the cluster thread, now and then.
  void look();
  // Has this node removed by the leader; a leader hands over first. Blocks its caller for 2.2 s, and for up to
  // `moves_max` more while the leader waits for this node's databases to move. Errors: those of the last try,
  // LeaderNotFound, BadRequest (the only voter).
  Result<> leave(const session::Credentials& credentials, std::chrono::nanoseconds moves_max);

 private:
  Result<> hand_over(SteadyTime deadline);

  Membership& membership_;
  replica::Replica& replica_;
  transport::Transport& transport_;
  const Clock& clock_;
  const bool shut_down_when_removed_;
  bool shut_down_ = false;  // cluster thread
};

}  // namespace rq::cluster
