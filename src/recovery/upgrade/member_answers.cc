#include "upgrade/member_answers.h"

#include "upgrade/wire.h"

namespace rq::upgrade {
namespace {

Answer state_of(const database::Node& node, std::uint64_t cluster_id, std::uint64_t process) {
  const cluster::View& view = node.view();
  const std::uint64_t in_log = view.cluster_id();
  Answer answer{.kind = Answer::Kind::Member,
                .node_id = view.self().node_id,
                .raft_addr = view.self().raft_addr,
                .process = process,
                .at = {},
                .named = {},
                .copy = std::nullopt,
                .cluster_id = in_log != 0 ? in_log : cluster_id,
                .works = false,
                .members = view.members()};
  if (answer.cluster_id == 0) answer.kind = Answer::Kind::Empty;
  const store::Store* const store = node.store_if_open();
  if (store == nullptr) return answer;
  const replica::View log = store->raft_view();
  const Index applied = store->applied();
  // The replica knows the term of what it has applied itself; behind an import that is nothing yet.
  answer.at = {log.last_index == applied ? log.last_term : store->applied_term(), applied};
  answer.works = view.has_leader() && store->applied_term() && store->applied_term() == log.term;
  return answer;
}

}  // namespace

void answer_as_member(database::Node& node, std::uint64_t cluster_id, Rng& rng) {
  const std::uint64_t process = rng.next() | 1;
  node.door().add<pb::FormRequest>(
      {.type = transport::CallType::Form,
       .counter = nullptr,
       .may = cluster::needs("join"),
       .serve = [&node, cluster_id, process](pb::FormRequest&, const cluster::PeerDoor::Responder& responder) {
         pb::NodeState out;
         fill(out, state_of(node, cluster_id, process));
         responder->reply(out.SerializeAsString());
       }});
}

}  // namespace rq::upgrade
