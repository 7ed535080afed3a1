#include "cluster/member_operations.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/join_rules.h"
#include "cluster/peer_call.h"
#include "cluster/replies.h"

namespace rq::cluster {
namespace {

using transport::CallType;

constexpr int kRemoveRetries = 100;  // 10 ms apart while there is no leader
constexpr int kStepDownRetries = 1;
constexpr std::chrono::seconds kLiveFor{5};           // after its last message; well within the default join attempts
// An operator may be acting because the archive or the receiver is down.
constexpr std::chrono::seconds kBacklogBeforeTransfer{2}, kBacklogBeforeRemoval{5};

bool may_join(const auth::Caller& caller, const pb::JoinRequest& message) {
  if (!message.member().read_replica()) return caller.may("join");
  return caller.may("join-read-only") || caller.may("join-read-replica");
}

http::TextReply reply_of(const Result<>& result, std::string served_by, const std::string& unauthorized) {
  if (result) {
    http::TextReply reply = empty_reply(200);
    reply.served_by = std::move(served_by);
    return reply;
  }
  if (result.error().code == Errc::LeaderNotFound) return text_reply(503, "leader not found");
  if (result.error().code == Errc::Unauthorized) return text_reply(401, unauthorized);
  if (result.error().code == Errc::AlreadyExists) return text_reply(409, result.error().detail);
  return text_reply(500, result.error().text());
}

}  // namespace

MemberOperations::MemberOperations(const Membership& membership, replica::Replica& replica,
                                   transaction::Transactions& transactions, transport::Transport& transport,
                                   PeerDoor& door, const Clock& clock, Metrics& metrics, LeaderCall::TryLater try_later,
                                   BeforeRemoval before_removal, Backlog backlog,
                                   std::function<sql::Extensions()> extensions)
    : membership_(membership), replica_(replica), transactions_(transactions), transport_(transport), clock_(clock),
      metrics_(metrics), try_later_(std::move(try_later)), before_removal_(std::move(before_removal)),
      backlog_(std::move(backlog)), extensions_(std::move(extensions)) {
  for (const CallType type : {CallType::Join, CallType::Announce})
    door.add<pb::JoinRequest>({.type = type,
                               .counter = counted("num_join_req"),
                               .may = may_join,
                               .serve = [this](pb::JoinRequest& message, PeerDoor::Responder responder) {
                                 serve_join(message, std::move(responder));
                               }});
  door.add<pb::RemoveNodeRequest>(
      {.type = CallType::RemoveNode,
       .counter = counted("num_remove_node_req"),
       .may = needs("remove"),
       .serve = [this](pb::RemoveNodeRequest& message, const PeerDoor::Responder& responder) {
         remove_here(message.node_id(), [responder](const Result<>& result) { answer(responder, result); });
       }});
  door.add<pb::StepDownRequest>({.type = CallType::StepDown,
                                 .counter = counted("num_stepdown_req"),
                                 .may = needs("leader-ops"),
                                 .serve = [this](pb::StepDownRequest& message, const PeerDoor::Responder& responder) {
                                   step_down_here(message.node_id(), message.wait(),
                                                  [responder](const Result<>& result) { answer(responder, result); });
                                 }});
}

// ---- for clients of this node

void MemberOperations::remove(const std::string& node_id, const session::Routing& routing, http::ReplyFn reply) {
  pb::RemoveNodeRequest message;
  message.set_node_id(node_id);
  fill(*message.mutable_credentials(), routing.credentials);
  at_leader({.type = CallType::RemoveNode,
             .payload = message.SerializeAsString(),
             .here = [this, node_id](Done done) { remove_here(node_id, std::move(done)); },
             .timeout = routing.timeout,
             .retries = kRemoveRetries},
            routing, "remote_remove_node", "remote remove node not authorized", std::move(reply));
}

void MemberOperations::step_down(const std::string& node_id, bool wait, const session::Routing& routing,
                                 http::ReplyFn reply) {
  pb::StepDownRequest message;
  message.set_node_id(node_id);
  message.set_wait(wait);
  fill(*message.mutable_credentials(), routing.credentials);
  at_leader({.type = CallType::StepDown,
             .payload = message.SerializeAsString(),
             .here = [this, node_id, wait](Done done) { step_down_here(node_id, wait, std::move(done)); },
             .timeout = routing.timeout,
             .retries = kStepDownRetries},
            routing, "remote_stepdowns", "remote stepdown not authorized", std::move(reply));
}

void MemberOperations::at_leader(LeaderCall::Operation operation, const session::Routing& routing,
                                 std::string_view counter, std::string unauthorized, http::ReplyFn reply) {
  if (routing.redirect) {
    const std::optional<View::Leader> leader = membership_.leader();
    if (!leader) return reply(text_reply(500, "leader not found"));
    if (!leader->self) {
      http::TextReply redirect = empty_reply(301);
      redirect.redirect_to = leader->member.api_url();
      return reply(std::move(redirect));
    }
  }
  if (membership_.has_leader() && !membership_.leads()) metrics_.counter("proxy", counter).add();
  const auto done = [reply = std::move(reply), unauthorized = std::move(unauthorized)](const Result<>& result,
                                                                                       std::string served_by) {
    reply(reply_of(result, std::move(served_by), unauthorized));
  };
  std::make_shared<LeaderCall>(membership_, transport_, clock_, try_later_, std::move(operation), done)->run();
}

// ---- joining, at the leader

void MemberOperations::serve_join(const pb::JoinRequest& message, PeerDoor::Responder responder) {
  const Result<replica::Member> joiner = replica::decode_member(message.member().SerializeAsString());
  if (!joiner) return responder->reply(fail(joiner.error()));
  pb::JoinResponse response;
  const std::optional<View::Leader> leader = membership_.leader();
  if (!leader || !leader->self) {
    if (leader) response.set_leader_addr(leader->member.raft_addr);
    return responder->reply(response.SerializeAsString());
  }
  replica::MembershipRecord record = membership_.record();
  response.set_cluster_id(record.cluster_id);
  const sql::Extensions in_use = extensions_();
  Result<Admission> admission = judge_join(
      {.joiner = *joiner,
       .data_of = message.cluster_id(),
       .leader = membership_.self(),
       .cluster_id = record.cluster_id,
       .members = std::move(record.members),
       .heard_at = transport_.heard_at(joiner->raft_id),
       .other_extensions = in_use->id == 0 ? std::string()
                                           : sql::extension_difference(*in_use, extension_set(message.extensions())),
       .live = live_members(),
       .lacks_secret = record.secret && !message.supports_secret(),
       .lacks_databases = record.attachment.version != 0 && !message.supports_databases(),
       .lacks_access = record.access.version != 0 && !message.supports_access()});
  if (!admission) return responder->reply(fail(admission.error()));
  replica_.join(admission->member, clock_.now() + kMembershipTimeout,
                [this, admission = *admission, response, responder](const Result<>& result) mutable {
                  if (!result) return responder->reply(fail(result.error()));
                  joined(admission.member, admission.known, admission.replaces);
                  response.set_joined(true);
                  responder->reply(response.SerializeAsString());
                });
}

// A killed process loses its connections immediately. Those of a frozen process or a dead machine can linger.
std::vector<RaftId> MemberOperations::live_members() const {
  const replica::View view = replica_.view();
  std::vector<RaftId> live;
  for (const replica::Member& member : view.record.members.all()) {
    const auto contact = view.contacts.find(member.raft_id);
    const SteadyTime heard = contact == view.contacts.end() ? view.led_since : contact->second;
    if (clock_.now() - heard < kLiveFor && !transport_.heard_at(member.raft_id).empty()) live.push_back(member.raft_id);
  }
  return live;
}

void MemberOperations::joined(const replica::Member& member, bool known, bool replaces) {
  bool again = false;  // a node announces itself while it joins: the two asked for the same
  if (replaces) {
    const std::lock_guard lock(mutex_);
    again = last_replaced_ == member;
    last_replaced_ = member;
  }
  if (known || again) {
    metrics_.counter("store", "num_ignored_joins").add();
    return log::info("store", "node " + member.node_id + " at " + member.raft_addr +
                                  " already member of cluster, ignoring join request");
  }
  metrics_.counter("store", "num_joins").add();
  if (replaces) {
    metrics_.counter("store", "num_removed_before_joins").add();
    log::info("store", "removed node " + member.node_id + " prior to rejoin with changed ID or address");
  }
  log::info("store", joiner_text(member) + ", joined successfully as " + (member.read_replica ? "non-voter" : "voter"));
}

// ---- removal and hand-over, at the leader

void MemberOperations::remove_here(const std::string& node_id, Done done) {
  const auto change = [this, node_id, done](const std::shared_ptr<void>& pause) {
    replica_.remove(node_id, clock_.now() + kMembershipTimeout,
                    [pause, done](const Result<>& result) { done(result); });
  };
  const auto remove = [this, node_id, change, done = std::move(done)](const Result<>& prepared) {
    if (!prepared) return done(prepared);
    const bool transfers = node_id == membership_.self().node_id;
    after_backlog(Handover::Membership, clock_.now() + kBacklogBeforeRemoval,
                  [this, change, transfers] { transfers ? transactions_.drain(change) : change(nullptr); });
  };
  before_removal_ ? before_removal_(node_id, remove) : remove({});
}

void MemberOperations::after_backlog(Handover handover, SteadyTime deadline, std::function<void()> then) {
  // The commit index of view() can be 200 ms old.
  poll_backlog(handover, std::max(replica_.commit(), replica_.applied()), deadline, std::move(then));
}

void MemberOperations::hurry_backlog() const {
  if (backlog_ && membership_.leads()) backlog_(replica_.applied(), Handover::Membership);
}

void MemberOperations::poll_backlog(Handover handover, Index index, SteadyTime deadline, std::function<void()> then) {
  const std::string backlog = backlog_ && membership_.leads() ? backlog_(index, handover) : "";
  if (!backlog.empty() && clock_.now() < deadline)
    return try_later_([=, this] { poll_backlog(handover, index, deadline, then); });
  if (!backlog.empty())
    log::warn("store", "continuing although " + backlog + "; a node that joined recently cannot make up for that");
  then();
}

Result<RaftId> MemberOperations::successor(const std::string& node_id) const {
  if (node_id.empty()) return RaftId{};  // whoever is best
  const std::optional<replica::Member> member = membership_.find_node(node_id);
  if (!member) return fail(Errc::BadRequest, "stepdown: node not found in cluster");
  if (member->raft_id == membership_.self().raft_id)
    return fail(Errc::BadRequest, "stepdown: cannot step down to the current Leader");
  if (!membership_.conf().is_voter(member->raft_id)) return fail(Errc::BadRequest, "stepdown: node is not a voter");
  return member->raft_id;
}

void MemberOperations::step_down_here(const std::string& node_id, bool wait, Done done) {
  if (!membership_.leads()) return done(fail(membership_.has_leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  const Result<RaftId> to = successor(node_id);
  if (!to) return done(fail(to.error()));
  const auto hand_over = [this, to = *to](replica::ConfDone handed_over) {
    after_backlog(Handover::Leadership, clock_.now() + kBacklogBeforeTransfer,
                  [this, to, handed_over = std::move(handed_over)] {
                    transactions_.transfer_leadership(to, kMembershipTimeout, handed_over);
                  });
  };
  if (!wait) {
    hand_over([](const Result<>& result) {
      if (!result) log::warn("store", "leadership transfer failed: " + result.error().text());
    });
    return done({});
  }
  hand_over([done = std::move(done)](const Result<>& result) {
    if (result) return done({});
    done(fail(Errc::BadRequest, "stepdown: " + result.error().text()));
  });
}

}  // namespace rq::cluster
