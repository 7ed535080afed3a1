#include "health/cluster.h"

#include <algorithm>
#include <functional>
#include <ranges>

#include "base/database_name.h"

namespace rq::health {
namespace {

const Database* database_in(const Node& node, std::string_view name) {
  const auto found = std::ranges::find(node.databases(), name, &Database::name);
  return found == node.databases().end() ? nullptr : &*found;
}

bool is_current(const Member& member, const Group& group, const std::string& name, std::int64_t committed) {
  if (!member.status) return true;  // an earlier release says no more than that it runs
  const Copy* const copy = member.copy(name);
  return copy != nullptr && copy->current() && copy->leader() == group.leader && copy->last_index() >= committed;
}

}  // namespace

const Database* Member::database(std::string_view name) const { return status ? database_in(*status, name) : nullptr; }

const Copy* Member::copy(std::string_view name) const {
  const Database* const known = database(name);
  return known != nullptr && known->has_copy() ? &known->copy() : nullptr;
}

const Member* Cluster::find(std::string_view id) const {
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

Group::Group(const Cluster& cluster, const Database& database) {
  for (const Member& member : cluster.members) {
    const Copy* const copy = member.copy(database.name());
    if (copy == nullptr || !copy->leads() || (leading != nullptr && leading->last_index() > copy->last_index()))
      continue;
    leader = member.id;
    leading = copy;
  }
  if (const Member* const named = cluster.find(database.leader()); leading == nullptr && named != nullptr)
    leader = named->status ? "" : named->id;  // one that has a status has denied it
  const Copy* const best = leading != nullptr ? leading : database.has_copy() ? &database.copy() : nullptr;
  const auto& ids = best != nullptr && !best->voters().empty() ? best->voters() : database.voters();
  voters.insert(ids.begin(), ids.end());
  for (const std::string& id : voters) {
    const Member* const member = cluster.find(id);
    if (member == nullptr || !member->is_reachable()) continue;
    const Copy* const copy = member->copy(database.name());
    if (!member->status || (copy != nullptr && std::ranges::count(copy->voters(), id) != 0)) live.insert(id);
  }
}

bool is_removed(const Cluster& cluster) {
  std::size_t voters = 0, refusals = 0;
  for (const Member& member : cluster.members | std::views::drop(1)) {
    if (const Copy* const main = member.copy(kMainDatabase); main != nullptr && main->leads()) return false;
    voters += member.votes ? 1 : 0;
    refusals += member.votes && member.refuses ? 1 : 0;
  }
  return 2 * refusals > voters;
}

Names needing_self(const Cluster& cluster, const Node& before) {
  Names names, checked;
  // This node may not know of a database that was created a moment ago.
  for (const Member& member : cluster.members) {
    if (!member.status) continue;
    for (const Database& database : member.status->databases()) {
      if (!checked.insert(database.name()).second || database.state() == "dropping") continue;
      const Group group(cluster, database);
      const Database* const earlier = database_in(before, database.name());
      const std::int64_t committed = earlier != nullptr ? earlier->copy().commit_index() : 0;
      const auto others = std::ranges::count_if(group.live, [&](const std::string& id) {
        return id != cluster.self().id && is_current(*cluster.find(id), group, database.name(), committed);
      });
      if (database.state() != "ready" || group.leader.empty() || static_cast<std::size_t>(others) < group.quorum())
        names.insert(database.name());
    }
  }
  return names;
}

std::int64_t quorum_advantage(const Cluster& cluster, const Database& database) {
  const Group group(cluster, database);
  std::vector<std::int64_t> advantages;
  for (const std::string& id : group.live) advantages.push_back(cluster.find(id)->room_advantage);
  if (advantages.size() < group.quorum()) return 0;
  std::ranges::sort(advantages, std::greater());
  const std::int64_t advantage = advantages[group.quorum() - 1];
  // Equal disks differ a little, because their nodes apply and checkpoint at different moments.
  return advantage <= 0 ? advantage : std::max<std::int64_t>(advantage - cluster.self().status->disk().reserve(), 0);
}

std::string roomier_leader(const Cluster& cluster, const Database& database) {
  const pb::health::Disk& disk = cluster.self().status->disk();
  if (!database.copy().leads() || disk.room() >= 0 || disk.room() + quorum_advantage(cluster, database) <= 0) return {};
  const Member* best = nullptr;
  for (const std::string& id : Group(cluster, database).live) {
    const Member* const member = cluster.find(id);
    const Copy* const copy = member->copy(database.name());
    if (copy != nullptr && copy->current() && member->room_advantage > (best != nullptr ? best->room_advantage : 0))
      best = member;
  }
  return best != nullptr ? best->id : "";
}

bool leads_any(const Node& node) {
  return std::ranges::any_of(node.databases(), [](const Database& database) { return database.copy().leads(); });
}

bool lacks_archive(const Node& node) {
  const Database* const main = database_in(node, kMainDatabase);
  return main != nullptr && main->copy().history().storage().state() == pb::health::StorageCheck::MISSING;
}

bool is_poor_leader(const Node& node) {
  return node.avoids_leading() || node.distant() || lacks_archive(node) || node.disk().room() < node.disk().reserve() ||
         node.disk().slow_sync_ms() != 0;
}

std::string better_leader(const Cluster& cluster, const Database& database, const Node& before) {
  const Database* const earlier = database_in(before, database.name());
  if (!database.copy().leads() || earlier == nullptr) return {};
  const Group group(cluster, database);
  std::string best;
  std::int64_t best_applied = -1;
  for (const std::string& id : group.live) {
    const Member& member = *cluster.find(id);
    if (id == cluster.self().id || (member.status && is_poor_leader(*member.status)) ||
        !is_current(member, group, database.name(), earlier->copy().commit_index()))
      continue;
    const Copy* const copy = member.copy(database.name());
    if (const std::int64_t applied = copy != nullptr ? copy->applied_index() : 0; applied > best_applied) {
      best = id;
      best_applied = applied;
    }
  }
  return best;
}

}  // namespace rq::health
