// EntrySkip: an entry of the log that can't be applied or never ends, and that the operator wants skipped:
// `rqlited recover -skip` (docs/operate/troubleshooting.md). The node on which it was run asks the leader, which puts
// its decision into the log.
//
// Threads: look() on the cluster thread, until this node has passed the entry.
#pragma once

#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class EntrySkip {
 public:
  EntrySkip(const cluster::View& view, store::Store& store, transport::Transport& transport, cluster::PeerDoor& door,
            const Clock& clock);
  void look();

 private:
  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  Index index_;  // 0: nothing is to be skipped
  SteadyTime ask_again_;
};

}  // namespace rq::database
