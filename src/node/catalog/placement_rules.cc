#include "catalog/placement_rules.h"

#include <tuple>

namespace rq::catalog {
namespace {

bool stays(const Catalog& catalog, const Observed& observed, const NodeId& node) {
  return observed.members.contains(node) && !catalog.leaving.contains(node);
}

bool can_take(const Catalog& catalog, const Observed& observed, const Entry& entry, const NodeId& node) {
  return !entry.voters.contains(node) && stays(catalog, observed, node) && observed.reports.contains(node) &&
         may_vote(observed, node) && has_room(catalog, observed, node);
}

// Such a node has changed its ID, or was about to give the copy up.
bool has_copy(const Observed& observed, const Entry& entry, const NodeId& node) {
  const std::map<DatabaseId, Copy>& copies = observed.reports.at(node).copies;
  const auto copy = copies.find(entry.id);
  return copy != copies.end() && copy->second.recovery == entry.recovery && copy->second.complete &&
         !copy->second.learner;
}

void place_everywhere(const Catalog& catalog, const Observed& observed, Entry& entry) {
  Nodes voters, learners;
  for (const auto& [node, member] : observed.members)
    if (stays(catalog, observed, node) && (entry.wants(node) || has_room(catalog, observed, node)))
      (member.voter ? voters : learners).insert(node);
  entry.voters = std::move(voters);
  entry.learners = std::move(learners);
}

void place_replicas(const Catalog& catalog, const Observed& observed, Entry& entry) {
  entry.learners.clear();
  std::erase_if(entry.voters, [&](const NodeId& node) { return !stays(catalog, observed, node); });
  const auto burden = [&](const NodeId& node) {
    return std::pair(!observed.reports.contains(node), catalog.count_on(node));
  };
  while (entry.voters.size() > entry.replicas) entry.voters.erase(std::ranges::max_element(entry.voters, {}, burden));
  while (entry.voters.size() < entry.replicas) {
    Nodes candidates;
    for (const auto& [node, member] : observed.members)
      if (can_take(catalog, observed, entry, node)) candidates.insert(node);
    if (candidates.empty()) break;
    // The ID breaks ties, so that not all databases share the same few sets of nodes.
    const auto rank = [&](const NodeId& node) {
      return std::tuple(!has_copy(observed, entry, node), catalog.count_on(node),
                        (std::hash<NodeId>()(node) ^ entry.id.value) * 0x9e3779b97f4a7c15U);
    };
    entry.voters.insert(*std::ranges::min_element(candidates, {}, rank));
  }
}

std::map<NodeId, int> leader_counts(const Catalog& catalog, const Status& status) {
  std::map<NodeId, int> counts;
  for (const auto& [name, entry] : catalog.databases) {
    const Group* const group = status.group(entry.id);
    ++counts[group != nullptr ? group->leader : entry.founder];
  }
  return counts;
}

bool can_lead(const Observed& observed, const Entry& entry, const NodeId& node) {
  const auto report = observed.reports.find(node);
  if (report == observed.reports.end() || report->second.degraded || !entry.voters.contains(node)) return false;
  const auto copy = report->second.copies.find(entry.id);
  return copy != report->second.copies.end() && copy->second.complete && copy->second.error.empty();
}

}  // namespace

bool may_vote(const Observed& observed, const NodeId& node) {
  const auto report = observed.reports.find(node);
  return observed.members.at(node).voter || (report != observed.reports.end() && report->second.hosts);
}

bool has_room(const Catalog& catalog, const Observed& observed, const NodeId& node) {
  const auto report = observed.reports.find(node);
  return catalog.count_on(node) < (report == observed.reports.end() ? kDefaultCapacity : report->second.capacity);
}

void place(const Catalog& catalog, const Observed& observed, Entry& entry) {
  Entry placed = entry;
  (entry.replicas == 0 ? place_everywhere : place_replicas)(catalog, observed, placed);
  if (!placed.voters.empty()) entry = std::move(placed);
}

void rebalance(Catalog& catalog, const Observed& observed, const Status& status) {
  if (status.live != status.members || !catalog.leaving.empty()) return;
  for (const auto& [name, entry] : catalog.databases)
    if (const Group* const group = status.group(entry.id); group != nullptr && group->voters != entry.voters) return;
  std::map<NodeId, std::size_t> counts;
  for (const NodeId& node : status.members) counts[node] = catalog.count_on(node);
  struct Move {
    std::size_t gain = 0;
    std::uint64_t bytes = 0;
    Entry* entry = nullptr;
    NodeId from, to;
  } best;
  for (auto& [name, entry] : catalog.databases) {
    const Group* const group = status.group(entry.id);
    if (entry.replicas == 0 || entry.pinned || entry.state != State::Ready || group == nullptr) continue;
    const NodeId& from = *std::ranges::max_element(entry.voters, {}, [&](const NodeId& node) { return counts[node]; });
    for (const NodeId& to : status.members) {
      if (counts[from] < counts[to] + 2) continue;
      const Move move{counts[from] - counts[to], group->bytes, &entry, from, to};
      if (std::tie(move.gain, best.bytes) > std::tie(best.gain, move.bytes) && can_take(catalog, observed, entry, to))
        best = move;
    }
  }
  if (best.entry == nullptr) return;
  best.entry->voters.erase(best.from);
  best.entry->voters.insert(best.to);
}

NodeId first_leader(const Catalog& catalog, const Status& status, const Entry& entry) {
  std::map<NodeId, int> counts = leader_counts(catalog, status);
  return *std::ranges::min_element(
      entry.voters, {}, [&](const NodeId& node) { return std::pair(!status.live.contains(node), counts[node]); });
}

std::map<DatabaseId, NodeId> spread_leaders(const Catalog& catalog, const Observed& observed) {
  const Status status = status_of(catalog, observed);
  std::map<NodeId, int> counts = leader_counts(catalog, status);
  std::map<DatabaseId, NodeId> transfers;
  for (const auto& [name, entry] : catalog.databases) {
    const Group* const group = status.group(entry.id);
    if (entry.state != State::Ready || group == nullptr) continue;
    NodeId best = group->leader;
    for (const NodeId& node : group->voters)
      if (counts[node] < counts[best] && can_lead(observed, entry, node)) best = node;
    if (counts[best] + 2 > counts[group->leader]) continue;
    --counts[group->leader];
    ++counts[best];
    transfers[entry.id] = best;
  }
  return transfers;
}

}  // namespace rq::catalog
