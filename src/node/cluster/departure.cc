#include "cluster/departure.h"

#include <algorithm>
#include <future>

#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::cluster {
namespace {

// A node that rejoins may first replay the log entry that removed it, and the one that let it in again a moment later.
constexpr auto kRemovalSettles = std::chrono::seconds(2);
constexpr auto kLeaderSilent = std::chrono::seconds(2);
constexpr auto kLeaveMax = std::chrono::milliseconds(2200);  // a graceful stop has five seconds in all
constexpr auto kRemovalMax = std::chrono::seconds(40);  // a leader responds earlier, also if databases still move
constexpr auto kElectionMax = std::chrono::seconds(10);
constexpr auto kPause = std::chrono::milliseconds(250);

}  // namespace

void Departure::look() {
  if (!shut_down_when_removed_ || shut_down_) return;
  const std::optional<SteadyTime> removed = membership_.removed_at();
  if (!removed || clock_.now() < *removed + kRemovalSettles) return;
  // A leader goes on talking to whom it let in again: the entry that says so may be far behind the removal.
  const std::optional<SteadyTime> contact = replica_.leader_contact();
  if (contact && clock_.now() - *contact < kLeaderSilent) return;
  shut_down_ = true;
  replica_.shut_down({Errc::NotOpen, "removed from the cluster"});
}

Result<> Departure::leave(const session::Credentials& credentials, std::chrono::nanoseconds moves_max) {
  log::info("cluster-remove", "initiating removal of this node from cluster before shutdown");
  SteadyTime deadline = clock_.now() + kLeaveMax;
  const SteadyTime latest = deadline + moves_max;
  pb::RemoveNodeRequest message;
  message.set_node_id(membership_.self().node_id);
  fill(*message.mutable_credentials(), credentials);
  Error last{Errc::LeaderNotFound, {}};
  while (clock_.now() < deadline) {
    const std::optional<View::Leader> leader = membership_.leader();
    const raft::ConfState conf = membership_.conf();
    if (leader && !conf.contains(membership_.self().raft_id)) return {};
    if (leader && leader->self) {
      if (conf.voters.size() < 2) return fail(Errc::BadRequest, "cannot remove the only voter");
      if (const Result<> moved = hand_over(deadline); !moved) last = moved.error();
    } else if (leader) {
      const SteadyTime asked = clock_.now();
      const Result<std::string> removed = ask(transport_, leader->member.raft_addr, transport::CallType::RemoveNode,
                                              message, std::min(latest, asked + kRemovalMax)).get();
      if (removed) {
        log::info("cluster-remove", "removed this node successfully from cluster before shutdown");
        return {};
      }
      last = removed.error();
      if (clock_.now() - asked > kLeaveMax && clock_.now() < latest) {
        log::info("cluster-remove", "still waiting to be removed: " + last.text());
        deadline = std::min(latest, clock_.now() + kElectionMax);
      }
    }
    membership_.pause(kPause);  // not wait_until(): the stop signal has ended those
  }
  return fail(last);
}

Result<> Departure::hand_over(SteadyTime deadline) {
  std::promise<Result<>> promise;
  auto future = promise.get_future();
  replica_.transfer(RaftId{}, deadline, [&](Result<> result) { promise.set_value(std::move(result)); });
  return future.get();
}

}  // namespace rq::cluster
