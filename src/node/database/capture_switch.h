// CaptureSwitch: whether the cluster captures what changes (journal/journal.h). A member that has a use for changes
// tells the leader, once a minute, and more often until they are captured; the leader switches it for all by an entry
// of the log (capture_rules.h says when). Members of older versions say nothing; while there are any, it stays off.
//
// Threads: look() on the cluster thread; calls of other nodes come on the transport's.
#pragma once

#include <atomic>
#include <mutex>

#include "base/clock.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/capture_rules.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class CaptureSwitch {
 public:
  // `wanted`: this node has a use for them.
  CaptureSwitch(bool wanted, const cluster::View& view, store::Store& store, transport::Transport& transport,
                cluster::PeerDoor& door, const Clock& clock);
  void look();

 private:
  void tell_leader(const cluster::View::Leader& leader, bool captured);
  void propose(CaptureRules::Switch to);
  void note_obstacle(const Error& error);

  const bool wanted_;
  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  std::mutex mutex_;  // guards rules_
  CaptureRules rules_;
  std::atomic<bool> under_way_{false}, told_{false};
  SteadyTime tell_at_, propose_at_;  // cluster thread
  RaftId told_leader_;               // cluster thread
};

}  // namespace rq::database
