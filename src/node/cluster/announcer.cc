#include "cluster/announcer.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::cluster {
namespace {

constexpr auto kEvery = std::chrono::milliseconds(200);  // until the leader knows our addresses
constexpr auto kRefused = std::chrono::seconds(5);
constexpr auto kCallTime = std::chrono::seconds(1);
constexpr int kRedirectsMax = 2;

}  // namespace

void Announcer::look() {
  if (busy_) return;
  const SteadyTime now = clock_.now();
  if (refused_.exchange(false)) again_ = now + kRefused;
  if (now < again_) return;
  const replica::Member& self = view_.self();
  std::vector<replica::Member> others = view_.members();
  const auto known = std::ranges::find(others, self.raft_id, &replica::Member::raft_id);
  if (known == others.end()) return;
  if (known->read_replica != self.read_replica) warn_of_role();
  replica::Member wanted = self;
  wanted.read_replica = known->read_replica;  // a restart doesn't change whether a member votes
  if (*known == wanted) return;
  others.erase(known);
  const std::optional<View::Leader> leader = view_.leader();
  if (!leader && others.empty()) return;
  busy_ = true;
  again_ = now + kEvery;
  if (leader && leader->self)
    return replica_.join(wanted, now + kMembershipTimeout, [this](const Result<>&) { busy_ = false; });
  tell(leader ? leader->member.raft_addr : others[turn_++ % others.size()].raft_addr, kRedirectsMax);
}

// Warns once, after this node has caught up. Until then its member table may predate its removal and rejoining.
void Announcer::warn_of_role() {
  const std::optional<View::Leader> leader = view_.leader();
  if (!leader || role_pending_) return;
  if (!leader->self && leader_commit_ == 0) {
    role_pending_ = true;
    return transport_.call(leader->member.raft_addr, transport::CallType::NodeMeta,
                           pb::NodeMetaRequest().SerializeAsString(), clock_.now() + kCallTime,
                           [this](const Result<std::string>& answer) {
                             pb::NodeMetaResponse meta;
                             if (answer && meta.ParseFromString(*answer)) leader_commit_ = meta.commit_index();
                             role_pending_ = false;
                           });
  }
  if (replica_.applied().value < leader_commit_) return;
  const std::vector<replica::Member> members = view_.members();  // not older than the applied index
  const auto known = std::ranges::find(members, view_.self().raft_id, &replica::Member::raft_id);
  if (known == members.end() || known->read_replica == view_.self().read_replica) return;
  role_pending_ = true;
  log::warn("cluster", std::string(known->read_replica
                                       ? "this node remains a read replica although -raft-non-voter is not set"
                                       : "this node remains a voter although -raft-non-voter is set") +
                           ": a restart does not change a member's role. To change it, stop the node, remove it from "
                           "the cluster and start it with -join");
}

void Announcer::tell(const std::string& addr, int redirects) {
  pb::JoinRequest message;
  message.mutable_member()->ParseFromString(replica::encode(view_.self()));
  message.set_cluster_id(view_.cluster_id());
  message.set_supports_secret(true);
  message.set_supports_databases(true);
  message.set_supports_access(true);
  if (credentials_) fill(*message.mutable_credentials(), credentials_());
  transport_.call(addr, transport::CallType::Announce, message.SerializeAsString(), clock_.now() + kCallTime,
                  [this, redirects](const Result<std::string>& answer) {
                    pb::JoinResponse response;
                    if (answer && response.ParseFromString(*answer) && !response.joined() &&
                        !response.leader_addr().empty() && redirects > 0)
                      return tell(response.leader_addr(), redirects - 1);
                    if (!answer && answer.error().code == Errc::BadRequest) {
                      log::warn("cluster", "the leader did not update this node's address: " + answer.error().text());
                      refused_ = true;
                    }
                    busy_ = false;
                  });
}

}  // namespace rq::cluster
