// Joiner: brings this node into a cluster that exists (-join), through any of its members: each knows who leads, and
// the leader decides (join_rules.h).
//
// Threads: any. Late answers need the transport alone, not the Joiner.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/view.h"
#include "session/backend.h"
#include "transport/transport.h"

namespace rq::cluster {

struct JoinOptions {
  std::vector<std::string> addresses;
  int attempts = 5;
  std::chrono::nanoseconds interval = std::chrono::seconds(3);
};

class Joiner {
 public:
  // `credentials`: of -join-as.
  Joiner(View& view, transport::Transport& transport, const Clock& clock, session::Credentials credentials)
      : view_(view), transport_(transport), clock_(clock), credentials_(std::move(credentials)) {}

  // These block until the node is a member and has heard of its leader, the time is over, or the node is to stop
  // (Errc::Canceled).
  // join(): errors are the text that follows "clustering failure: ".
  Result<> join(const JoinOptions& options);
  Result<> join_through(const std::string& addr, std::chrono::nanoseconds timeout);

  // `done` gets the cluster's id when the leader has this node as a member; on the transport's thread. Errors:
  // Errc::BadRequest "no leader", "max redirects exceeded", or why the leader refused; others as Transport::call().
  // `timeout` is for each question.
  void ask(const std::string& addr, std::chrono::nanoseconds timeout, std::function<void(Result<std::uint64_t>)> done);

  bool in_cluster() const { return view_.has_leader() && view_.conf().contains(view_.self().raft_id); }

 private:
  View& view_;
  transport::Transport& transport_;
  const Clock& clock_;
  const session::Credentials credentials_;
};

// Errc::BadRequest: one of them serves HTTP, and is no Raft address.
Result<> probe_addresses(const std::vector<std::string>& addresses, const View& view);

}  // namespace rq::cluster
