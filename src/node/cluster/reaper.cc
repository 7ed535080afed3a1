#include "cluster/reaper.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/peer_call.h"

namespace rq::cluster {
namespace {

constexpr auto kReapEvery = std::chrono::milliseconds(200);

}  // namespace

std::vector<SilentMember> silent_members(const replica::View& view, RaftId self, SteadyTime now,
                                         const ReapLimits& limits, std::chrono::nanoseconds contact) {
  if (view.role != raft::Role::Leader) return {};
  const auto silent_for = [&](RaftId id) -> std::chrono::nanoseconds {
    const auto heard = view.contacts.find(id);
    return now - (heard == view.contacts.end() ? view.led_since : std::max(heard->second, view.led_since));
  };
  const auto present = std::ranges::count_if(view.conf.voters, [&](RaftId id) {
    return id == self || (view.contacts.contains(id) && silent_for(id) < contact);
  });
  if (static_cast<std::size_t>(present) <= view.conf.voters.size() / 2 || view.conf.joint()) return {};
  std::vector<SilentMember> out;
  for (const replica::Member& member : view.record.members.all()) {
    const std::chrono::nanoseconds limit = member.read_replica ? limits.read_replica : limits.voter;
    if (member.raft_id == self || limit.count() <= 0 || silent_for(member.raft_id) <= limit) continue;
    out.push_back({member.node_id, !member.read_replica});
  }
  return out;
}

void Reaper::look() {
  if (!limits_.any() || !view_.leads() || busy_ || clock_.now() < again_) return;
  busy_ = true;
  again_ = clock_.now() + kReapEvery;
  replica_.fresh_view([this](const replica::View& view) {
    const std::vector<SilentMember> silent = silent_members(view, view_.self().raft_id, clock_.now(), limits_,
                                                            contact_);
    if (!silent.empty()) return remove(silent.front());
    busy_ = false;
  });
}

void Reaper::remove(const SilentMember& member) {
  replica_.remove(member.node_id, clock_.now() + kMembershipTimeout, [this, member](const Result<>& result) {
    const std::string what = std::string(member.voter ? "voting node " : "non-voting node ") + member.node_id;
    metrics_.counter("store", result ? "nodes_reaped_ok" : "nodes_reaped_failed").add();
    if (result)
      log::info("store", "successfully reaped " + what);
    else
      log::warn("store", "failed to reap " + what + ": " + result.error().text());
    busy_ = false;
  });
}

}  // namespace rq::cluster
