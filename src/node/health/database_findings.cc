#include "health/database_findings.h"

#include <algorithm>
#include <chrono>
#include <span>

#include "base/database_name.h"
#include "base/go_text.h"
#include "base/strings.h"
#include "health/backup_findings.h"
#include "health/codes.h"
#include "health/distance.h"

namespace rq::health {
namespace {

using Level = Finding::Level;

constexpr std::int64_t kBlockedSeconds = 5;
constexpr std::int64_t kToleratedLagSeconds = 60;  // of the archive, in addition to its interval

std::string seconds_text(std::int64_t seconds) { return go_duration_text(std::chrono::seconds(seconds)); }

std::string archiving_of(const Copy& copy) {
  return copy.has_history() ? "archives to " + copy.archive().settings() : "runs without -history";
}

class DatabaseCheck {
 public:
  DatabaseCheck(Findings& out, const Cluster& cluster, const Database& database)
      : out_(out), cluster_(cluster), database_(database), group_(cluster, database) {}

  void run() {
    for (const Member& member : cluster_.members) check_copy(member);
    check_blocking_write();
    check_lock_holder();
    if (!check_state()) return;
    check_quorum();
    check_intended_voters();
    check_distance();
    check_move();
    check_quota();
    check_row_locks();
    if (group_.leading != nullptr && !group_.leading->divergence().empty())
      add("diverged", "writes fail: " + group_.leading->divergence(),
          R"(see "Resolve replica divergence" in docs/operate/recovery.md)");
    if (group_.leading != nullptr) check_jobs(*group_.leading);
    if (!is_main_) return;
    compare_archives();
    check_backups(out_, cluster_, group_);
  }

 private:
  Finding& add(Code code, std::string text, std::string advice = {}) {
    out_.push_back(finding_of(code, is_main_ ? "cluster" : "database " + name_, std::move(text), std::move(advice)));
    out_.back().database = name_;
    return out_.back();
  }
  void add_history(Code code, std::string text, std::string advice = {}) {
    Finding& added = add(code, std::move(text), std::move(advice));
    if (is_main_) added.area = "history";
  }

  void check_copy(const Member& member) {
    const Database* const there = member.database(name_);
    if (there == nullptr) return;
    const std::string whose = &member == &cluster_.self() ? "this node's copy" : "the copy on node " + member.id;
    if (there->copy().quarantined())
      add("quarantined", whose + " is quarantined, because it is corrupt or has diverged",
          "it resynchronizes automatically; `GET " + prefix_ + "/db/proof` shows whether that needs an operator")
          .node = member.id;
    else if (!there->error().empty())
      add("copy_failed", whose + " has failed: " + there->error(),
          there->copy().out_of_space()
              ? "enlarge that node's disk or remove other files from it, and it continues; or, if its "
                "`GET /readyz?stop` allows that, restart it with an empty data directory"
              : "see the other findings and the log of that node; if its `GET /readyz?stop` allows that, stop it and "
                "run doctor there to check its files")
          .node = member.id;
    if (there->copy().queue_waits())
      add("queue_waits", "the queued writes on node " + member.id + " do not fit on the disks",
          "enlarge the disks or delete rows; the node retries automatically, and loses these writes if it is stopped")
          .node = member.id;
    if (const std::string& error = there->copy().restore().error(); !error.empty())
      add("restore_failing", "it serves no requests, because its restore fails on node " + member.id + ": " + error,
          "make the backup or the archive readable; the node retries automatically")
          .node = member.id;
  }

  void check_blocking_write() {
    const Copy* const copy = group_.leading != nullptr ? group_.leading : &database_.copy();
    if (copy->apply_running_seconds() < kBlockedSeconds || !copy->error().empty()) return;
    add("blocked",
        "a write has blocked all others for " + seconds_text(copy->apply_running_seconds()) + ", index " +
            std::to_string(copy->applied_index() + 1) +
            (copy->running_statement().empty() ? "" : ": " + copy->running_statement()),
        "to stop it, run `rqlite -D " + name_ + "`, find its ID with `.activity` and run `.cancel ID`; otherwise wait");
  }

  void check_lock_holder() {
    if (group_.leading == nullptr || group_.leading->lock_holder().empty()) return;
    add("lock_holder", group_.leading->lock_holder(),
        "run `.slow` in `rqlite -D " + name_ + "` for its statements, and move slow work out of that transaction");
  }

  void check_distance() {
    const std::optional<CloserVoter> closer = closer_voter(cluster_, group_, group_.leader, Load::Included);
    if (!closer) return;
    const auto in_ms = [](std::int64_t microseconds) { return std::to_string((microseconds + 999) / 1000) + " ms"; };
    add("leader_distant",
        "the leader " + group_.leader + " needs " + in_ms(closer->given_us) +
            " for a round trip to a quorum, and node " + closer->id + " only " + in_ms(closer->its_us),
        "check whether its network is saturated; otherwise run `.stepdown " + closer->id + "` in `rqlite -D " + name_ +
            "`");
  }

  // Returns whether it is ready.
  bool check_state() {
    const std::string& state = database_.state();
    if (state == "lost")
      add("lost", "it is lost: no remaining node has a copy",
          "drop it with `DELETE /databases/" + name_ + "`, create it again, and load a backup");
    else if (state == "recovering")
      add("recovering", "it is recovering from quorum loss and serves no requests",
          "wait a few seconds; if the state persists, start or remove the nodes that are down, and read the logs");
    else if (state != "ready")
      add("changing", "its state is " + state,
          "wait a few seconds; if the state persists, start the nodes that are down, and read the log of main's "
          "leader");
    return state == "ready";
  }

  void check_quorum() {
    const std::size_t voters = group_.voters.size(), live = group_.live.size();
    if (voters == 0) {
      add("no_cluster", "the node is not a member of a cluster yet",
          "start the other nodes; if they are running, read their logs and run doctor on each of them");
      return;
    }
    Names missing = group_.voters;
    std::erase_if(missing, [this](const std::string& id) { return group_.live.contains(id); });
    const std::string seen = std::to_string(live) + " of " + std::to_string(voters) + " voters reachable, " +
                             std::to_string(group_.quorum()) + " needed";
    const std::string recover = is_main_ ? R"(see "Recover from quorum loss" in docs/operate/recovery.md)"
                                         : "run `POST /databases/" + name_ + "/recover`, which can lose recent writes";
    if (live < group_.quorum())
      add("no_quorum", "no quorum: " + seen,
          "start or repair " + joined(missing) + "; after a permanent loss, " + recover);
    else if (group_.leader.empty())
      add("no_leader", seen + ", but no leader",
          "an election may be in progress: retry in a few seconds, then check the logs of " + joined(group_.voters));
    else if (live < voters && live == group_.quorum())
      add("no_redundancy", seen + ", leader " + group_.leader + ": one more failure causes quorum loss",
          "start, repair or replace " + joined(missing));
    else if (is_main_)
      add(Code::passed("quorum"), seen + ", leader " + group_.leader);
    // The voters of the other databases follow from these, or were chosen.
    if (is_main_ && (voters == 2 || voters == 4))
      add("even_voters",
          std::to_string(voters) + " voters tolerate no more failures than " + std::to_string(voters - 1),
          "use an odd number of voters");
  }

  void check_intended_voters() {
    std::int64_t intended = database_.moving() ? 0 : database_.replicas();
    for (const Member& member : cluster_.members)
      if (is_main_ && member.status) intended = std::max(intended, member.status->intended_voters());
    if (group_.voters.empty() || std::ssize(group_.voters) >= intended) return;
    const std::string count = std::to_string(group_.voters.size()) + " of the " + std::to_string(intended);
    if (is_main_)
      add("few_voters", "the cluster has only " + count + " voters of its bootstrap-expect",
          "install the missing nodes with empty data directories; if the smaller cluster is intended, lower "
          "bootstrap-expect on all nodes and restart them");
    else
      add("few_voters", "it has only " + count + " voters of its replicas option",
          "add nodes, or lower replicas with `PATCH /databases/" + name_ + "`");
  }

  void check_move() {
    if (!database_.moving()) return;
    const Names wanted(database_.nodes().begin(), database_.nodes().end());
    Names down = wanted;
    down.insert(group_.voters.begin(), group_.voters.end());
    std::erase_if(down, [this](const std::string& id) {
      const Member* const member = cluster_.find(id);
      return member != nullptr && member->is_reachable();
    });
    const std::string move = "from " + joined(group_.voters) + " to " + joined(wanted);
    if (down.empty())
      add(Code::passed("moving"), "it is moving " + move);
    else
      add("move_stuck", "its move " + move + " may be stuck, because these nodes are down: " + joined(down),
          "start them, remove a permanently lost one with `.remove ID`, or choose other nodes with `PATCH /databases/" +
              name_ + "`");
  }

  void check_quota() {
    const Copy* const copy = group_.leading;
    const std::int64_t bytes = copy != nullptr ? copy->bytes() - copy->record_bytes() : database_.bytes();
    const std::int64_t quota = database_.max_bytes();
    if (is_near(bytes, quota))
      add(Code::critical_if(bytes >= quota, "quota"),
          "it uses " + friendly_size(static_cast<std::uint64_t>(bytes)) + " of its quota of " +
              friendly_size(static_cast<std::uint64_t>(quota)) + "; writes that would exceed the quota fail",
          "raise max_bytes with `PATCH /databases/" + name_ + "`, or delete rows and run VACUUM");
  }

  void check_row_locks() {
    if (group_.leading == nullptr || group_.leading->row_lock_obstacle().empty()) return;
    add("row_locks_unused",
        "row_locks is on, but write transactions run one at a time because of " + group_.leading->row_lock_obstacle(),
        R"(see "What stays serial" in docs/reference/locking.md; to keep the schema, run `PRAGMA row_locks=OFF`)");
  }

  void check_jobs(const Copy& copy) {
    const auto retry = [](const std::string& flag) {
      return "check the destination and the credentials of " + flag + "; the leader retries automatically";
    };
    const std::string fails = " fails on the leader " + group_.leader + ": ";
    if (!copy.backup().error().empty())
      add("backup_failing", "the automatic backup" + fails + copy.backup().error(), retry("-auto-backup"));
    if (!copy.cdc().error().empty())
      add("cdc_failing", "CDC delivery" + fails + copy.cdc().error(), retry("-cdc-config"));
    for (const auto& [job, flag] : {std::pair(&copy.backup(), "-auto-backup"), std::pair(&copy.history(), "-history")})
      if (job->error().empty() && !job->catalog_error().empty())
        add("catalog_unsaved",
            "the leader " + group_.leader + " cannot save the list of databases: " + job->catalog_error(),
            std::string("check that the destination of ") + flag + " allows writes under databases/")
            .area = "databases";
    if (copy.has_history())
      check_archive(copy.archive(), copy.history().error().empty() ? "" : fails + copy.history().error());
    if (copy.has_test_restore()) check_test_restore(copy.test_restore());
  }

  void check_archive(const pb::health::Archive& archive, const std::string& fails) {
    const std::int64_t seconds = archive.unrestorable_seconds();
    const std::string lag = seconds == 0
                                ? "all writes older than a second are restorable"
                                : "the oldest write that is not restorable is " + seconds_text(seconds) + " old";
    if (!fails.empty())
      add_history("history_failing", "archiving" + fails + "; " + lag,
                  "check the destination and the credentials in the -history file; the leader retries automatically");
    else if (seconds > archive.interval_seconds() + kToleratedLagSeconds)
      add_history("history_lags", lag,
                  "`GET " + prefix_ +
                      "/db/history` shows whether a base backup is being uploaded; otherwise check the "
                      "leader's connection to the archive");
    else if (is_main_)
      add_history(Code::passed("history_lags"), lag);
    if (!archive.damage().empty())
      add_history("history_damaged", "some past states are not restorable: " + archive.damage(),
                  "make sure that no lifecycle rule or person deletes files of the archive; `rqlited history list` "
                  "shows the remaining ranges");
    if (!archive.gap().empty())
      add_history("history_gap", "the states " + archive.gap() + " are not restorable",
                  "later states are, and include those writes; to prevent another gap, check the speed of the storage "
                  "and why the leader changed, and raise -history-backlog");
    // Otherwise the timeline with the data is not this cluster's.
    if (!archive.contested_timeline().empty() && !has_abandoned_timeline(cluster_))
      add_history("history_contested",
                  "a restore must name this cluster's timeline, " + archive.contested_timeline() +
                      ", because the archive has one that is unreadable or from another cluster",
                  "record that ID for -history-timeline; `rqlited history list` shows the others");
  }

  void check_test_restore(const Job& job) {
    const std::string last = job.last_success_unix() == 0
                                 ? "no test restore has succeeded on the leader yet"
                                 : "a test restore last succeeded at " +
                                       rfc3339_text(WallTime(std::chrono::seconds(job.last_success_unix()))) + ", in " +
                                       go_duration_text(std::chrono::milliseconds(job.last_duration_ms()));
    if (!job.error().empty())
      add_history(Code::critical("test_restore"), "the last test restore failed: " + job.error() + "; " + last,
                  "the leader retries, after a new base if a file was the cause; `rqlited history verify` checks all");
    else if (job.last_success_unix() == 0)
      add_history("test_restore", last, "wait until the first one has ended");
    else
      add_history(Code::passed("test_restore"), last);
  }

  // All databases of a node have its settings.
  void compare_archives() {
    if (!database_.has_copy()) return;
    const std::string own = archiving_of(database_.copy());
    bool differ = false, archives = false, all_known = true;
    for (const Member& member : cluster_.members) {
      const Copy* const copy = member.copy(name_);
      all_known &= copy != nullptr;
      archives |= copy != nullptr && copy->has_history();
      if (copy == nullptr || archiving_of(*copy) == own) continue;
      differ = true;
      add_history("history_differs", "node " + member.id + " " + archiving_of(*copy) + ", but this node " + own,
                  "start all nodes with the same -history file: the settings of whichever node is the leader apply");
      out_.back().node = member.id;
    }
    if (archives && !differ)
      add_history(Code::passed("history_differs"), (all_known ? "every node " : "this node ") + own);
    if (archives && group_.leading != nullptr && !group_.leading->has_history())
      add_history("history_failing",
                  "nothing is being archived, because the leader " + group_.leader + " runs without -history",
                  "restart it with -history, or transfer leadership with `.stepdown` in the shell");
  }

  Findings& out_;
  const Cluster& cluster_;
  const Database& database_;
  const Group group_;
  const std::string& name_ = database_.name();
  const bool is_main_ = name_ == kMainDatabase;
  const std::string prefix_ = is_main_ ? "" : "/d/" + name_;
};

}  // namespace

void check_databases(Findings& out, const Cluster& cluster) {
  const Node& own = *cluster.self().status;
  std::int64_t healthy = 0;
  for (const Database& database : own.databases()) {
    const std::size_t before = out.size();
    DatabaseCheck(out, cluster, database).run();
    const auto is_ok = [](const Finding& finding) { return finding.level == Level::Ok; };
    healthy += database.name() != kMainDatabase && std::ranges::all_of(std::span(out).subspan(before), is_ok) ? 1 : 0;
  }
  const std::int64_t count = own.databases_size() - 1;
  if (is_near(count, own.count_max()))
    out.push_back(finding_of(
        "databases_limit", "databases",
        "the cluster has " + std::to_string(count) + " of at most " + std::to_string(own.count_max()) + " databases",
        "drop unused databases, or create new ones in another cluster"));
  if (healthy > 0)
    out.push_back({.area = "databases",
                   .text = std::to_string(healthy) + " of " + std::to_string(count) +
                           " databases besides main are ready and have no findings",
                   .code = "databases"});
}

}  // namespace rq::health
