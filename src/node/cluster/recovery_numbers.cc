#include "cluster/recovery_numbers.h"

#include "base/log.h"
#include "cluster/cluster.pb.h"

namespace rq::cluster {
namespace {

constexpr auto kAskEvery = std::chrono::milliseconds(500);
constexpr auto kCallTime = std::chrono::seconds(1);

}  // namespace

void RecoveryNumbers::look() {
  if (settled_ || wants_new_start_ || clock_.now() < again_) return;
  again_ = clock_.now() + kAskEvery;
  const Result<std::optional<store::LastRecovery>> recovery = store::last_recovery(store_.disk(), store_.data_dir());
  if (!recovery) log::warn("store", recovery.error().text());
  settled_ = !recovery || !*recovery || (*recovery)->settled(store_.raft_view().last_term);
  if (settled_) return;
  pb::RecoveryRequest request;
  request.set_peers(store::peers_text((*recovery)->peers));
  for (const store::Peer& peer : (*recovery)->peers) {
    if (peer.id == membership_.self().node_id) continue;
    transport_.call(peer.address, transport::CallType::Recovery, request.SerializeAsString(), clock_.now() + kCallTime,
                    [this, mine = **recovery, id = peer.id](const Result<std::string>& answer) {
                      pb::RecoveryResponse response;
                      if (answer && response.ParseFromString(*answer) && response.number() > mine.number)
                        take_over(mine, response.number(), id);
                    });
  }
}

void RecoveryNumbers::take_over(const store::LastRecovery& mine, std::uint32_t number, const std::string& from) {
  if (mine.settled(store_.raft_view().last_term) || wants_new_start_.exchange(true)) return;
  if (const Result<> noted = store::settle_at(store_.disk(), store_.data_dir(), mine.peers, number); !noted) {
    wants_new_start_ = false;
    return log::warn("store", "cannot save the recovery number: " + noted.error().text());
  }
  log::warn("store", "node " + from + " reports that this peers file was used before, recovery=" +
                         std::to_string(number) + "; this node adopts that recovery number when it restarts");
}

}  // namespace rq::cluster
