#include "cluster/secret_rollout.h"

#include <algorithm>
#include <memory>

#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::cluster {
namespace {

constexpr auto kRoundEvery = std::chrono::milliseconds(400);
constexpr auto kCallTime = std::chrono::seconds(2);
constexpr auto kWarnEvery = std::chrono::minutes(10);

// Empty if the member supports the secret.
std::string obstacle(const std::string& node_id, const Result<std::string>& response) {
  pb::NodeMetaResponse meta;
  if (!response || !meta.ParseFromString(*response) || meta.node_id() != node_id) return node_id + " is unreachable";
  return meta.supports_secret() ? "" : node_id + " runs an older version";
}

}  // namespace

struct SecretRollout::Round {
  Index conf_index;
  std::size_t pending = 0;
  std::string obstacles;
};

void SecretRollout::look() {
  if (busy_ || !view_.leads() || clock_.now() < next_round_) return;
  const replica::View state = replica_.view();
  // A snapshot transfer that is in progress was authorized with the old key, and would have to start over.
  if (state.record.secret || !state.own_term_committed ||
      std::ranges::any_of(state.peers, &raft::PeerStatus::snapshotting))
    return;
  busy_ = true;
  next_round_ = clock_.now() + kRoundEvery;
  std::vector<replica::Member> others = state.record.members.all();
  std::erase_if(others, [this](const replica::Member& member) { return member.raft_id == view_.self().raft_id; });
  const auto round = std::make_shared<Round>(Round{.conf_index = state.conf_index, .pending = others.size()});
  if (others.empty()) return finish(*round);
  for (const replica::Member& member : others)
    transport_.call(member.raft_addr, transport::CallType::NodeMeta, pb::NodeMetaRequest().SerializeAsString(),
                    clock_.now() + kCallTime, [this, round, id = member.node_id](const Result<std::string>& response) {
                      if (const std::string why = obstacle(id, response); !why.empty())
                        round->obstacles += (round->obstacles.empty() ? "" : ", ") + why;
                      if (--round->pending == 0) finish(*round);
                    });
}

void SecretRollout::finish(const Round& round) {
  if (!round.obstacles.empty()) {
    if (clock_.now() >= next_warning_) {
      log::warn("cluster", "the cluster has no secret yet, so its public ID still authenticates members: " +
                               round.obstacles + "; upgrade, start or remove these nodes");
      next_warning_ = clock_.now() + kWarnEvery;
    }
    busy_ = false;
    return;
  }
  SystemRng rng;
  replica::ClusterSecret secret = replica::random_secret(rng);
  secret.created_ms = unix_ms(clock_.wall());
  replica_.set_secret(secret, round.conf_index, clock_.now() + kMembershipTimeout, [this](const Result<>& result) {
    if (result) log::info("cluster", "cluster secret enabled; nodes that run an older version can no longer connect");
    busy_ = false;
  });
}

}  // namespace rq::cluster
