#include "database/readiness.h"

#include <algorithm>

#include "cluster/cluster.pb.h"
#include "cluster/peer_call.h"
#include "cluster/replies.h"

namespace rq::database {

http::TextReply Obstacle::response() const {
  return cluster::text_reply(503, "[+]node ok" + std::string(lines_before) + "\n[+]" + reason);
}

void Readiness::answer(const http::ReadyQuery& query, const cluster::View::Leader& leader, http::ReplyFn reply) {
  const SteadyTime deadline = clock_.now() + query.timeout;
  if (leader.self) return check_here(query.sync, deadline, store_.replica().commit().value, std::move(reply));
  transport_.call(leader.member.raft_addr, transport::CallType::NodeMeta, pb::NodeMetaRequest().SerializeAsString(),
                  deadline, [this, sync = query.sync, deadline, reply = std::move(reply)](Result<std::string> answer) {
                    const auto meta = cluster::parse_response<pb::NodeMetaResponse>(answer);
                    if (meta) return check_here(sync, deadline, meta->commit_index(), reply);
                    reply(cluster::text_reply(
                        503, "[+]node ok\n[+]leader not contactable: " + cluster::no_answer_text(meta.error())));
                  });
}

// As what it is to be: a node that is to vote is a learner until it has what the others have. A read replica stays one:
// it takes part when it has all that the leader had at first.
bool Readiness::takes_part() const {
  const RaftId self = view_.self().raft_id;
  const std::vector<replica::Member> members = view_.members();
  const auto known = std::ranges::find(members, self, &replica::Member::raft_id);
  if (known == members.end()) return false;
  if (!known->read_replica) return view_.conf().is_voter(self);
  return store_.applied().value >= followed_from_;
}

std::optional<Obstacle> Readiness::obstacle() const {
  if (!takes_part() || !store_.ready() || !foreign_keys_.settled() || !extension_change_.settled())
    return Obstacle{"store not ready", "\n[+]leader ok"};
  if (const auto error = store_.apply_error())
    return Obstacle{"db not ok: (" + error->text() + ", [])", "\n[+]leader ok\n[+]store ok"};
  if (store_.replica().log_is_full()) return Obstacle{"disk not ok: the Raft log cannot grow", "\n[+]leader ok"};
  return std::nullopt;
}

void Readiness::check_here(bool sync, SteadyTime deadline, std::uint64_t leader_commit, http::ReplyFn reply) {
  const std::string so_far = "[+]node ok\n[+]leader ok";
  if (std::uint64_t unasked = 0; view_.conf().contains(view_.self().raft_id))
    followed_from_.compare_exchange_strong(unasked, leader_commit);
  if (const std::optional<Obstacle> found = obstacle()) return reply(found->response());
  if (!sync) return reply(cluster::text_reply(200, so_far + "\n[+]store ok\n[+]db ok"));
  store_.wait_applied(
      Index{std::max<std::uint64_t>(leader_commit, 1)}, deadline,
      [reply = std::move(reply), so_far](const Result<Index>& result) {
        if (!result) return reply(cluster::text_reply(503, so_far + "\n[+]store ok\n[+]sync " + result.error().text()));
        reply(cluster::text_reply(200, so_far + "\n[+]store ok\n[+]sync ok\n[+]db ok"));
      });
}

}  // namespace rq::database
