#include "cluster/recovery_rules.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace rq::cluster {
namespace {

using Kind = RecoveryStep::Kind;
using Stage = RecoveryReport::Stage;

RecoveryStep wait(std::string why) { return {.kind = Kind::Wait, .why = std::move(why)}; }

// Whether taking the log of `winner` would cost `other` an entry that was committed.
bool would_lose(const RecoveryReport& other, const RecoveryReport& winner) {
  if (!other.log.has_data()) return false;
  // Separate clusters use the same terms and indexes for different entries.
  const bool foreign = !other.lineage.empty() && !winner.lineage.empty() &&
                       std::ranges::count(winner.lineage, other.lineage.back()) == 0;
  return foreign || !winner.log.contains(other.log.committed);
}

class Decision {
 public:
  explicit Decision(const RecoveryFacts& facts) : facts_(facts), own_(facts.own) {
    RQ_ASSERT(own_.stage == Stage::Pending || own_.stage == Stage::Recovered);
    for (const store::Peer& peer : facts.file) {
      const RecoveryReport* report = report_of(peer.id);
      if (report != nullptr) highest_ = std::max(highest_, report->number);
      if (report != nullptr && report->stage != Stage::OlderVersion)
        heard_.push_back({&peer, report});
      else
        silent_.push_back(&peer);
    }
  }

  RecoveryStep next() const {
    if (own_.cluster != 0 && highest_ > own_.number) return apply();
    if (own_.stage == Stage::Pending && own_.cluster != 0) return ignore_or_apply();
    if (const Heard* running = newest([](const Heard& node) { return node.report->has_leader; }))
      return beside_leader(*running);
    if (older_quorum()) return {.kind = Kind::Start};
    if (std::string why = obstacle(); !why.empty()) return wait(std::move(why));
    for (const Heard& node : heard_) {
      // Its next step may change the number; and an empty node that is left behind would need permission to join.
      const bool undecided = node.report->stage == Stage::Pending &&
                             (node.report->cluster != 0 || (own_.stage == Stage::Recovered && !has_run()));
      if (undecided) return wait("waiting for " + node.peer->id + " to apply the peers file");
    }
    const Heard* best = winner();
    if (own_.stage == Stage::Recovered)
      return {.kind = Kind::Start, .floor = best != nullptr ? best->report->log.last : replica::LogPoint{}};
    if (has_run())
      return wait(
          "this node is empty, and the others have no leader; if their quorum is lost, restart them with "
          "this peers file");
    return {.kind = best != nullptr ? Kind::Enter : Kind::ApplyEmpty, .number = std::max(highest_, 1U)};
  }

 private:
  struct Heard {
    const store::Peer* peer;
    const RecoveryReport* report;
  };

  const RecoveryReport* report_of(const std::string& id) const {
    if (id == facts_.self) return &own_;
    const std::optional<RecoveryReport>& report = facts_.peers.at(id).report;
    return report ? &*report : nullptr;
  }
  bool in_own_cluster(const RecoveryReport& report) const {
    if (report.stage == Stage::OlderVersion) return own_.number != 0 && report.number == own_.number;
    return own_.cluster != 0 && report.cluster == own_.cluster;
  }
  bool takes_part(const Heard& node) const {
    return node.report->stage != Stage::Running || (own_.stage == Stage::Recovered && in_own_cluster(*node.report));
  }
  // Whether the latest recovery with this file has produced a running cluster.
  bool has_run() const {
    return highest_ != 0 && std::ranges::any_of(heard_, [this](const Heard& node) {
             return node.report->stage == Stage::Running && node.report->number == highest_;
           });
  }
  template <class Predicate>
  const Heard* newest(Predicate among) const {
    const Heard* best = nullptr;
    for (const Heard& node : heard_)
      if (among(node) && (best == nullptr || node.report->log.last > best->report->log.last)) best = &node;
    return best;
  }
  // Null: no voter that takes part has data.
  const Heard* winner() const {
    return newest(
        [this](const Heard& node) { return !node.peer->non_voter && takes_part(node) && node.report->log.has_data(); });
  }
  std::size_t file_quorum() const {
    return static_cast<std::size_t>(std::ranges::count(facts_.file, false, &store::Peer::non_voter)) / 2 + 1;
  }
  // Nodes of an older version cannot be compared with; if they are a quorum they elect a leader regardless.
  bool older_quorum() const {
    const auto count = std::ranges::count_if(silent_, [this](const store::Peer* peer) {
      const RecoveryReport* report = report_of(peer->id);
      return !peer->non_voter && report != nullptr && in_own_cluster(*report);
    });
    return static_cast<std::size_t>(count) >= file_quorum();
  }
  RecoveryStep apply() const { return {.kind = Kind::Apply, .number = std::max(highest_, facts_.next_number)}; }
  std::string silence_of(const std::string& id) const {
    const RecoveryPeer& peer = facts_.peers.at(id);
    return id + " (" + (peer.report ? "runs an older version, upgrade it" : peer.error) + ")";
  }

  // Rule 5.
  RecoveryStep ignore_or_apply() const {
    replica::LogPoint committed = own_.log.committed;
    std::size_t members = 0;
    std::string awaited;
    for (const std::string& id : own_.voters) {
      const RecoveryReport* report = report_of(id);
      if (report == nullptr && !facts_.peers.at(id).overdue) awaited = id;
      if (report == nullptr || !in_own_cluster(*report)) continue;
      if (report->has_leader) return {.kind = Kind::Ignore};
      committed = std::max(committed, report->log.committed);
      // If all nodes were stopped and given a file that they have not used before, the operator wants a recovery.
      if (id == facts_.self || own_.number != 0 || report->stage == Stage::Running) ++members;
    }
    if (!awaited.empty()) return wait("waiting for " + silence_of(awaited));
    if (members > own_.voters.size() / 2) return {.kind = Kind::Ignore, .floor = committed};
    // A repeated file is applied only when that will succeed: until then the missing members may still return.
    std::string why = own_.number != 0 ? obstacle() : "";
    return why.empty() ? apply() : wait(std::move(why));
  }

  RecoveryStep beside_leader(const Heard& running) const {
    const std::string& id = running.peer->id;
    if (own_.stage == Stage::Pending) return {.kind = Kind::Join};
    if (!in_own_cluster(*running.report))
      return wait(id + " still runs in a cluster that has a leader; restart it with this peers file, or empty this " +
                  "node's data directory to rejoin that cluster");
    if (!would_lose(own_, *running.report)) return {.kind = Kind::Start};
    return wait("this node has committed writes that the recovered cluster of " + id + " lacks; to keep them, stop " +
                "all nodes, empty the other data directories and recover again; to discard them, empty this one");
  }

  // Rules 1 and 3. Empty: there is none.
  std::string obstacle() const {
    const Heard* best = winner();
    if (std::string why = missing_nodes(best); !why.empty()) return why;
    std::size_t voters = 0;
    std::string without_file;
    for (const Heard& node : heard_) {
      const std::string& id = node.peer->id;
      if (!node.peer->non_voter && takes_part(node)) ++voters;
      if (!node.peer->non_voter && !takes_part(node)) without_file += (without_file.empty() ? "" : ", ") + id;
      if (!node.report->log.has_data()) continue;
      const bool newer = best == nullptr || node.report->log.last > best->report->log.last;
      if (newer && !node.peer->non_voter)
        return id + " has the newest data but was not started with this peers file; restart it with the file";
      if (best != nullptr && !would_lose(*node.report, *best->report)) continue;
      if (newer)
        return "the non-voter " + id + " has committed writes that no voter has; make it a voter in the peers file " +
               "on all nodes, or remove it from the file to discard them";
      return id + " has committed writes that " + best->peer->id + " lacks, although the log of " + best->peer->id +
             " is newer: they ran in separate clusters; empty the data directory of the one whose data is not needed";
    }
    if (voters >= file_quorum()) return {};
    if (without_file.empty()) return "waiting for a quorum of the voters in the peers file";
    return "waiting for " + without_file + " to be restarted with this peers file";
  }

  std::string missing_nodes(const Heard* best) const {
    std::string missing;
    for (const store::Peer* peer : silent_) {
      const bool dispensable = best != nullptr && (peer->non_voter || has_earlier_quorum(*best->report));
      if (!dispensable || !facts_.peers.at(peer->id).overdue)
        missing += (missing.empty() ? "" : ", ") + silence_of(peer->id);
    }
    if (missing.empty()) return {};
    return "waiting for " + missing + ", which may have newer data; start each, even with an empty data directory, " +
           "or remove it from the peers file on all nodes";
  }

  // Every committed entry is then in one of the logs that were heard of.
  bool has_earlier_quorum(const RecoveryReport& best) const {
    const auto count = std::ranges::count_if(heard_, [&](const Heard& node) {
      return node.report->log.has_data() && std::ranges::count(best.voters, node.peer->id) != 0;
    });
    return static_cast<std::size_t>(count) > best.voters.size() / 2;
  }

  const RecoveryFacts& facts_;
  const RecoveryReport& own_;
  std::vector<Heard> heard_;                // nodes in the file that reported their log, including this one
  std::vector<const store::Peer*> silent_;  // the other nodes in the file
  std::uint32_t highest_ = 0;               // recovery number
};

}  // namespace

RecoveryStep next_recovery_step(const RecoveryFacts& facts) { return Decision(facts).next(); }

}  // namespace rq::cluster
