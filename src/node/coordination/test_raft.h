// For model_test.cc: an abstract Raft replica, for `main` and for every database. An election, and a round of
// replication, are one event each. As in replica/driver.cc, a configuration change takes effect when it is applied, one
// is pending at a time, a joiner replaces the member with its node ID, and learners are promoted automatically.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "coordination/context.h"
#include "coordination/test_world.h"

namespace rq::coordination::model {

using CatalogPtr = std::shared_ptr<const Catalog>;

struct Member {
  RaftId id;
  bool read_replica = false, voter = false;
};

// The applied state.
struct Record {
  std::map<NodeId, Member> members;
  CatalogPtr catalog;  // of `main`
  std::uint64_t max_bytes = 0;

  [[nodiscard]] const Member* find(RaftId id) const {
    for (const auto& [node, member] : members)
      if (member.id == id) return &member;
    return nullptr;
  }
  [[nodiscard]] bool votes(RaftId id) const { return find(id) != nullptr && find(id)->voter; }
  [[nodiscard]] Nodes nodes(bool voters) const {
    Nodes out;
    for (const auto& [node, member] : members)
      if (member.voter == voters) out.insert(node);
    return out;
  }
};

struct LogEntry {
  enum class Kind : std::uint8_t { Empty, Write, Quota, Attach, Join, Promote, Remove };
  Kind kind = Kind::Empty;
  NodeId node;
  Member member;
  CatalogPtr catalog;
  std::uint64_t max_bytes = 0, term = 0, cluster = 0;
  [[nodiscard]] bool is_change() const { return kind >= Kind::Attach; }
};
using Log = std::vector<std::shared_ptr<const LogEntry>>;

class Replica;
struct Replicas {
  World& world;
  std::map<RaftId, Replica*> running;
  std::function<void(const Replica& leader)> committed;  // one more entry
};

class Replica : public std::enable_shared_from_this<Replica> {
 public:
  using Kind = LogEntry::Kind;

  Replica(Replicas& all, const Machine& host, DatabaseId of)
      : machine(host), database(of), id{all.world.rng.next() | 1}, all_(all), world_(all.world) {}

  // Founds a group or recovers one, with this replica stopped.
  void reconfigure(std::uint64_t new_cluster, std::map<NodeId, Member> members) {
    cluster = new_cluster;
    id = members.at(machine.name).id;
    record.members = std::move(members);
    term += 1000;
    if (log.empty()) log.push_back(std::make_shared<const LogEntry>());
  }
  void start(std::function<void()> changed) {
    changed_ = std::move(changed);
    all_.running[id] = this;
    heard_ = world_.now - (record.members.size() == 1 ? 2 * kLease : 0);
    tick();
  }
  void stop() {
    step_down();
    all_.running.erase(id);
    changed_ = nullptr;
    scheduled_ = false;
    ++run_;
  }

  [[nodiscard]] bool running() const { return changed_ != nullptr; }
  [[nodiscard]] bool leads() const { return leader_ == id && commit > 0 && log[commit - 1]->term == term; }
  [[nodiscard]] RaftId leader() const { return leader_; }
  [[nodiscard]] Replica* reach(RaftId other) const {
    const auto found = all_.running.find(other);
    if (found == all_.running.end()) return nullptr;
    Replica& peer = *found->second;
    const bool responds = World::connected(machine, peer.machine) && world_.now >= peer.machine.frozen_until;
    return responds && (peer.cluster == cluster || peer.cluster == 0) ? &peer : nullptr;
  }

  void propose(LogEntry entry, Done done = nullptr) {
    if (leader_ != id) return finish(done, fail(Errc::NotLeader));
    if (entry.is_change())
      queued_.emplace_back(std::move(entry), std::move(done));
    else
      append(std::move(entry), std::move(done));
    replicate_soon();
  }
  void join(const NodeId& node, Member member, Done done = nullptr) {
    if (record.find(member.id) != nullptr) return finish(done, {});
    propose({.kind = Kind::Join, .node = node, .member = member}, std::move(done));
  }
  void remove(const NodeId& node, Done done = nullptr) {
    const auto member = record.members.find(node);
    if (member == record.members.end()) return finish(done, {});
    if (node != machine.name)
      return propose({.kind = Kind::Remove, .node = node, .member = member->second}, std::move(done));
    for (const NodeId& successor : record.nodes(/*voters=*/true)) transfer(successor);
    finish(done, fail(Errc::NotLeader));
  }
  void transfer(const NodeId& node) {
    const auto member = record.members.find(node);
    if (leader_ != id || member == record.members.end() || node == machine.name || !member->second.voter) return;
    if (Replica* const peer = reach(member->second.id); peer != nullptr && peer->term <= term && peer->follow(*this))
      peer->campaign(/*transferred=*/true);
  }

  const Machine& machine;
  const DatabaseId database;  // 0: `main`
  // Durable.
  RaftId id;
  std::uint64_t cluster = 0;  // 0: it has no data yet
  std::uint32_t recovery = 0;
  std::uint64_t term = 0;
  Log log;
  std::size_t commit = 0;
  Record record;

  Ms stalled_until = 0;  // it hears its leader, but stores nothing: a slow disk, or a snapshot in transit

 private:
  static constexpr Ms kLease = 1'000, kTick = 300;

  void later(Ms delay, void (Replica::*work)()) {
    world_.after(machine, delay, [self = shared_from_this(), run = run_, work] {
      if (self->run_ == run) (*self.*work)();
    });
  }
  void finish(const Done& done, const Result<>& result) {
    if (done) world_.after(machine, 0, [done, result] { done(result); });
  }
  void replicate_soon() {
    if (!std::exchange(scheduled_, true)) later(world_.mishap(5) ? kTick : world_.between(1, 10), &Replica::replicate);
  }
  void tick() {
    later(kTick, &Replica::tick);
    if (leader_ == id) return replicate();
    if (world_.now - heard_ < kLease + world_.between(0, kLease)) return;
    step_down();
    campaign(/*transferred=*/false);
  }
  template <class Predicate>
  [[nodiscard]] bool majority(Predicate counts, const NodeId& without = {}) const {
    int balance = 0;
    for (const auto& [node, member] : record.members)
      if (member.voter && node != without) balance += member.id == id || counts(member.id) ? 1 : -1;
    return balance > 0;
  }

  void campaign(bool transferred) {
    if (!record.votes(id)) return;
    std::vector<Replica*> voters{this};
    const auto end = [](const Log& of) { return std::pair(of.empty() ? 0 : of.back()->term, of.size()); };
    const auto grants = [&](RaftId other) {
      Replica* const peer = reach(other);
      if (peer == nullptr || end(peer->log) > end(log)) return false;
      if (!transferred && peer->leader_ && world_.now - peer->heard_ < kLease) return false;
      voters.push_back(peer);
      return true;
    };
    if (!majority(grants)) return;
    const std::uint64_t next = std::ranges::max(voters, {}, &Replica::term)->term + 1;
    for (Replica* const voter : voters) {
      voter->step_down();
      voter->term = next;
      voter->heard_ = world_.now;
    }
    leader_ = id;
    peers_.clear();
    world_.step(machine, "elected", label(database));
    propose({});
  }
  void step_down() {
    if (std::exchange(leader_, {}) && changed_) changed_();
    for (const auto& [index, done] : std::exchange(waiting_, {})) finish(done, fail(Errc::LeadershipLost));
    for (const auto& [entry, done] : std::exchange(queued_, {})) finish(done, fail(Errc::NotLeader));
  }

  void append(LogEntry entry, Done done) {
    entry.term = term;
    entry.cluster = cluster;
    log.push_back(std::make_shared<const LogEntry>(std::move(entry)));
    waiting_[log.size()] = std::move(done);
  }
  void append_change() {
    if (!leads() || std::any_of(log.begin() + static_cast<std::ptrdiff_t>(commit), log.end(),
                                [](const auto& entry) { return entry->is_change(); }))
      return;
    for (const auto& [node, member] : record.members)
      if (queued_.empty() && !member.voter && !member.read_replica && peers_[member.id].match == log.size())
        return append({.kind = Kind::Promote, .node = node, .member = member}, nullptr);
    if (queued_.empty()) return;
    auto [entry, done] = std::move(queued_.front());
    queued_.pop_front();
    if (!majority([this](RaftId other) { return heard_lately(other); }, entry.node))
      return finish(done, fail(Errc::BadRequest, "the reachable voters would not form a quorum"));
    append(std::move(entry), std::move(done));
  }
  bool heard_lately(RaftId other) { return world_.now - peers_[other].heard < kLease; }

  void replicate() {
    scheduled_ = false;
    if (leader_ != id) return;
    append_change();
    for (const auto& [node, member] : record.members) {
      Replica* const peer = member.id == id || world_.mishap(10) ? nullptr : reach(member.id);
      if (peer == nullptr) continue;
      if (peer->term > term) {
        term = peer->term;
        return step_down();
      }
      peers_[member.id].heard = world_.now;
      if (peer->follow(*this)) peers_[member.id].match = log.size();
    }
    if (majority([this](RaftId other) { return heard_lately(other); })) heard_ = world_.now;
    while (commit < log.size() && majority([this](RaftId other) { return peers_[other].match == log.size(); })) {
      apply();
      all_.committed(*this);
      if (const auto waiter = waiting_.extract(commit)) finish(waiter.mapped(), {});
      replicate_soon();
    }
    if (world_.now - heard_ > kLease || !record.votes(id)) step_down();
  }
  // True: its log equals the leader's.
  bool follow(const Replica& from) {
    if (leader_ != from.id) {
      step_down();
      changed_();
    }
    leader_ = from.id;
    term = from.term;
    heard_ = world_.now;
    if (world_.now < stalled_until) return false;
    if (cluster == 0) {
      cluster = from.cluster;
      record = from.record;
      commit = from.commit;
      changed_();
    }
    if (log.empty() || log.back() != from.log.back()) log = from.log;
    while (commit < from.commit) apply();
    return true;
  }
  void apply() {
    const LogEntry& entry = *log.at(commit++);
    if (entry.kind == Kind::Quota) record.max_bytes = entry.max_bytes;
    if (entry.catalog && entry.catalog->version > record.catalog->version) record.catalog = entry.catalog;
    if (entry.kind != Kind::Write) changed_();
    if (entry.cluster != cluster) return;  // from before a recovery
    const bool known = record.find(entry.member.id) != nullptr;
    if (entry.kind == Kind::Join && !known) record.members[entry.node] = entry.member;
    if (entry.kind == Kind::Promote && known) record.members.at(entry.node).voter = true;
    if (entry.kind == Kind::Remove && known) record.members.erase(entry.node);
  }

  struct Peer {
    std::size_t match = 0;
    Ms heard = -kLease;
  };
  Replicas& all_;
  World& world_;
  std::function<void()> changed_;  // null: it is stopped
  int run_ = 0;
  RaftId leader_;
  Ms heard_ = 0;  // from the leader; for a leader, from a majority
  bool scheduled_ = false;
  std::map<RaftId, Peer> peers_;
  std::deque<std::pair<LogEntry, Done>> queued_;
  std::map<std::size_t, Done> waiting_;  // by index
};

}  // namespace rq::coordination::model
