// Dispatcher: takes the SQL requests of this node's clients to where they can run. The routing::Route of each request
// decides; this class only does what its state says, and reports what happened.
//
// Threads: run() from any; a request continues on those of the store, the transport and `try_later`, one at a time.
// Lifetime: that of the node's store. Crash behavior: it stores nothing.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/log_scope.h"
#include "base/metrics.h"
#include "database/follower_reads.h"
#include "database/lost_responses.h"
#include "database/result_relay.h"
#include "routing/route.h"
#include "session/backend.h"

namespace rq::database {

class Dispatcher {
 public:
  using Call = std::shared_ptr<session::SqlCall>;
  struct Context {
    const cluster::View& view;
    store::Store& store;
    transport::Transport& transport;
    cluster::PeerDoor& door;
    ResultRelay& results;
    const Clock& clock;
    Metrics& metrics;
    cluster::LeaderCall::TryLater try_later;  // drops its work when the node closes
    FollowerReads::OnNetThread on_net_thread;
    std::function<routing::Cluster()> cluster;
  };
  explicit Dispatcher(Context context);

  void run(const Call& call);                             // as session::Backend::sql()
  static void refuse(session::SqlCall& call, Error why);  // without a further attempt
  void stop_follower_reads() { follower_reads_.stop_accepting(); }

 private:
  class LocalJob;
  class LocalStep;
  class Waiting;
  using Watch = std::shared_ptr<LostResponses::Watch>;  // of a forwarded write; may be null

  Result<> identify(session::SqlCall& call);
  Result<> identify_transaction(session::SqlCall& call);

  // The events.
  void start(const Call& call);
  void responded(const Call& call, session::SqlReply&& reply);
  void failed(const Call& call, const Error& error, const Watch& watch = nullptr);

  // The states.
  void advance(const Call& call);
  void run_here(const Call& call);
  void forward(const Call& call);
  template <class Response, class Message>
  void send(const Call& call, const std::string& leader, transport::CallType type, Message& message, Watch watch);
  template <class Response>
  void received(const Call& call, const std::string& leader, const Watch& watch, const std::string& bytes);
  void fetched(const Call& call, const Watch& watch, session::SqlReply&& reply, Result<Rope>&& results);
  void resolve(const Call& call, const Watch& watch, std::function<void()> otherwise);
  void roll_back_at_leader(const session::SqlCall& call);

  const Context context_;
  const log::Scope log_scope_ = log::Scope::current();
  LostResponses lost_responses_;
  FollowerReads follower_reads_;
  SystemRng rng_;
};

}  // namespace rq::database
