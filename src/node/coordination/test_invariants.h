// For model_test.cc: what must hold at every moment. It judges by the true state of all logs and disks, and uses none
// of the rules.
//
//   1. An ID is founded once, and a recovery number is used once.
//   2. Files go only after a drop, a committed removal of the copy, or a recovery whose group has had a leader.
//   3. An acknowledged write stays, unless the operator drops the database, or recovers it and no surviving copy has
//      the write. Copies survive on the nodes that report, and after peers.json on all nodes that it names.
//   4. No write is acknowledged after a drop without ?force has completed, unless a removed node keeps running.
//   5. A group that acknowledges writes has at least a majority of the wanted number of voters. A move does not take it
//      below the wanted number.
//   6. A node that /remove lets go votes in no database.
//   7. No database is placed on a node that reports that it is full.
#pragma once

#include "base/strings.h"
#include "catalog/request_rules.h"
#include "coordination/test_raft.h"

namespace rq::coordination::model {

// DATA/databases/ID/
struct Directory {
  std::shared_ptr<Replica> replica;
  std::uint32_t recovery = 0;
  bool learner = false, recovering = false;
};
using Disk = std::map<DatabaseId, Directory>;

class Invariants {
 public:
  struct History {
    std::map<std::size_t, const LogEntry*> acknowledged;  // by index
    std::uint32_t recovery = 0;                           // of the group that must have them
    std::map<std::uint32_t, Record> groups;               // committed, by recovery
    std::set<std::uint32_t> founded;
    std::map<std::uint32_t, std::set<const LogEntry*>> surviving;  // when each recovery was proposed
    std::size_t fewest_wanted = SIZE_MAX;
    bool drop_requested = false, doomed = false, forced = false, gone = false;
    bool damaged = false;       // a fault has destroyed a member, so the group may need POST recover
    bool lost_a_voter = false;  // ever
    bool rewound = false;       // peers.json has taken it from the catalog, which leaves its files to the operator
    bool awaits_all = false;    // after peers.json, until the operator gives up on nodes with POST recover
  };

  Invariants(World& world, const std::map<NodeId, Disk>& disks) : world_(world), disks_(disks) {}

  [[nodiscard]] const Record& main() const { return main_; }
  [[nodiscard]] const Catalog& catalog() const { return *main_.catalog; }
  History& of(DatabaseId id) { return histories_[id]; }

  void founded(const Replica& replica) {
    require(of(replica.database).founded.insert(replica.recovery).second, replica.database, "was founded twice");
  }
  void trashed(DatabaseId id, const Directory& directory) {
    const History& history = of(id);
    require(history.doomed || history.groups.upper_bound(directory.recovery) != history.groups.end(), id,
            "lost a copy to the trash without a drop or a recovery");
  }
  void deleted(DatabaseId id, const Directory& directory) {
    const auto group = of(id).groups.find(directory.recovery);
    require(group != of(id).groups.end() && !group->second.votes(directory.replica->id), id,
            "had a voter that deleted its copy");
  }
  // A fault takes the node's copies away permanently.
  void destroyed(const NodeId& node) {
    for (const auto& [id, directory] : disks_.at(node)) {
      const auto group = of(id).groups.find(directory.recovery);
      if (group == of(id).groups.end() || group->second.find(directory.replica->id) != nullptr)
        of(id).damaged = of(id).lost_a_voter = true;
    }
  }
  void reaped(const NodeId& node) { departed_.insert(node); }
  void lets_go(const NodeId& node) {
    for (const auto& [name, entry] : catalog().databases) {
      const auto group = of(entry.id).groups.find(entry.recovery);
      const auto copy = disks_.at(node).find(entry.id);
      if (entry.state == State::Ready && group != of(entry.id).groups.end() && copy != disks_.at(node).end())
        require(!group->second.votes(copy->second.replica->id), entry.id, "still needs the removed " + node);
    }
  }

  // The coordinator proposes `next` while it has the request. The operator answers for what that explains.
  void requested(const Request& request, const Catalog& before, const Catalog& next) {
    if (request.kind == Request::Kind::RemoveNode && next.leaving.contains(request.name))
      departed_.insert(request.name);
    const Entry* const old = before.find(request.name);
    const Entry* const entry = old == nullptr ? nullptr : next.find(old->id);
    if (old == nullptr || (entry != nullptr && *entry == *old)) return;
    History& history = of(old->id);
    if (request.kind == Request::Kind::Recover && entry != nullptr && entry->state == State::Recovering &&
        entry->founder.empty() && !entry->check_quorum)
      history.awaits_all = false;
    if (request.kind != Request::Kind::Drop || (entry != nullptr && entry->state != State::Dropping)) return;
    history.drop_requested = true;
    // Whoever drops a lost database has already declared its unreachable nodes dead.
    history.forced |= entry == nullptr && (request.force || old->state == State::Lost);
  }
  void proposed(const Catalog& before, const Catalog& next, const Observed& observed) {
    for (const auto& [name, entry] : next.databases) {
      const Entry* const old = before.find(entry.id);
      if (old != nullptr && old->recovery != entry.recovery)
        of(entry.id).surviving[entry.recovery] = surviving_writes(*old, observed);
      if (old != nullptr && old->state != State::Lost && entry.state == State::Lost)
        require(surviving_writes(*old, observed).empty(), entry.id, "was declared lost although a copy survives");
      for (const auto& [node, report] : observed.reports)
        if (entry.state != State::Dropping && entry.wants(node) && (old == nullptr || !old->wants(node)))
          require(next.count_on(node) <= report.capacity, entry.id, "was placed on the full node " + node);
    }
  }

  void committed(const Replica& leader) {
    const LogEntry& entry = *leader.log[leader.commit - 1];
    if (entry.is_change())
      world_.step(leader.machine, "committed",
                  label(leader.database) + " voters=[" + joined(leader.record.nodes(true)) + "] learners=[" +
                      joined(leader.record.nodes(false)) + "]");
    std::size_t& known = commits_[leader.cluster];
    if (leader.commit <= known) return;  // a new leader learns what its predecessor knew
    known = leader.commit;
    leader.database ? committed_in_database(leader, entry) : committed_in_main(leader);
  }
  void recovered_main(const Replica& newest) {
    CatalogPtr kept = newest.record.catalog;
    for (const auto& entry : newest.log)
      if (entry->catalog && entry->catalog->version > kept->version) kept = entry->catalog;
    main_.members = newest.record.members;
    if (kept->version < catalog().version) {
      world_.note("operator", "rewinds the catalog", "to v" + std::to_string(kept->version));
      main_.catalog = kept;
      for (auto& [id, history] : histories_) {
        history.rewound |= kept->find(id) == nullptr;
        history.gone &= kept->was_dropped(id);
      }
    }
    for (auto& [id, history] : histories_) {
      history.damaged = history.doomed;
      history.awaits_all = true;
    }
  }

 private:
  void require(bool condition, DatabaseId id, const std::string& otherwise) {
    if (!condition) world_.require(false, label(id) + " " + otherwise);
  }

  std::set<const LogEntry*> surviving_writes(const Entry& entry, const Observed& observed) {
    std::set<const LogEntry*> writes;
    const History& history = of(entry.id);
    for (const auto& [node, member] : observed.members) {
      const auto directory = disks_.at(node).find(entry.id);
      if (directory == disks_.at(node).end()) continue;
      if (!history.awaits_all && !entry.wants(node) && !observed.reports.contains(node)) continue;
      const Log& log = directory->second.replica->log;
      for (const auto& [index, write] : history.acknowledged)
        if (index <= log.size() && log[index - 1].get() == write) writes.insert(write);
    }
    return writes;
  }

  void committed_in_main(const Replica& leader) {
    main_.members = leader.record.members;
    if (leader.record.catalog->version <= catalog().version) return;
    const CatalogPtr before = std::exchange(main_.catalog, leader.record.catalog);
    for (const auto& [name, entry] : before->databases) {
      if (catalog().find(entry.id) != nullptr) continue;
      History& history = of(entry.id);
      world_.note("catalog", history.drop_requested ? "dropped" : "abandoned", label(entry.id));
      require(history.drop_requested || history.acknowledged.empty(), entry.id, "was abandoned with its writes");
      history.doomed = history.gone = true;
    }
    for (const auto& [name, entry] : catalog().databases) {
      const Entry* const old = before->find(entry.id);
      if (old == nullptr || *old != entry) changed(old, entry);
    }
  }
  void changed(const Entry* old, const Entry& entry) {
    world_.note("catalog", std::string(name_of(entry.state)),
                label(entry.id) + " v" + std::to_string(entry.changed) + " voters=[" + joined(entry.voters) +
                    "] learners=[" + joined(entry.learners) + "] founder=" + entry.founder +
                    " recovery=" + std::to_string(entry.recovery) + (entry.check_quorum ? " check_quorum" : ""));
    History& history = of(entry.id);
    history.doomed |= entry.state == State::Dropping;
    if (entry.state != State::Dropping) history.fewest_wanted = std::min(history.fewest_wanted, entry.voters.size());
    if (entry.state == State::Ready && !entry.check_quorum) history.awaits_all = false;
    if (old == nullptr || old->recovery == entry.recovery) return;
    history.recovery = entry.recovery;
    const std::set<const LogEntry*>& surviving = history.surviving.at(entry.recovery);
    if (std::erase_if(history.acknowledged, [&](const auto& write) { return !surviving.contains(write.second); }) != 0)
      world_.note("catalog", "a recovery lost writes", label(entry.id));
  }

  void committed_in_database(const Replica& leader, const LogEntry& entry) {
    const DatabaseId id = leader.database;
    History& history = of(id);
    Record& group = history.groups[leader.recovery];
    const bool shrank = entry.kind == LogEntry::Kind::Remove && group.votes(entry.member.id);
    group = leader.record;
    const std::size_t voters = group.nodes(/*voters=*/true).size();
    if (shrank && !history.lost_a_voter && !departed_.contains(entry.node))
      require(voters >= history.fewest_wanted, id, "removed a voter before it had a replacement");
    const bool acknowledges = entry.kind == LogEntry::Kind::Write && entry.term == leader.term;
    // A group that a recovery has replaced may continue in a partition. The operator has declared it dead.
    if (leader.recovery != history.recovery) return;
    if (acknowledges) {
      const bool outsider = overlap(group.nodes(/*voters=*/true), departed_) != 0;
      require(!history.gone || history.forced || outsider, id, "acknowledged a write after it was dropped");
      require(history.lost_a_voter || 2 * voters > history.fewest_wanted, id, "acknowledged with too few voters");
      history.acknowledged[leader.commit] = &entry;
      kept_.push_back(leader.log[leader.commit - 1]);
    }
    for (const auto& [index, write] : history.acknowledged)
      require(index <= leader.log.size() && leader.log[index - 1].get() == write, id, "lost an acknowledged write");
  }

  World& world_;
  const std::map<NodeId, Disk>& disks_;
  Record main_{.catalog = std::make_shared<const Catalog>()};
  std::map<std::uint64_t, std::size_t> commits_;  // by cluster
  std::map<DatabaseId, History> histories_;
  Nodes departed_;
  Log kept_;  // so that the address of a write is never reused
};

}  // namespace rq::coordination::model
