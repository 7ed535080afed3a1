// For model_test.cc: random requests, writes and faults.
#pragma once

#include "base/strings.h"
#include "coordination/test_cluster.h"

namespace rq::coordination::model {

inline Flags random_flags(World& world) {
  return {.read_replica = world.one_in(4),
          .database_host = world.one_in(2),
          .capacity = world.one_in(5) ? static_cast<std::uint32_t>(world.between(1, 3)) : kDefaultCapacity};
}

class Chaos {
 public:
  explicit Chaos(Cluster& cluster) : cluster_(cluster), world_(cluster.world()) {}

  // Afterward the network is whole, and every node runs unless it is retired.
  void run(Ms time) {
    // Each seed has its own mix, so that rare combinations are frequent in some.
    std::vector<void (Chaos::*)()> actions = {&Chaos::create, &Chaos::create, &Chaos::alter};
    for (const auto action : {&Chaos::alter, &Chaos::drop, &Chaos::recover, &Chaos::remove, &Chaos::add, &Chaos::crash,
                              &Chaos::freeze, &Chaos::stall, &Chaos::partition, &Chaos::wipe, &Chaos::reap,
                              &Chaos::rejoin, &Chaos::recover_main, &Chaos::rewind})
      actions.insert(actions.end(), world_.one_in(2) ? 0 : static_cast<std::size_t>(world_.between(1, 3)), action);
    names_.resize(static_cast<std::size_t>(world_.between(1, 4)));
    const Ms pause = world_.between(300, 3'000);
    world_.calm = false;
    for (const Ms end = world_.now + time; world_.now < end && world_.failure.empty();) {
      (this->*world_.any_of(actions))();
      for (Ms left = world_.between(1, world_.one_in(3) ? 100 : pause); left > 0; left -= 200) {
        const std::string name = any_name();
        cluster_.write(any_node(), name);
        world_.run_for(std::min<Ms>(left, 200));
      }
    }
    world_.calm = true;
    for (auto& [name, node] : cluster_.nodes) {
      node.machine.side = 0;
      cluster_.start(node);
    }
    world_.run_for(std::max<Ms>(faults_end_ - world_.now, 0));
  }

 private:
  using Kind = Request::Kind;

  Node& any_node() { return world_.any_of(cluster_.nodes).second; }
  const std::string& any_name() { return world_.any_of(names_); }
  Ms a_while() { return world_.between(10, world_.one_in(3) ? 15'000 : 2'000); }
  Ms end_of_fault() {
    const Ms end = world_.now + a_while();
    faults_end_ = std::max(faults_end_, end);
    return end;
  }
  void start_later(Node& node) {
    world_.after(a_while(), [&cluster = cluster_, &node] { cluster.start(node); });
  }
  // Somebody must keep `main`, or there is no cluster left to check.
  bool is_dispensable(const Node& node) {
    return std::ranges::any_of(cluster_.nodes, [&](const auto& one) {
      return &one.second != &node && !one.second.retired && one.second.main->cluster != 0;
    });
  }

  void place(Kind kind) {
    Request request{.kind = kind, .name = any_name()};
    if (world_.one_in(4)) request.max_bytes = world_.rng.below(3) << 20U;
    if (world_.one_in(3))
      for (Ms i = world_.between(1, 4); i > 0; --i) request.nodes.insert(any_node().machine.name);
    else
      request.replicas = world_.one_in(2) ? 3 : world_.rng.below(6);
    cluster_.request(request);
  }
  void create() { place(Kind::Create); }
  void alter() { place(Kind::Alter); }
  void drop() { cluster_.request({.kind = Kind::Drop, .name = any_name(), .force = world_.one_in(5)}); }
  void recover() { cluster_.request({.kind = Kind::Recover, .name = any_name()}); }
  void remove() {
    if (world_.one_in(2)) cluster_.request({.kind = Kind::RemoveNode, .name = any_node().machine.name});
  }
  void add() {
    if (cluster_.nodes.size() < 7) cluster_.start(cluster_.add(random_flags(world_)));
  }

  void crash() {
    Node& node = any_node();
    cluster_.crash(node);
    if (world_.one_in(5)) node.flags.database_host = !node.flags.database_host;
    start_later(node);
  }
  void freeze() {
    Machine& machine = any_node().machine;
    machine.frozen_until = end_of_fault();
    world_.note(machine.name, "freezes", "until " + std::to_string(machine.frozen_until));
  }
  void stall() {
    Node& node = any_node();
    Disk& disk = cluster_.disk(node);
    Replica& replica = disk.empty() || world_.one_in(2) ? *node.main : *world_.any_of(disk).second.replica;
    replica.stalled_until = end_of_fault();
    world_.note(node.machine.name, "stalls",
                label(replica.database) + " until " + std::to_string(replica.stalled_until));
  }
  void partition() {
    const bool heals = world_.one_in(2);
    Nodes apart;
    for (auto& [name, node] : cluster_.nodes) {
      node.machine.side = !heals && world_.one_in(3) ? 1 : 0;
      if (node.machine.side != 0) apart.insert(name);
    }
    world_.note("network", "partition", joined(apart));
  }
  void wipe() {
    Node& node = any_node();
    if (!world_.one_in(2) || !is_dispensable(node)) return;
    cluster_.wipe(node);
    node.flags = random_flags(world_);
    start_later(node);
  }
  void reap() {
    const Node& node = any_node();
    const Replica* const main = cluster_.leader();
    if (main != nullptr && main->reach(node.main->id) == nullptr) cluster_.reap(node.machine.name);
  }
  // A node that was removed comes back with its copies, perhaps in another role.
  void rejoin() {
    for (auto& [name, node] : cluster_.nodes) {
      if (node.retired || node.joins || cluster_.is_member(node)) continue;
      world_.note(name, "rejoins");
      cluster_.crash(node);
      node.flags.read_replica = world_.one_in(3);
      node.joins = true;
      start_later(node);
    }
  }
  void recover_main() {
    std::vector<Node*> survivors;
    for (auto& [name, node] : cluster_.nodes)
      if (!node.retired && node.main->cluster != 0 && !world_.one_in(3)) survivors.push_back(&node);
    if (world_.one_in(4)) continue_with(survivors);
  }
  // Some nodes fall behind in `main` while they follow the catalog. Next time, they are the only survivors.
  void rewind() {
    std::vector<Node*> behind;
    for (auto& [name, node] : cluster_.nodes)
      if (!node.retired && node.main->cluster != 0 && node.main->stalled_until > world_.now) behind.push_back(&node);
    if (!behind.empty()) return world_.one_in(3) ? continue_with(behind) : void();
    for (auto& [name, node] : cluster_.nodes) {
      if (!world_.one_in(3)) continue;
      faults_end_ = std::max(faults_end_, node.main->stalled_until = world_.now + 10'000);
      world_.note(name, "stalls", "in main");
    }
  }
  void continue_with(const std::vector<Node*>& survivors) {
    if (survivors.empty()) return;
    survivors.front()->flags.read_replica = false;
    cluster_.recover_main(survivors);
    for (Node* const node : survivors) start_later(*node);
  }

  Cluster& cluster_;
  World& world_;
  Ms faults_end_ = 0;
  std::vector<std::string> names_ = {"a", "b", "c", "d"};
};

}  // namespace rq::coordination::model
