// TransactionRequests: requests of clients in transactions that stay open over several of them (session/backend.h has
// the contract). The transactions are with the leader (transaction/transactions.h): another node passes the requests
// on.
//
// The node that was asked first makes the ticket, so that it can ask what became of the transaction when an answer is
// lost on its way: the log itself decides that, once and for good (command/unit.h). Until it is known, and while there
// is no leader, the request is tried again, within its own timeout and kParkMax.
//
// Threads: run() from any; what follows on those of store, transport and `try_later`. Lifetime: the node's store's.
#pragma once

#include <functional>
#include <memory>

#include "base/clock.h"
#include "base/metrics.h"
#include "cluster/leader_call.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/result_relay.h"
#include "session/backend.h"
#include "store/store.h"
#include "transaction/transactions.h"
#include "transport/transport.h"

namespace rq::database {

class TransactionRequests {
 public:
  TransactionRequests(const cluster::View& view, store::Store& store, transport::Transport& transport,
                      cluster::PeerDoor& door, ResultRelay& relay, const Clock& clock, Metrics& metrics,
                      cluster::LeaderCall::TryLater try_later);
  // Runs work on the network thread of that number. May be null. Must outlive the request.
  using NetPoster = std::function<void(unsigned, std::function<void()>)>;
  void run(std::shared_ptr<session::SqlCall> call, const NetPoster& net_poster);
  // Fails a request that was not executed. If it ends its transaction, an earlier copy may have been.
  static void refuse(session::SqlCall& call, Error why);

 private:
  class Attempt;
  class Served;

  void serve(pb::TransactionRequest& message, cluster::PeerDoor::Responder responder);
  std::function<bool()> revocation_check(const std::string& username, const std::string& password,
                                         pb::Request::Kind kind) const;

  const cluster::View& view_;
  auth::Authority* const authority_;  // null without users
  store::Store& store_;
  transport::Transport& transport_;
  ResultRelay& relay_;
  const Clock& clock_;
  Metrics& metrics_;
  const cluster::LeaderCall::TryLater try_later_;
  SystemRng rng_;
};

}  // namespace rq::database
