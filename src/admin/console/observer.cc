#include "console/observer.h"

#include <array>
#include <utility>

namespace rq::console {
namespace {

constexpr std::uint32_t kSilentMs = 2000;

struct Watched {
  std::string_view map, counter, kind, what;  // `what` follows the node's name
};
constexpr auto kWatched = std::to_array<Watched>({
    {"http", "backups", "backup", "started a backup download"},
    {"uploader", "num_uploads_ok", "backup", "stored an automatic backup"},
    {"store", "num_loads", "load", "restored the database from an upload"},
    {"store", "num_boots", "load", "was booted from an uploaded database"},
});

}  // namespace

void Observer::look(const pb::Sample& sample) {
  look_at_members(sample);
  look_at_counters();
  look_at_snapshots();
  first_ = false;
}

// The leader tells it, for all.
void Observer::look_at_members(const pb::Sample& sample) {
  const std::string& self = node_.identity().node_id;
  if (sample.role() != pb::Sample::LEADER) {
    members_.clear();
    silent_.clear();
    return;
  }
  std::map<std::string, bool> now;
  const raft::ConfState conf = node_.view().conf();
  for (const replica::Member& member : node_.view().members()) now[member.node_id] = conf.is_voter(member.raft_id);
  for (const auto& [name, votes] : now) {
    const auto before = members_.find(name);
    if (members_.empty()) break;
    if (before == members_.end())
      events_.add("join", name + (votes ? " joined the cluster" : " joined the cluster as a non-voter"));
    else if (before->second != votes)
      events_.add("join", name + (votes ? " became a voter" : " became a non-voter"));
  }
  for (const auto& [name, votes] : members_)
    if (!now.contains(name)) events_.add("remove", name + " was removed from the cluster");
  members_ = std::move(now);
  for (const pb::Sample::Peer& peer : sample.peers()) {
    std::string name;
    for (const replica::Member& member : node_.view().members())
      if (member.raft_id.value == peer.id()) name = member.node_id;
    if (name.empty()) continue;
    const bool silent = peer.silent_ms() > kSilentMs;
    if (silent && silent_.insert(peer.id()).second)
      events_.add("stop", name + " is not responding to the leader " + self);
    else if (!silent && silent_.erase(peer.id()) > 0)
      events_.add("start", name + " is responding again");
  }
}

void Observer::look_at_counters() {
  for (const Watched& watched : kWatched) {
    const std::int64_t now = node_.metrics().counter(watched.map, watched.counter).value();
    const std::int64_t before = std::exchange(counters_[std::string(watched.counter)], now);
    if (!first_ && now > before) events_.add(watched.kind, node_.identity().node_id + " " + std::string(watched.what));
  }
}

void Observer::look_at_snapshots() {
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return;
  const Index now = store->keeper().facts().index;
  if (now > std::exchange(snapshot_, now) && !first_)
    events_.add("snapshot", node_.identity().node_id + " took a snapshot at index " + std::to_string(now.value));
}

}  // namespace rq::console
