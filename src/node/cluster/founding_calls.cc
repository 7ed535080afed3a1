#include "cluster/founding_calls.h"

#include "cluster/peer_call.h"

namespace rq::cluster {
namespace {

using transport::CallType;

constexpr std::size_t kClaimBytesMax = 64 * 1024;  // about a thousand members; founding.json holds any such claim

void put(pb::Standing& out, const Standing& in) {
  fill(*out.mutable_node(), in.node);
  out.set_state(static_cast<pb::Standing::State>(in.state));
  out.set_cluster_id(in.cluster_id);
  out.set_has_leader(in.has_leader);
}

Result<Standing> from(const pb::Standing& in) {
  RQ_TRY(replica::Member node, replica::decode_member(in.node().SerializeAsString()));
  if (!node.raft_id || node.node_id.empty() || node.raft_addr.empty())
    return fail(Errc::BadRequest, "a node has no ID or address");
  // Of a later version: it isn't known whether such a node could found a cluster.
  if (!pb::Standing::State_IsValid(in.state()) || in.state() == pb::Standing::UNKNOWN)
    return fail(Errc::Unsupported, "unknown state " + std::to_string(in.state()));
  return Standing{.node = std::move(node),
                  .state = static_cast<Standing::State>(in.state()),
                  .cluster_id = in.cluster_id(),
                  .has_leader = in.has_leader()};
}

void put(pb::FoundingClaim& out, const Founding& in) {
  out.set_cluster_id(in.cluster_id);
  out.set_founder(in.founder.value);
  for (const Founding::Member& member : in.members) {
    pb::Member& to = *out.add_members();
    to.set_raft_id(member.raft_id.value);
    to.set_node_id(member.node_id);
    to.set_raft_addr(member.raft_addr);
  }
}

Result<Founding> from(const pb::FoundingClaim& in) {
  if (in.ByteSizeLong() > kClaimBytesMax) return fail(Errc::TooLarge, "too many members");
  Founding out{.cluster_id = in.cluster_id(), .founder = RaftId{in.founder()}};
  for (const pb::Member& member : in.members())
    out.members.push_back({RaftId{member.raft_id()}, member.node_id(), member.raft_addr()});
  if (const std::string fault = fault_of(out); !fault.empty())
    return fail(Errc::BadRequest, "invalid bootstrap request: " + fault);
  return out;
}

Result<FoundingQuestion> from(const pb::FoundingRequest& in) {
  FoundingQuestion out;
  RQ_TRY(out.from, from(in.from()));
  out.promised = in.promised();
  if (in.has_claim()) {
    RQ_TRY(out.claim, from(in.claim()));
  }
  return out;
}

std::string encode(const FoundingAnswer& answer) {
  pb::FoundingResponse message;
  put(*message.mutable_from(), answer.from);
  message.set_given_up(answer.given_up);
  message.set_verdict(static_cast<pb::FoundingResponse::Verdict>(answer.verdict));
  message.set_why(answer.why);
  return message.SerializeAsString();
}

// A read replica needs less: it only asks whom it could join.
bool may_ask(const auth::Caller& caller, const pb::FoundingRequest& message) {
  if (caller.may("join")) return true;
  return message.from().node().read_replica() && !message.has_claim() &&
         (caller.may("join-read-only") || caller.may("join-read-replica"));
}

}  // namespace

std::string encode(const FoundingQuestion& question, const session::Credentials& credentials) {
  pb::FoundingRequest message;
  fill(*message.mutable_credentials(), credentials);
  put(*message.mutable_from(), question.from);
  message.set_promised(question.promised);
  if (question.claim) put(*message.mutable_claim(), *question.claim);
  return message.SerializeAsString();
}

Result<FoundingAnswer> decode_founding_answer(std::string_view bytes) {
  pb::FoundingResponse message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return fail(Errc::BadRequest, "malformed RPC response");
  FoundingAnswer answer{.given_up = message.given_up(), .why = message.why()};
  RQ_TRY(answer.from, from(message.from()));
  if (pb::FoundingResponse::Verdict_IsValid(message.verdict()))
    answer.verdict = static_cast<FoundingAnswer::Verdict>(message.verdict());
  return answer;
}

FoundingCalls::FoundingCalls(PeerDoor& door, const View& view) : view_(view) {
  door.add<pb::FoundingRequest>({.type = CallType::Founding,
                                 .counter = counted("num_notify_req"),
                                 .may = may_ask,
                                 .serve = [this](pb::FoundingRequest& message, const PeerDoor::Responder& responder) {
                                   serve(message, responder);
                                 }});
  // Older nodes ask this way whether we found a cluster with them. Never: they keep their promises in memory alone.
  door.add<pb::NotifyRequest>({.type = CallType::Notify,
                               .counter = counted("num_notify_req"),
                               .may = needs("join"),
                               .serve = [](pb::NotifyRequest&, const PeerDoor::Responder& responder) {
                                 responder->reply(pb::NotifyResponse().SerializeAsString());
                               }});
}

void FoundingCalls::set_handler(Handler handler) {
  const std::lock_guard lock(mutex_);
  handler_ = std::move(handler);
}

void FoundingCalls::serve(const pb::FoundingRequest& message, const PeerDoor::Responder& responder) {
  Result<FoundingQuestion> question = from(message);
  if (!question) return responder->reply(fail(question.error()));
  const Reply reply = [responder](const FoundingAnswer& answer) { responder->reply(encode(answer)); };
  const std::lock_guard lock(mutex_);
  if (handler_) return handler_(*std::move(question), reply);
  const std::uint64_t cluster_id = view_.cluster_id();
  if (cluster_id == 0 && !only_joins_) return responder->reply(fail(Errc::NotOpen));  // its start isn't so far yet
  reply(answer_of_bystander({.node = view_.self(),
                             .state = cluster_id == 0 ? Standing::State::Joins : Standing::State::Member,
                             .cluster_id = cluster_id,
                             .has_leader = view_.has_leader()},
                            *question));
}

}  // namespace rq::cluster
