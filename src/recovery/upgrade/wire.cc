#include "upgrade/wire.h"

namespace rq::upgrade {
namespace {

template <class Message>
void fill_members(Message& out, const std::vector<replica::Member>& members) {
  for (const replica::Member& member : members) out.add_members()->ParseFromString(replica::encode(member));
}

template <class Message>
Result<std::vector<replica::Member>> members_of(const Message& in) {
  std::vector<replica::Member> members;
  for (const pb::Member& one : in.members()) {
    RQ_TRY(members.emplace_back(), replica::decode_member(one.SerializeAsString()));
  }
  return members;
}

}  // namespace

void fill(pb::UpgradeClaim& out, const Claim& claim) {
  out.set_cluster_id(claim.cluster_id);
  out.set_term(claim.at.term.value);
  out.set_index(claim.at.index.value);
  fill_members(out, claim.members);
  out.set_named(claim.named);
  out.set_database_bytes(claim.database_bytes);
  out.set_ledger_bytes(claim.ledger_bytes);
}

Result<Claim> claim_of(const pb::UpgradeClaim& in) {
  RQ_TRY(std::vector<replica::Member> members, members_of(in));
  if (in.cluster_id() == 0 || members.empty())
    return fail(Errc::BadRequest, "malformed upgrade message: no cluster ID or no members");
  return Claim{.cluster_id = in.cluster_id(),
               .at = {Term{in.term()}, Index{in.index()}},
               .members = std::move(members),
               .named = in.named(),
               .database_bytes = in.database_bytes(),
               .ledger_bytes = in.ledger_bytes()};
}

void fill(pb::NodeState& out, const Answer& answer) {
  switch (answer.kind) {
    case Answer::Kind::Empty:
      out.set_kind(pb::NodeState::EMPTY);
      break;
    case Answer::Kind::Old:
      out.set_kind(pb::NodeState::OLD);
      break;
    case Answer::Kind::Member:
      out.set_kind(pb::NodeState::MEMBER);
      break;
  }
  out.set_node_id(answer.node_id);
  out.set_raft_addr(answer.raft_addr);
  out.set_process(answer.process);
  out.set_term(answer.at.term.value);
  out.set_index(answer.at.index.value);
  out.set_damaged(answer.damaged);
  out.set_named(answer.named);
  out.set_reserved_for(answer.reserved_for);
  if (answer.copy) fill(*out.mutable_copy(), *answer.copy);
  out.set_cluster_id(answer.cluster_id);
  out.set_works(answer.works);
  fill_members(out, answer.members);
}

Result<Answer> answer_of(const pb::NodeState& in) {
  RQ_TRY(std::vector<replica::Member> members, members_of(in));
  Answer answer{.kind = Answer::Kind::Empty,
                .node_id = in.node_id(),
                .raft_addr = in.raft_addr(),
                .process = in.process(),
                .at = {Term{in.term()}, Index{in.index()}},
                .damaged = in.damaged(),
                .named = in.named(),
                .reserved_for = in.reserved_for(),
                .copy = std::nullopt,
                .cluster_id = in.cluster_id(),
                .works = in.works(),
                .members = std::move(members)};
  switch (in.kind()) {
    case pb::NodeState::OLD:
      answer.kind = Answer::Kind::Old;
      break;
    case pb::NodeState::MEMBER:
      answer.kind = Answer::Kind::Member;
      break;
    default:
      break;
  }
  if (in.has_copy()) {
    RQ_TRY(answer.copy, claim_of(in.copy()));
  }
  return answer;
}

}  // namespace rq::upgrade
