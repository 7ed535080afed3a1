#include "database/capture_switch.h"

#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::database {
namespace {

constexpr auto kKept = std::chrono::minutes(10);  // by a cluster in which nobody has a use for changes any more
constexpr auto kTellEvery = std::chrono::minutes(1);
constexpr auto kTellAgain = std::chrono::seconds(1);  // until they are captured
constexpr auto kCallTime = std::chrono::seconds(5);

}  // namespace

CaptureSwitch::CaptureSwitch(bool wanted, const cluster::View& view, store::Store& store,
                             transport::Transport& transport, cluster::PeerDoor& door, const Clock& clock)
    : wanted_(wanted), view_(view), store_(store), transport_(transport), clock_(clock), rules_(kKept) {
  door.add<pb::WantChangesRequest>(
      {.type = transport::CallType::WantChanges,
       .serve = [this](pb::WantChangesRequest&, const cluster::PeerDoor::Responder& responder) {
         if (!view_.leads()) return responder->reply(fail(Errc::NotLeader));
         {
           const std::lock_guard lock(mutex_);
           rules_.wanted(clock_.now());
         }
         cluster::answer(responder, store_.can_capture());
       }});
}

void CaptureSwitch::look() {
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader || !store_.ready()) return;
  const SteadyTime now = clock_.now();
  const bool captured = store_.journal().held().on;
  if (wanted_) tell_leader(*leader, captured);
  CaptureRules::Switch due = CaptureRules::Switch::None;
  {
    const std::lock_guard lock(mutex_);
    due = rules_.due(leader->self, captured, now);
  }
  if (due != CaptureRules::Switch::None && now >= propose_at_ && !under_way_) propose(due);
}

void CaptureSwitch::tell_leader(const cluster::View::Leader& leader, bool captured) {
  const SteadyTime now = clock_.now();
  if (now < tell_at_ && leader.member.raft_id == told_leader_) return;
  tell_at_ = now + (captured ? kTellEvery : kTellAgain);
  told_leader_ = leader.member.raft_id;
  if (leader.self) {
    const std::lock_guard lock(mutex_);
    return rules_.wanted(now);
  }
  pb::WantChangesRequest request;
  fill(*request.mutable_reader(), view_);
  transport_.call(leader.member.raft_addr, transport::CallType::WantChanges, request.SerializeAsString(),
                  now + kCallTime, [this](const Result<std::string>& response) {
                    if (!response) note_obstacle(response.error());
                  });
}

void CaptureSwitch::propose(CaptureRules::Switch to) {
  propose_at_ = clock_.now() + kTellAgain;
  under_way_ = true;
  const bool on = to == CaptureRules::Switch::On;
  pb::JournalMark mark;
  mark.set_capture(on ? 2 : 1);
  store_.propose_journal(mark, [this, on](const Result<Index>& done) {
    under_way_ = false;
    if (!done) return note_obstacle(done.error());
    log::info("cluster",
              (on ? "change capture enabled, index=" : "change capture disabled because no node needs it, index=") +
                  std::to_string(done->value));
  });
}

// Unsupported: a version that can't, here as the leader, there, or somewhere in the cluster.
void CaptureSwitch::note_obstacle(const Error& error) {
  if (error.code != Errc::Unsupported || told_.exchange(true)) return;
  log::warn("cluster", "change capture is not enabled yet; it starts automatically when all nodes have been upgraded");
}

}  // namespace rq::database
