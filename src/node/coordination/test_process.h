// For model_test.cc: one run of a node, from its start to its crash. It gives the shipped Agent a simulated context,
// and shows the invariants what that does to `main`.
#pragma once

#include "catalog/node_rules.h"
#include "coordination/agent.h"
#include "coordination/test_copies.h"

namespace rq::coordination::model {

struct Flags {
  bool read_replica = false, database_host = false;
  std::uint32_t capacity = kDefaultCapacity;
};

class Process final : private MainGroup {
 public:
  Process(Environment& env, std::shared_ptr<Replica> main, Flags flags)
      : env_(env), world_(env.world), main_(std::move(main)), machine_(main_->machine), scheduler_(world_, machine_),
        network_(env, *main_), copies_(env, machine_, [this] { agent_.copy_changed(); }),
        agent_({.options = {.hosts = flags.database_host, .capacity = flags.capacity},
                .main = *this,
                .network = network_,
                .copies = copies_,
                .clock = scheduler_,
                .rng = world_.rng,
                .scheduler = scheduler_},
               std::bind_front(&Process::publish, this)) {
    main_->start([this] { agent_.main_changed(); });
    world_.require(agent_.start().has_value(), "a node did not start");
  }
  void stop() { agent_.stop(); }

  void receive(const Calls::Call& call, const Calls::Reply& reply) {
    const NodeId* const sender = node_of(RaftId{call.reader().raft_id()});
    if (sender == nullptr) return reply(fail(Errc::Unauthorized));
    if (!call.has_request()) return agent_.receive(call, *sender, reply);
    agent_.receive(call, *sender,
                   Calls::Reply([reply, held = hold(*from(call.request()))](const auto& result) { reply(result); }));
  }
  void request(const Request& request, const Done& done) {
    agent_.request(request, std::chrono::seconds(25),
                   [&machine = machine_, life = machine_.life, done, held = hold(request)](const auto& outcome) {
                     if (machine.life != life) return;
                     done(!outcome ? fail(outcome.error()) : outcome->pending ? fail(Errc::Timeout) : Result<>());
                   });
  }

  [[nodiscard]] std::string unready() const { return agent_.unready(); }
  [[nodiscard]] NodeFacts facts() const { return {*snapshot_.catalog, snapshot_.status.get(), machine_.name}; }
  [[nodiscard]] Replica* serving(const Entry& entry, bool last_resort) const {
    if (!open_.contains(entry.id) || !serves(facts(), entry, snapshot_.copies.at(entry.id), last_resort))
      return nullptr;
    return env_.disks.at(machine_.name).at(entry.id).replica.get();
  }

 private:
  // MainGroup
  [[nodiscard]] const NodeId& self() const override { return machine_.name; }
  [[nodiscard]] std::uint64_t cluster_id() const override { return main_->cluster; }
  [[nodiscard]] std::vector<MainGroup::Member> members() const override {
    std::vector<MainGroup::Member> out;
    out.reserve(main_->record.members.size());
    for (const auto& [node, member] : main_->record.members) {
      const auto peer = env_.replicas.running.find(member.id);
      const bool connected = peer != env_.replicas.running.end() && World::connected(machine_, peer->second->machine);
      out.push_back({node, member.id, !member.read_replica, connected});
    }
    return out;
  }
  [[nodiscard]] std::optional<NodeId> leader() const override {
    const NodeId* const node = node_of(main_->leader());
    return node == nullptr ? std::nullopt : std::optional(*node);
  }
  [[nodiscard]] Term leading_term() const override { return Term{main_->leads() ? main_->term : 0}; }
  [[nodiscard]] EncodedCatalog applied_catalog() const override {
    const CatalogPtr& applied = main_->record.catalog;
    if (applied && applied->version != encoded_.version)
      encoded_ = {applied->version, std::make_shared<const std::string>(encode(*applied))};
    return encoded_;
  }
  [[nodiscard]] bool supports_databases() const override { return true; }
  [[nodiscard]] bool awaits_restore() const override { return false; }

  void commit(EncodedCatalog encoded, Done done) override {
    const CatalogPtr before = main_->record.catalog;
    if (encoded.version != before->version + 1) return done(fail(Errc::Busy));
    const auto next = std::make_shared<const Catalog>(*decode_catalog(*encoded.bytes));
    for (const auto& held : requests_)
      if (const auto request = held.lock()) env_.invariants.requested(*request, *before, *next);
    // A deposed coordinator decides by a catalog that is no longer in force, and commits nothing.
    if (before->version == env_.invariants.catalog().version)
      env_.invariants.proposed(*before, *next, agent_.observed());
    world_.step(machine_, "proposes", "v" + std::to_string(next->version));
    main_->propose({.kind = LogEntry::Kind::Attach, .catalog = next}, [this, next, done](const Result<>& result) {
      done(result && main_->record.catalog != next ? fail(Errc::Busy) : result);
    });
  }
  void remove_member(const NodeId& node, Done done) override {
    world_.step(machine_, "lets go", node);
    if (main_->record.catalog->version == env_.invariants.catalog().version) env_.invariants.lets_go(node);
    main_->remove(node, std::move(done));
  }

  void publish(Agent::Snapshot snapshot, const Agent::OpenCopies& open) {
    const CatalogPtr before = std::exchange(snapshot_, std::move(snapshot)).catalog;
    open_ = open;
    if (!before) return;  // the agent is being constructed
    if (before != snapshot_.catalog && snapshot_.catalog->version > applied_catalog().version)
      world_.note(machine_.name, "ahead of its log", "v" + std::to_string(snapshot_.catalog->version));
    const std::map<NodeId, Report>& reports = agent_.observed().reports;
    if (reports == reports_) return;
    for (const auto& [node, report] : reports)
      if (reports_[node] != report)
        world_.step(machine_, "report", "of " + node + " v" + std::to_string(report.version));
    reports_ = reports;
  }
  [[nodiscard]] const NodeId* node_of(RaftId id) const {
    for (const auto& [node, member] : main_->record.members)
      if (member.id == id) return &node;
    return nullptr;
  }
  // The request counts as in progress on this node while the result exists.
  std::shared_ptr<const Request> hold(const Request& request) {
    auto held = std::make_shared<const Request>(request);
    requests_.push_back(held);
    return held;
  }

  Environment& env_;
  World& world_;
  const std::shared_ptr<Replica> main_;
  const Machine& machine_;
  MachineScheduler scheduler_;
  FakeNetwork network_;
  FakeCopies copies_;
  mutable EncodedCatalog encoded_;
  std::vector<std::weak_ptr<const Request>> requests_;
  Agent::Snapshot snapshot_;
  Agent::OpenCopies open_;
  std::map<NodeId, Report> reports_;  // that the coordinator had in the last pass
  Agent agent_;
};

}  // namespace rq::coordination::model
