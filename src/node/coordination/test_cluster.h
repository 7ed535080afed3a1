// For model_test.cc: a cluster, and what operators, clients and faults can do to it.
#pragma once

#include "base/strings.h"
#include "coordination/test_process.h"

namespace rq::coordination::model {

struct Node {
  Machine machine;
  Flags flags;
  std::shared_ptr<Replica> main;
  std::vector<std::unique_ptr<Process>> processes;  // those that have crashed too, because events refer to them
  Process* process = nullptr;                       // null: it is down
  bool joins = false;                               // it asks to be added to `main` until it is a member
  bool retired = false;                             // it never starts again with this disk
};

class Cluster {
 public:
  Cluster(std::uint64_t seed, bool trace, Reached& reached, const std::vector<Flags>& founders)
      : env_{.world = World(seed, trace, reached)} {
    std::vector<Node*> all;
    all.reserve(founders.size());
    for (const Flags& flags : founders) all.push_back(&add(flags));
    all.front()->main->record.catalog = std::make_shared<const Catalog>();
    recover_main(all);
    admit_joiners();
  }

  // A callback that is destroyed before it has run reports an error, for which it needs its process and the machines.
  ~Cluster() {
    for (auto& [name, node] : nodes) crash(node);
    world().drop_events();
    for (auto& [name, node] : nodes) node.processes.clear();
  }
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  int& foundings_to_refuse() { return env_.foundings_to_refuse; }
  World& world() { return env_.world; }
  Invariants& invariants() { return env_.invariants; }
  const Catalog& catalog() { return invariants().catalog(); }
  Disk& disk(const Node& node) { return env_.disks.at(node.machine.name); }
  bool is_member(const Node& node) { return invariants().main().find(node.main->id) != nullptr; }
  // The leader with the highest term. 0: of `main`.
  Replica* leader(DatabaseId id = {}, std::uint32_t recovery = 0) {
    Replica* best = nullptr;
    for (const auto& [raft_id, replica] : env_.replicas.running)
      if (replica->database == id && replica->recovery == recovery && replica->leads() &&
          (best == nullptr || replica->term > best->term))
        best = replica;
    return best;
  }

  Node& add(Flags flags) {
    const NodeId name = "n" + std::to_string(nodes.size() + 1);
    Node& node = nodes[name];
    node.machine.name = name;
    node.flags = flags;
    env_.disks[name];
    env_.listeners[name] = {&node.machine,
                            [&node](const auto& call, const auto& reply) { node.process->receive(call, reply); }};
    wipe(node);
    return node;
  }
  void start(Node& node) {
    if (node.process != nullptr || node.retired) return;
    world().note(node.machine.name, "starts");
    node.machine.up = true;
    node.process = node.processes.emplace_back(std::make_unique<Process>(env_, node.main, node.flags)).get();
  }
  void crash(Node& node) {
    if (node.process == nullptr) return;
    world().note(node.machine.name, "crashes");
    node.main->stop();
    for (const auto& [id, directory] : disk(node)) directory.replica->stop();
    node.machine.up = false;
    node.machine.frozen_until = 0;
    ++node.machine.life;
    std::exchange(node.process, nullptr)->stop();
  }
  void retire(Node& node) {
    crash(node);
    world().note(node.machine.name, "is retired");
    invariants().destroyed(node.machine.name);
    disk(node).clear();
    node.retired = true;
  }
  // It keeps its node ID, and joins when it starts.
  void wipe(Node& node) {
    if (node.main) retire(node);
    node.main = std::make_shared<Replica>(env_.replicas, node.machine, DatabaseId{});
    node.retired = false;
    node.joins = true;
  }
  void reap(const NodeId& node) {
    Replica* const main = leader();
    if (main == nullptr) return;
    world().note(node, "is reaped");
    invariants().reaped(node);
    main->remove(node);
  }
  // peers.json. The survivors continue from the newest log among them; the other nodes are gone.
  void recover_main(const std::vector<Node*>& survivors) {
    std::map<NodeId, Member> members;
    for (const Node* const node : survivors)
      members[node->machine.name] = {RaftId{world().rng.next()}, node->flags.read_replica, !node->flags.read_replica};
    for (auto& [name, node] : nodes) members.contains(name) ? crash(node) : retire(node);
    const auto end = [](const Node* node) {
      const Log& log = node->main->log;
      return std::pair(log.empty() ? 0 : log.back()->term, log.size());
    };
    Replica& newest = *std::ranges::max(survivors, {}, end)->main;
    const std::uint64_t cluster = world().rng.next();
    newest.reconfigure(cluster, members);
    for (Node* const node : survivors) {
      Replica& main = *node->main;
      if (main.commit > newest.commit || main.cluster == 0) main.record = newest.record;
      main.commit = std::min(main.commit, newest.commit);
      main.log = newest.log;
      main.term = std::max(main.term, newest.term);
      main.reconfigure(cluster, members);
      main.stalled_until = 0;
      node->joins = false;
    }
    world().note("operator", "recovers main", joined(newest.record.nodes(/*voters=*/true)));
    invariants().recovered_main(newest);
  }

  // At any member that runs. `done` does not run if that crashes.
  void request(const Request& request, const Done& done = nullptr) {
    constexpr std::array kNames = {"PUT", "PATCH", "DELETE", "POST recover", "/remove"};
    std::vector<Node*> running;
    for (auto& [name, node] : nodes)
      if (node.process != nullptr && world().now >= node.machine.frozen_until && is_member(node))
        running.push_back(&node);
    const std::string kind = kNames.at(static_cast<std::size_t>(request.kind));
    const auto finish = [this, kind, name = request.name, done](const Result<>& result) {
      world().note("operator", kind + (result ? " succeeded" : " failed"),
                   name + (result ? "" : ": " + result.error().text()));
      if (!result && result.error().code == Errc::LeadershipLost) world().note("operator", "unknown outcome");
      if (done) done(result);
    };
    if (running.empty()) return finish(fail(Errc::LeaderNotFound));
    world().any_of(running)->process->request(request, finish);
  }

  // As the router does it: the node's own copy, else that of another node, else its own as the last resort. The copy
  // forwards to its leader, whose catalog is not consulted. `done` gets the database that acknowledged the write.
  void write(Node& via, const std::string& name, const std::function<void(DatabaseId)>& done = nullptr) {
    if (via.process == nullptr || world().now < via.machine.frozen_until) return;
    const NodeFacts facts = via.process->facts();
    const Entry* const entry = facts.catalog.find(name);
    if (entry == nullptr || entry->state != State::Ready) return;
    Replica* copy = via.process->serving(*entry, /*last_resort=*/false);
    for (const NodeId& other : nodes_to_ask(facts, *entry))
      if (copy == nullptr) copy = relay(via, nodes.at(other), entry->id);
    if (copy == nullptr) copy = via.process->serving(*entry, /*last_resort=*/true);
    if (Replica* const to = copy == nullptr ? nullptr : copy->reach(copy->leader()))
      to->propose({.kind = LogEntry::Kind::Write}, [done, id = to->database](const Result<>& result) {
        if (result && done) done(id);
      });
  }

  std::map<NodeId, Node> nodes;

 private:
  static Replica* relay(const Node& from, const Node& to, DatabaseId id) {
    if (!World::connected(from.machine, to.machine)) return nullptr;
    const NodeFacts facts = to.process->facts();
    const Entry* const entry = facts.catalog.find(id);
    return entry == nullptr ? nullptr : to.process->serving(*entry, /*last_resort=*/true);
  }
  void admit_joiners() {
    world().after(500, [this] { admit_joiners(); });
    for (auto& [name, node] : nodes) {
      node.joins &= !is_member(node);
      Replica* const main = node.joins ? leader() : nullptr;
      if (main != nullptr && main->reach(node.main->id) != nullptr)
        main->join(name, {node.main->id, node.flags.read_replica});
    }
  }

  Environment env_;
};

}  // namespace rq::coordination::model
