// The leader's side of forwarding: runs the SQL requests of other nodes here. They are never passed on or retried; the
// Dispatcher of the sender decides that.
//
// Threads: requests arrive on the peer thread, and end on any. Crash behavior: that of the store.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/result_relay.h"
#include "store/store.h"

namespace rq::database {

struct ForwardedSql {  // all must outlive the calls of `door`
  const cluster::View& view;
  store::Store& store;
  cluster::PeerDoor& door;
  ResultRelay& results;
  const Clock& clock;
  const std::atomic<bool>& leaving;  // the node is shutting down
};
void serve_forwarded_sql(const ForwardedSql& node);

// TransactionCall::revoked. `authority` is null without users.
std::function<bool()> revocation_check(auth::Authority* authority, const std::string& username,
                                       const std::string& password, pb::Request::Kind kind);

}  // namespace rq::database
