// For model_test.cc: where a cluster must arrive when the faults end. Like test_invariants.h, it uses none of the
// rules.
#pragma once

#include "coordination/test_cluster.h"

namespace rq::coordination::model {

class Convergence {
 public:
  explicit Convergence(Cluster& cluster) : cluster_(cluster), world_(cluster.world()) {}

  // Runs until nothing is left to do, nothing has happened for `quiet`, and every node accepts writes.
  void await(Ms quiet) {
    std::string left;
    Ms quiet_since = world_.now;
    for (Ms waited = 0; world_.failure.empty() && world_.now - quiet_since < quiet; waited += 1'000) {
      const int steps = world_.steps;
      world_.run_for(1'000);
      left = unfinished();
      if (!left.empty() || steps != world_.steps) quiet_since = world_.now;
      if (waited % 20'000 == 19'000) repair();
      if (waited >= 200'000) world_.require(false, "no convergence: " + (left.empty() ? "it oscillates" : left));
    }
    if (world_.failure.empty()) write_everywhere();
  }

 private:
  [[nodiscard]] const std::map<NodeId, Member>& members() const { return cluster_.invariants().main().members; }
  [[nodiscard]] std::size_t count(const NodeId& node) const { return cluster_.catalog().count_on(node); }
  [[nodiscard]] bool could_take(const NodeId& node, const Entry& entry) const {
    const Flags& flags = cluster_.nodes.at(node).flags;
    return !entry.wants(node) && count(node) < flags.capacity && !cluster_.catalog().leaving.contains(node) &&
           (entry.replicas == 0 || !flags.read_replica || flags.database_host);
  }

  // What the manual asks of an operator, and only where a fault has made it necessary.
  void repair() {
    if (cluster_.leader() == nullptr) return recover_main();
    for (const auto& [name, entry] : cluster_.catalog().databases) {
      const bool leaderless = cluster_.leader(entry.id, entry.recovery) == nullptr;
      if (leaderless && entry.state != State::Lost && cluster_.invariants().of(entry.id).damaged)
        cluster_.request({.kind = Request::Kind::Recover, .name = name});
      if (entry.state == State::Lost) cluster_.request({.kind = Request::Kind::Drop, .name = name});
      const auto stays = [this](const NodeId& node) {
        return members().contains(node) && !cluster_.catalog().leaving.contains(node) &&
               !members().at(node).read_replica;
      };
      const auto has_room = [&](const auto& one) { return stays(one.first) && could_take(one.first, entry); };
      if (std::ranges::none_of(entry.voters, stays) && std::ranges::none_of(members(), has_room))
        cluster_.start(cluster_.add({}));
    }
    for (auto& [name, node] : cluster_.nodes) {
      if (node.retired && members().contains(name)) cluster_.reap(name);
      if (!node.retired && !node.joins && !cluster_.is_member(node)) cluster_.retire(node);
    }
    const auto votes = [this](const auto& one) {
      return one.second.voter && !cluster_.catalog().leaving.contains(one.first);
    };
    if (std::ranges::none_of(members(), votes)) cluster_.start(cluster_.add({}));
  }
  void recover_main() {
    std::vector<Node*> survivors;
    for (auto& [name, node] : cluster_.nodes)
      if (!node.retired && node.main->cluster != 0) survivors.push_back(&node);
    survivors.front()->flags.read_replica = false;
    cluster_.recover_main(survivors);
    for (Node* const node : survivors) cluster_.start(*node);
  }

  std::string unfinished() {
    const Catalog& catalog = cluster_.catalog();
    if (cluster_.leader() == nullptr) return "main has no leader";
    if (!catalog.leaving.empty()) return catalog.leaving.begin()->first + " is still leaving";
    for (auto& [name, node] : cluster_.nodes) {
      if (node.retired ? members().contains(name) : !cluster_.is_member(node)) return name + " has not joined or left";
      if (!node.retired && node.process == nullptr) return name + " is down";
      if (!node.retired && !node.process->unready().empty()) return name + ": " + node.process->unready();
      for (const auto& [id, directory] : cluster_.disk(node)) {
        const Entry* const entry = catalog.find(id);
        const bool orphan = entry == nullptr && cluster_.invariants().of(id).rewound && !directory.replica->running();
        if (!orphan && (entry == nullptr || !entry->wants(name))) return name + " keeps a copy of " + label(id);
      }
    }
    std::map<NodeId, int> leaders;
    for (const auto& [name, entry] : catalog.databases) {
      const Replica* const leader = cluster_.leader(entry.id, entry.recovery);
      if (const std::string left = unfinished(entry, leader); !left.empty()) return label(entry.id) + " " + left;
      ++leaders[leader->machine.name];
    }
    for (const auto& [name, entry] : catalog.databases)
      for (const NodeId& node : entry.voters)
        if (leaders[node] + 2 <= leaders[cluster_.leader(entry.id, entry.recovery)->machine.name])
          return label(entry.id) + " should be led by " + node;
    return {};
  }
  std::string unfinished(const Entry& entry, const Replica* leader) {
    if (entry.state != State::Ready || entry.check_quorum) return "is " + std::string(name_of(entry.state));
    if (leader == nullptr) return "has no leader";
    const Record& group = leader->record;
    if (group.nodes(true) != entry.voters || group.nodes(false) != entry.learners) return "differs from the catalog";
    if (group.max_bytes != entry.max_bytes) return "has another quota";
    for (const auto& [node, member] : group.members) {
      const Replica* const copy = leader->reach(member.id);
      if (copy == nullptr || copy->log.empty() || !members().contains(node)) return "has no copy on " + node;
      if (entry.replicas == 0 && member.voter != members().at(node).voter) return "has the wrong role on " + node;
    }
    if (entry.replicas != 0 && group.members.size() > entry.replicas) return "has too many copies";
    for (const auto& [node, member] : members()) {
      if (!could_take(node, entry)) continue;
      if (entry.replicas == 0 || entry.voters.size() < entry.replicas) return "should also be on " + node;
      for (const NodeId& fuller : entry.voters)
        if (!entry.pinned && count(fuller) >= count(node) + 2) return "should move to " + node;
    }
    return {};
  }

  void write_everywhere() {
    const auto missing = std::make_shared<int>(0);
    for (const auto& [name, entry] : cluster_.catalog().databases)
      for (const auto& [via, member] : members()) {
        ++*missing;
        cluster_.write(cluster_.nodes.at(via), name,
                       [missing, id = entry.id](DatabaseId written) { *missing -= written == id ? 1 : 0; });
      }
    world_.run_for(100);
    world_.require(*missing == 0, "a node accepts no writes after convergence");
  }

  Cluster& cluster_;
  World& world_;
};

}  // namespace rq::coordination::model
