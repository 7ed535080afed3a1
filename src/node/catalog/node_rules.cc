#include "catalog/node_rules.h"

namespace rq::catalog {
namespace {

const Group* group_of(const NodeFacts& facts, DatabaseId id) {
  return facts.status == nullptr ? nullptr : facts.status->group(id);
}

bool may_run(const Entry& entry) {
  return entry.state == State::Ready || (entry.state != State::Dropping && !entry.founder.empty());
}

CopyStep step_without_copy(const NodeFacts& facts, const Entry& entry, std::size_t fetching) {
  if (!may_run(entry) || !entry.wants(facts.self)) return CopyStep::None;
  // While it is created there is nothing to download, and waiting for the leader's report would only take time.
  if (entry.state == State::Creating && entry.founder != facts.self) return CopyStep::Create;
  return group_of(facts, entry.id) != nullptr && fetching < kFetchesMax ? CopyStep::Create : CopyStep::None;
}

// The catalog on disk can be older than one that this node has acted on, so these steps need the coordinator's status.
CopyStep step_of_obsolete_copy(const NodeFacts& facts, const Entry& entry) {
  if (facts.status == nullptr) return CopyStep::None;
  if (entry.state == State::Recovering && entry.founder == facts.self) return CopyStep::Recover;
  // Until the recovered group is replicated, this copy may be the best that is left if the founder fails.
  const bool replaced = entry.state == State::Ready || entry.wants(facts.self);
  return replaced && group_of(facts, entry.id) != nullptr ? CopyStep::Trash : CopyStep::None;
}

bool may_remove_voter(const NodeFacts& facts, const Entry& entry, const Copy& leader, const NodeId& node) {
  const Nodes& wanted = entry.voters;
  const std::size_t present = overlap(wanted, leader.voters);
  if (present == wanted.size()) return true;
  // A node that leaves the cluster cannot wait for one that is down. An old status also omits nodes that are new.
  const bool leaves = facts.catalog.leaving.contains(node) ||
                      (!facts.status->members.contains(node) && leader.silent.contains(node));
  Nodes reachable = facts.status->live;
  reachable.insert(leader.voters.begin(), leader.voters.end());
  return leaves && present == overlap(wanted, reachable) && is_majority(leader.voters, wanted);
}

}  // namespace

CopyStep next_copy_step(const NodeFacts& facts, DatabaseId id, const Copy* copy, std::size_t fetching) {
  const Entry* const entry = facts.catalog.find(id);
  if (copy == nullptr) return entry == nullptr ? CopyStep::None : step_without_copy(facts, *entry, fetching);
  if (entry == nullptr ? facts.catalog.was_dropped(id) : entry->state == State::Dropping) return CopyStep::Trash;
  if (entry == nullptr || !may_run(*entry) || copy->recovery != entry->recovery) {
    if (copy->open) return CopyStep::Close;
    return entry != nullptr && may_run(*entry) && copy->recovery < entry->recovery
               ? step_of_obsolete_copy(facts, *entry)
               : CopyStep::None;
  }
  const Group* const group = group_of(facts, id);
  const bool wanted = entry->wants(facts.self, copy->learner);
  if (!wanted && group != nullptr && !group->has(facts.self)) return CopyStep::Release;
  // A leader elsewhere has a quorum without this copy, and so every committed entry.
  if (copy->damaged && group != nullptr && group->leader != facts.self) return CopyStep::Trash;
  if (!copy->open) return CopyStep::Open;
  // Asking again is harmless, and the group may list an earlier copy of this node that will never catch up.
  const bool member = copy->admitted &&
                      (group == nullptr || (copy->learner ? group->learners : group->voters).contains(facts.self));
  return wanted && !member ? CopyStep::Join : CopyStep::None;
}

bool is_fetching(const NodeFacts& facts, DatabaseId id, const Copy& copy) {
  const Entry* const entry = facts.catalog.find(id);
  return entry != nullptr && copy.recovery == entry->recovery && group_of(facts, id) != nullptr && !copy.damaged &&
         is_missing(facts, *entry, &copy);
}

bool is_missing(const NodeFacts& facts, const Entry& entry, const Copy* copy) {
  if (!may_run(entry) || !entry.wants(facts.self) || facts.status == nullptr) return false;
  // Without a leader, the next step of a rollout could erase the last copy. The node that has it does become ready.
  if (group_of(facts, entry.id) == nullptr &&
      (entry.learners.contains(facts.self) || !facts.status->stranded.contains(entry.id)))
    return false;
  return copy == nullptr || (!copy->complete && (copy->error.empty() || copy->damaged));
}

bool serves(const NodeFacts& facts, const Entry& entry, const Copy& copy, bool last_resort) {
  if (entry.state != State::Ready || !copy.open || copy.recovery != entry.recovery) return false;
  // A copy that is still joining may be empty. A read replica cannot tell after a restart until it has heard its
  // leader.
  if (last_resort) return copy.complete || (copy.learner && copy.admitted);
  return copy.leads || (copy.complete && entry.wants(facts.self, copy.learner));
}

std::vector<NodeId> nodes_to_ask(const NodeFacts& facts, const Entry& entry) {
  const Group* const group = group_of(facts, entry.id);
  std::vector<NodeId> nodes;
  const auto add = [&](const NodeId& node) {
    if (!node.empty() && node != facts.self && std::ranges::find(nodes, node) == nodes.end()) nodes.push_back(node);
  };
  if (group != nullptr) add(group->leader);
  add(entry.founder);
  if (group != nullptr) std::ranges::for_each(group->voters, add);
  std::ranges::for_each(entry.voters, add);
  std::ranges::for_each(entry.learners, add);
  if (facts.status != nullptr)
    std::ranges::stable_partition(nodes, [&](const NodeId& node) { return facts.status->live.contains(node); });
  return nodes;
}

LeaderStep next_leader_step(const NodeFacts& facts, const Entry& entry, const Copy& leader) {
  using enum LeaderStep::Kind;
  if (!may_run(entry) || leader.recovery != entry.recovery || facts.status == nullptr) return {};
  if (leader.max_bytes != entry.max_bytes) return {SetQuota, {}};
  if (!facts.status->settled) return {};
  for (const NodeId& node : leader.read_replicas)
    if (!entry.learners.contains(node)) return {Remove, node};
  for (const NodeId& node : leader.learners)
    if (!leader.read_replicas.contains(node) && !entry.voters.contains(node)) return {Remove, node};
  // The group refuses to remove a voter that it needs for a quorum, so those that do not respond go first.
  for (const Nodes* const nodes : {&leader.silent, &leader.voters})
    for (const NodeId& node : *nodes)
      if (node != facts.self && leader.voters.contains(node) && !entry.voters.contains(node) &&
          may_remove_voter(facts, entry, leader, node))
        return {Remove, node};
  if (entry.voters.contains(facts.self) || !may_remove_voter(facts, entry, leader, facts.self)) return {};
  for (const NodeId& node : entry.voters)
    if (leader.voters.contains(node) && !leader.silent.contains(node) && facts.status->live.contains(node))
      return {Transfer, node};
  return {};
}

bool admits(const Entry& entry, const Copy& leader, const NodeId& node, bool learner, std::uint32_t recovery) {
  return may_run(entry) && recovery == entry.recovery && leader.recovery == recovery && entry.wants(node, learner);
}

}  // namespace rq::catalog
