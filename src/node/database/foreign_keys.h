// The flag -fk on a node whose cluster doesn't enforce foreign keys: after its start the node has the setting made, by
// the leader and through the log, once. Whoever switches it off later has the last word until the next start with -fk.
//
// Threads: look() on the cluster thread, all else from any. Nobody is asked again whose answer is under way.
#pragma once

#include <atomic>

#include "base/clock.h"
#include "base/result.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class ForeignKeys {
 public:
  // `wanted`: the flag -fk.
  ForeignKeys(bool wanted, const cluster::View& view, store::Store& store, transport::Transport& transport,
              cluster::PeerDoor& door, Clock& clock);
  void look();
  // False: writes may still go unchecked that -fk is to check. True also when the cluster can't be asked for it.
  bool settled() const;

 private:
  enum class State { None, Wanted, Asking };
  void answered(const Result<>& result);

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  Clock& clock_;
  std::atomic<State> state_;
  std::atomic<bool> refused_{false};  // somebody answered that he doesn't
  SteadyTime again_;                  // cluster thread
};

}  // namespace rq::database
