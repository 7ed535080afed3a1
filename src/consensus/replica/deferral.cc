#include "replica/deferral.h"

#include <algorithm>
#include <utility>

namespace rq::replica {
namespace {

// Also the interval between checks. A deadline for each message would wake the raft thread for each.
constexpr std::chrono::milliseconds kDeferredFor{5};
constexpr std::chrono::milliseconds kBusyWithin{20};  // a peer that was sent two messages within this time is busy
constexpr std::chrono::milliseconds kPauseMin{10}, kPauseMax{1000};
constexpr std::size_t kSteadyAppends = 16;  // more than a client writes before it reads from a follower, usually

bool confirms_read(const raft::Message& message) {
  return message.type == raft::MessageType::Heartbeat && !message.context.empty();
}

}  // namespace

void Deferral::filter(std::vector<raft::Message>& messages, std::size_t needed, bool more_writes, SteadyTime now) {
  std::vector<RaftId> asked;
  if (std::ranges::any_of(messages, confirms_read)) asked.swap(responders_);
  const bool enough = asked.size() >= needed;
  asked.resize(std::min(asked.size(), needed));
  auto kept = messages.begin();
  for (raft::Message& message : messages) {
    const bool spare = confirms_read(message) && enough && std::ranges::find(asked, message.to) == asked.end();
    const bool only_commits = message.type == raft::MessageType::Append && message.entries.empty();
    const bool expects_writes = more_writes || peers_[message.to].close_appends >= kSteadyAppends;
    if (defer(message, spare || (only_commits && expects_writes), now)) continue;
    if (&*kept != &message) *kept = std::move(message);
    ++kept;
  }
  messages.erase(kept, messages.end());
}

bool Deferral::defer(raft::Message& message, bool deferrable, SteadyTime now) {
  Peer& peer = peers_[message.to];
  const bool append = message.type == raft::MessageType::Append;
  if (deferrable && now >= paused_until_ && peer.sent_before > now - kBusyWithin) {
    std::optional<Deferred>& slot = append ? peer.commit : peer.heartbeat;
    const SteadyTime since = slot ? slot->since : now;
    slot = {std::move(message), since};
    last_deferred_ = now;
    check_at_ = std::min(check_at_, now + kDeferredFor);
    return true;
  }
  if (append && !message.entries.empty())
    peer.close_appends = std::exchange(peer.appended, now) > now - kDeferredFor ? peer.close_appends + 1 : 0;
  const bool announces = append || message.type == raft::MessageType::Heartbeat;
  if (announces && peer.commit && message.commit >= peer.commit->message.commit) peer.commit.reset();
  peer.sent_before = std::exchange(peer.sent, now);
  return false;
}

void Deferral::responded(RaftId voter) {
  if (std::ranges::find(responders_, voter) == responders_.end()) responders_.push_back(voter);
}

void Deferral::read_confirmed() {
  for (auto& [id, peer] : peers_) peer.heartbeat.reset();
}

std::vector<raft::Message> Deferral::take_due(SteadyTime now) {
  std::vector<raft::Message> due;
  if (now < check_at_) return due;
  for (auto& [id, peer] : peers_) {
    for (std::optional<Deferred>* slot : {&peer.commit, &peer.heartbeat})
      if (*slot && now - (*slot)->since >= kDeferredFor) due.push_back(std::exchange(*slot, std::nullopt)->message);
  }
  if (!due.empty() && now >= paused_until_) {
    // If it happens again at once, a client probably waits for a follower after each write.
    const bool again = paused_until_ > now - kBusyWithin;
    pause_ = again ? std::min(2 * pause_, kPauseMax) : kPauseMin;
    paused_until_ = now + pause_;
  }
  check_at_ = now - last_deferred_ < kDeferredFor ? now + kDeferredFor : SteadyTime::max();
  return due;
}

}  // namespace rq::replica
