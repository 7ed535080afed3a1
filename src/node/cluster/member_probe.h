// MemberProbe: GET /nodes and GET /leader: asks the members how they are, all at the same time, and answers that
// question of theirs.
//
// Threads: functions from any; `reply` comes when the last member has answered, or its time is over.
#pragma once

#include <string>

#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "http/backend.h"
#include "replica/replica.h"
#include "transport/transport.h"

namespace rq::cluster {

class MemberProbe {
 public:
  // `version`: of this node's program.
  MemberProbe(const View& view, std::string version, const replica::Replica& replica, transport::Transport& transport,
              PeerDoor& door, const Clock& clock, Metrics& metrics);
  void nodes(const http::NodesQuery& query, http::ReplyFn reply);
  void leader(bool pretty, std::chrono::nanoseconds timeout, http::ReplyFn reply);

 private:
  class Round;
  struct Finding;
  std::vector<Finding> members(bool non_voters) const;
  std::string about_this_node() const;

  const View& view_;
  const std::string version_;
  const replica::Replica& replica_;
  transport::Transport& transport_;
  const Clock& clock_;
  Metrics& metrics_;
};

}  // namespace rq::cluster
