// The cluster goes over from one set of SQLite extensions to another (docs/design/0013).
//
// All members apply entries with the same set. Who is started with another goes on with the cluster's, which it still
// has; the leader, when it is one of them, asks the others, and once every member was started with the new set it
// proposes that entries behind this one are applied with it. A member that doesn't have the cluster's set applies
// nothing; it asks the leader for the names, to tell the operator which file it is. Each database switches in its own
// log, the named ones after `main` (store::Store::wanted_extensions()).
//
// Threads: look() on the cluster thread, all else from any.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "cluster/peer_call.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "sql/extensions.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class ExtensionChange {
 public:
  ExtensionChange(const cluster::View& view, store::Store& store, transport::Transport& transport,
                  cluster::PeerDoor& door, Clock& clock);
  void look();
  // False: what this node was started with is not in use yet, and nobody else is waited for.
  bool settled() const;

 private:
  struct Round {  // one question to all members
    std::uint64_t number = 0;
    std::size_t asked = 0;
    std::map<std::string, std::string> waits_for;  // node id -> why
  };
  void ask_members();
  void ask_leader();
  void heard(std::uint64_t round, const std::string& node_id, const Result<std::string>& answer);
  void conclude(const Round& round);
  void go_over();
  void tell(std::string text);

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  Clock& clock_;
  SteadyTime again_;  // cluster thread
  std::mutex mutex_;  // guards the two below
  Round round_;
  std::string told_;  // last
};

}  // namespace rq::database
