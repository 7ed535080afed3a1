// Announcer: tells the leader who this node is when the member table says otherwise: another address after a restart,
// another node id. A restart does not change the role, so a changed -raft-non-voter only gets a warning.
//
// With a changed address nobody can reach this node, so it may not know the leader: then it asks the members in turn.
// Threads: look() on the cluster thread, now and then; it doesn't wait. Answers come on others.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "cluster/view.h"
#include "session/backend.h"
#include "replica/replica.h"
#include "transport/transport.h"

namespace rq::cluster {

class Announcer {
 public:
  // `credentials`: as whom this node calls where users must say who they are (-join-as); may be null.
  Announcer(const View& view, replica::Replica& replica, transport::Transport& transport, const Clock& clock,
            std::function<session::Credentials()> credentials)
      : view_(view), replica_(replica), transport_(transport), clock_(clock), credentials_(std::move(credentials)) {}
  void look();

 private:
  void tell(const std::string& addr, int redirects);
  void warn_of_role();

  const View& view_;
  replica::Replica& replica_;
  transport::Transport& transport_;
  const Clock& clock_;
  const std::function<session::Credentials()> credentials_;
  SteadyTime again_;      // cluster thread
  std::size_t turn_ = 0;  // cluster thread: which member is asked next while no leader is known
  std::atomic<bool> busy_{false}, refused_{false};
  std::atomic<bool> role_pending_{false};        // warn_of_role() waits for the leader, or has warned
  std::atomic<std::uint64_t> leader_commit_{0};  // for warn_of_role(); 0: not known yet
};

}  // namespace rq::cluster
