#include "cluster/join_rules.h"

#include <algorithm>

namespace rq::cluster {
namespace {

// A new node replaces the members that have its node ID or its address (replica::join_change).
Result<> check_eviction(const JoinFacts& facts) {
  for (const replica::Member& member : facts.members.all()) {
    const bool same_id = member.node_id == facts.joiner.node_id;
    const bool live = member.raft_id == facts.leader.raft_id || std::ranges::count(facts.live, member.raft_id) != 0;
    if (!live || (!same_id && member.raft_addr != facts.joiner.raft_addr)) continue;
    return fail(Errc::BadRequest, joiner_text(facts.joiner) + ", cannot join: the running member " + member.node_id +
                                      " at " + member.raft_addr + " has the same " + (same_id ? "ID" : "address") +
                                      "; choose another " + (same_id ? "-node-id" : "-raft-adv-addr") +
                                      ", or stop that member to replace it");
  }
  return {};
}

}  // namespace

std::string joiner_text(const replica::Member& joiner) {
  return "node with ID " + joiner.node_id + ", at " + joiner.raft_addr;
}

Result<Admission> judge_join(const JoinFacts& facts) {
  Admission admission{.member = facts.joiner};
  if (const replica::Member* same = facts.members.find(facts.joiner.raft_id)) {
    admission.member.read_replica = same->read_replica;  // a restart doesn't change whether a member votes
    admission.known = *same == admission.member;
  }
  const replica::Member* named = facts.members.find_node(facts.joiner.node_id);
  // Whose addresses are told for the first time is no other node than before.
  const bool new_here = named != nullptr && named->raft_id == facts.joiner.raft_id && named->api_addr.empty();
  admission.replaces = !admission.known && named != nullptr && !new_here;
  // Its log has nothing to do with ours, and membership entries that name another cluster have no effect there.
  if (facts.data_of != 0 && facts.data_of != facts.cluster_id)
    return fail(Errc::BadRequest, "node " + facts.joiner.node_id +
                                      " has the data of another cluster, or of this one before it was recovered: "
                                      "start it with an empty data directory");
  // Two processes with one Raft id (a copied data directory) would vote twice.
  const std::string& elsewhere = facts.joiner.raft_id == facts.leader.raft_id ? facts.leader.raft_addr : facts.heard_at;
  if (!elsewhere.empty() && elsewhere != facts.joiner.raft_addr)
    return fail(Errc::BadRequest,
                joiner_text(facts.joiner) + ", has the data of a node that is still connected from " + elsewhere +
                    "; stop that node if it is running; if it has moved, this resolves automatically");
  if (facts.lacks_secret)
    return fail(Errc::BadRequest, "node " + facts.joiner.node_id +
                                      " runs an older version that does not support this cluster's secret: upgrade it");
  if (facts.lacks_databases)
    return fail(Errc::BadRequest, "node " + facts.joiner.node_id +
                                      " runs an older version that does not support multiple databases: upgrade it");
  if (facts.lacks_access)
    return fail(Errc::BadRequest, "node " + facts.joiner.node_id +
                                      " runs an older version that does not support this cluster's users: upgrade it");
  if (facts.members.find(facts.joiner.raft_id) == nullptr) RQ_CHECK(check_eviction(facts));
  // A member has the cluster's from before (database/extension_change.h).
  if (facts.members.find(facts.joiner.raft_id) == nullptr && !facts.other_extensions.empty())
    return fail(Errc::BadRequest,
                "node " + facts.joiner.node_id +
                    " has SQLite extensions that differ from this cluster's: " + facts.other_extensions);
  return admission;
}

}  // namespace rq::cluster
