// MemberOperations: who joins, who is removed, who leads. The leader decides; a client may ask any node.
//
// Threads: functions from any; completions on those of the replica, the transport or `try_later`. Operations that other
// nodes ask for come by way of PeerDoor.
#pragma once

#include <functional>
#include <mutex>
#include <string>

#include "cluster/handover.h"
#include "cluster/leader_call.h"
#include "cluster/membership.h"
#include "cluster/peer_door.h"
#include "http/backend.h"
#include "replica/replica.h"
#include "sql/extensions.h"
#include "transaction/transactions.h"

namespace rq::cluster {

class MemberOperations {
 public:
  // Called on the leader before it removes a member. Its callback's error ends the removal.
  using BeforeRemoval = std::function<void(const std::string& node_id, std::function<void(Result<>)>)>;

  MemberOperations(const Membership& membership, replica::Replica& replica, transaction::Transactions& transactions,
                   transport::Transport& transport, PeerDoor& door, const Clock& clock, Metrics& metrics,
                   LeaderCall::TryLater try_later, BeforeRemoval before_removal, Backlog backlog,
                   std::function<sql::Extensions()> extensions);

  // As http::Backend says.
  void remove(const std::string& node_id, const session::Routing& routing, http::ReplyFn reply);
  void step_down(const std::string& node_id, bool wait, const session::Routing& routing, http::ReplyFn reply);
  void hurry_backlog() const;  // on the leader: starts what after_backlog() would wait for
  // Calls `then` when the backlog has reached what is committed now, this node does not lead, or the deadline passes.
  void after_backlog(Handover handover, SteadyTime deadline, std::function<void()> then);

 private:
  using Done = std::function<void(Result<>)>;
  void at_leader(LeaderCall::Operation operation, const session::Routing& routing, std::string_view counter,
                 std::string unauthorized, http::ReplyFn reply);
  void serve_join(const pb::JoinRequest& message, PeerDoor::Responder responder);
  std::vector<RaftId> live_members() const;
  void joined(const replica::Member& member, bool known, bool replaces);
  void remove_here(const std::string& node_id, Done done);
  void step_down_here(const std::string& node_id, bool wait, Done done);
  void poll_backlog(Handover handover, Index index, SteadyTime deadline, std::function<void()> then);
  Result<RaftId> successor(const std::string& node_id) const;

  const Membership& membership_;
  replica::Replica& replica_;
  transaction::Transactions& transactions_;
  transport::Transport& transport_;
  const Clock& clock_;
  Metrics& metrics_;
  const LeaderCall::TryLater try_later_;
  const BeforeRemoval before_removal_;  // may be null
  const Backlog backlog_;               // may be null
  const std::function<sql::Extensions()> extensions_;  // those that the database uses
  std::mutex mutex_;               // guards last_replaced_
  replica::Member last_replaced_;  // the newest member that came back with another id or address
};

}  // namespace rq::cluster
