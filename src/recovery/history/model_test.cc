// Clusters archive to one store with the real Writer, packing, retention, bases and Reader. Any call to the store may
// fail or lose its response, and its caller may be suspended before it for any time while all others run. Leaders
// change, also to nodes that received a snapshot, and deposed ones keep running; clusters are cloned, recovered without
// their last entries, restored and replaced; timelines are forgotten; the clocks of the leaders and of the store jump.
//
// Invariants:
//   1. A timeline is a gapless part of one committed log, and no file is overwritten.
//   2. What a writer reports as archived or restorable is so, and every point in ranges() can be restored.
//   3. A point resolves to exactly the true state or fails. Without a timeline ID, no other candidate is hidden.
//   4. Retention removes only what precedes an agreed base that is older than `keep`, provided that one clock is right.
//   5. A leader begins a timeline only if none can be continued.
//   6. When the faults end, the present becomes restorable and retention applies.
//
// RQ_MODEL_SEEDS=N runs more seeds, RQ_MODEL_SEED=N one seed with a trace.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <deque>
#include <iostream>
#include <list>
#include <set>

#include "archive/checksum.h"
#include "archive/test_storage.h"
#include "archive/test_storage_helpers.h"
#include "base/assert.h"
#include "base/log.h"
#include "history/base_file.h"
#include "history/maintenance.h"
#include "history/reader.h"
#include "history/test_restore.h"
#include "history/test_task.h"
#include "history/test_truth.h"
#include "support/memory_disk.h"

namespace rq::history::model {
namespace {

using archive::StoredFile;
using archive::testing::MemoryStorage;
using std::chrono::milliseconds;
using Call = MemoryStorage::Call;
using Counts = std::map<std::string, int>;

constexpr int kSteps = 150;
constexpr std::int64_t kHour = 3'600'000;
constexpr std::uint64_t kEngine = 7;
constexpr std::size_t kClustersMax = 4, kNodes = 3;

enum class Role : std::uint8_t { Writer, Base, Packer, Retention, Forget, Reader };
constexpr std::array<const char*, 6> kRoleNames = {"writer", "base", "packer", "retention", "forget", "reader"};
constexpr std::array<const char*, 6> kCallNames = {"create", "upload", "read", "find", "list", "remove"};

std::string name_of(Role role) { return kRoleNames.at(static_cast<std::size_t>(role)); }
WallTime wall_time(std::int64_t ms) { return WallTime(milliseconds(ms)); }

class Model {
 public:
  Model(std::uint64_t seed, bool trace, Counts& reached) : rng_(seed), trace_(trace), reached_(reached) {
    leader_clocks_jump_ = one_in(3);
    store_clock_jumps_ = one_in(3);
    clusters_change_ = one_in(2);
    // It would take too long to write up to the end of a directory.
    if (one_in(3)) first_number_ = (1 + rng_.below(2)) * kGroupSegments - 1 - rng_.below(120);
  }

  // Returns the first violation.
  std::string run() {
    begin_first_cluster();
    for (; step_ < kSteps && violation_.empty(); ++step_) {
      act();
      resume_tasks();
    }
    faults_ = false;
    resume_tasks();
    if (violation_.empty()) check_recovery();
    return violation_;
  }

 private:
  struct Cluster;
  struct Node;

  // A storage that lets the model suspend its caller, inject faults, and judge each change.
  class Access final : public archive::Storage {
   public:
    Access(Model& model, Role role, const Node* node = nullptr)
        : model_(model), role_(role), node_(node),
          memory_(model.files_, model.store_clock_, [this](Call call, const std::string& name) {
            const MemoryStorage::Fault fault = model_.before_call(role_, call, name);
            const auto found = model_.files_.find(name);
            before_ = found == model_.files_.end() ? std::nullopt : std::optional(found->second.bytes);
            return fault;
          }) {}

    Result<> create(const std::string& name, std::string_view bytes) override {
      return judged(name, memory_.create(name, bytes));
    }
    Result<> put(const std::string& name, const archive::Metadata& metadata, std::uint64_t bytes_max,
                 backup::Source& source, const Check& before_commit) override {
      return judged(name, memory_.put(name, metadata, bytes_max, source, before_commit));
    }
    Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
      return judged(to, memory_.copy(from, to, before_commit));
    }
    Result<> remove(const std::string& name) override { return judged(name, memory_.remove(name)); }
    Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) override {
      return memory_.get(name, timeout, found, sink);
    }
    Result<StoredFile> head(const std::string& name, Timeout timeout) override { return memory_.head(name, timeout); }
    Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) override {
      return memory_.list_prefix(prefix, timeout);
    }
    void cancel() override {}

   private:
    Result<> judged(const std::string& name, Result<> result) {
      if (name.starts_with(kProbesDirectory)) return result;
      const auto after = model_.files_.find(name);
      const bool exists = after != model_.files_.end();
      if (exists && before_) model_.require(after->second.bytes == *before_, "1: " + name + " was overwritten");
      if (exists && !before_) model_.created(name, after->second.bytes, node_);
      if (!exists && before_) model_.removed(name, role_);
      return result;
    }

    Model& model_;
    const Role role_;
    const Node* const node_;
    std::optional<std::string> before_;
    MemoryStorage memory_;
  };

  struct Node final : Log {
    Node(Model& of_model, Cluster& of_cluster) : model(of_model), cluster(of_cluster) {}

    bool leads() const { return cluster.leader == this; }
    Result<Position> position() override {
      if (leads()) return Position{cluster.applied, cluster.last().index()};
      if (!deposed_at) return fail(Errc::NotLeader);
      return *deposed_at;
    }
    Index first() override { return log_first; }
    Result<std::vector<raft::Entry>> read(Index from, Index to, std::size_t /*bytes_max*/) override {
      if (from < log_first || from > cluster.last().index()) return fail(Errc::NotFound, "the entry is not in the log");
      to = std::min({to, cluster.last().index(), Index{from.value + model.rng_.below(20)}});
      std::vector<raft::Entry> entries;
      for (; from <= to; from = from.next()) entries.push_back(cluster.at(from).entry);
      return entries;
    }
    std::uint64_t chain(Index index) override {
      return index < chains_from || model.one_in(8) ? 0 : cluster.at(index).state;
    }
    Result<Index> append_marker() override { return model.append_marker(*this); }

    Model& model;
    Cluster& cluster;
    Access storage{model, Role::Writer, this};
    Index log_first{1}, chains_from;
    std::optional<Position> deposed_at;  // it does not know yet that it is no longer the leader
    std::int64_t skew_ms = 0;
    std::optional<Writer> writer;
    std::optional<Timeline> timeline;  // of the writer's last step
    bool writing = false, taking_base = false, refresh_wanted = false;
    TimelineId packed;
    std::uint64_t pack_from = 0;
  };

  struct Cluster {
    std::size_t number = 0, family = 0;
    std::uint64_t id = 0;
    std::int64_t keep_ms = 0;
    std::vector<const Committed*> log;
    Term term;
    std::size_t elected_after = 0;  // the number of elections before that of its leader
    Index applied, archived;
    std::deque<Node> nodes;
    Node* leader = nullptr;   // null: the cluster is lost
    bool idle = false;        // it runs, but no client writes
    bool concurrent = false;  // another cluster has run at the same time

    const Committed& at(Index index) const { return *log.at(index.value - 1); }
    const Committed& last() const { return *log.back(); }
    bool has(const Committed& entry) const {
      return entry.index() <= last().index() && at(entry.index()).state == entry.state;
    }
  };

  struct Suspended {
    explicit Suspended(std::function<void()> work) : task(std::move(work)) {}
    int until = 0;
    fixture::Task task;
  };

  bool one_in(std::uint64_t n) { return rng_.below(n) == 0; }
  std::int64_t below(std::int64_t n) { return static_cast<std::int64_t>(rng_.below(static_cast<std::uint64_t>(n))); }
  void note(const std::string& text) const {
    if (trace_) std::cerr << step_ << " " << time_text(now_ms_) << " " << text << "\n";
  }
  void reach(const std::string& what) {
    ++reached_[what];
    note("* " + what);
  }
  bool require(bool condition, const std::string& violation) {
    if (!condition && violation_.empty()) violation_ = violation;
    if (!condition) note("VIOLATION " + violation);
    return condition;
  }

  // ---- faults and scheduling

  MemoryStorage::Fault before_call(Role role, Call call, const std::string& name) {
    const bool changes = call == Call::Create || call == Call::Upload || call == Call::Remove;
    // Packing and reading make hundreds of similar calls.
    const bool bulk = name.find("/log/") != std::string::npos && role != Role::Writer && role != Role::Base &&
                      call != Call::List && call != Call::Create;
    const std::uint64_t rarity = bulk ? 25 : 1;
    maybe_suspend(name_of(role), rarity * (call == Call::Create ? 3 : 8));
    MemoryStorage::Fault fault;
    if (faults_ && one_in(rarity * (changes ? 15 : 60))) {
      fault = {.error = Errc::Timeout, .takes_effect = changes && one_in(2)};
      // The client of the store has repeated the request.
      if (fault.takes_effect && call == Call::Create && one_in(2)) fault.error = Errc::AlreadyExists;
      reach(fault.takes_effect ? "lost response" : "failed call");
    }
    if (trace_ && faults_ && !bulk)
      note("    " + name_of(role) + " " + kCallNames.at(static_cast<std::size_t>(call)) + " " + name);
    return fault;
  }

  void maybe_suspend(const std::string& who, std::uint64_t one_of) {
    if (running_ == nullptr || !faults_ || !one_in(one_of)) return;
    const std::int64_t since = now_ms_;
    running_->until = step_ + 1 + static_cast<int>(rng_.below(one_in(2) ? 4 : 50));
    note("    " + who + " is suspended until " + std::to_string(running_->until));
    running_->task.suspend();
    reach(who + (now_ms_ - since > clusters_.front().keep_ms ? " suspended beyond keep" : " suspended"));
  }

  // Runs `work` to its end, or as a task that may be suspended.
  void start(std::function<void()> work) {
    if (!faults_ || one_in(2)) return work();
    tasks_.emplace_back(std::move(work));
  }

  void resume_tasks() {
    for (Suspended& one : tasks_) {
      if (faults_ && one.until > step_) continue;
      running_ = &one;
      one.task.resume();
      running_ = nullptr;
    }
    tasks_.remove_if([](const Suspended& one) { return one.task.finished(); });
  }

  void without_faults(const std::function<void()>& work) {
    const bool faults = std::exchange(faults_, false);
    work();
    faults_ = faults;
  }

  void pass(std::int64_t ms) {
    now_ms_ += ms;
    store_clock_.ms += ms;
  }

  std::int64_t jump() { return (one_in(2) ? 1 : -1) * (one_in(3) ? 1000 * kHour : below(6 * kHour)); }

  void act() {
    pass(1 + below(2000));
    Cluster& cluster = clusters_[rng_.below(clusters_.size())];
    Node& any = cluster.nodes[rng_.below(kNodes)];
    Node& node = cluster.leader == nullptr || one_in(4) ? any : *cluster.leader;
    const std::uint64_t choice = rng_.below(100);
    if (choice < 25) {
      if (cluster.leader != nullptr && !cluster.idle) write(cluster);
      start([this, &node] { step_writer(node); });
    } else if (choice < 37) {
      start([this, &node] { step_writer(node); });
    } else if (choice < 49) {
      start([this, &node] { take_base(node); });
    } else if (choice < 55) {
      start([this, &node] { pack_log(node); });
    } else if (choice < 63) {
      start([this, &node] { run_retention(node); });
    } else if (choice < 73) {
      start([this] { restore_any_point(); });
    } else if (choice < 75) {
      audit();
    } else if (choice < 78) {
      pass(below(2 * cluster.keep_ms));
    } else if (choice < 80) {
      any.deposed_at.reset();
    } else if (choice < 83) {
      jump_a_clock(cluster, node);
    } else if (choice < 85) {
      if (clusters_change_) start([this] { forget_any(); });
    } else if (cluster.leader != nullptr) {
      act_on_cluster(cluster, any, choice - 85);
    }
  }

  void act_on_cluster(Cluster& cluster, Node& any, std::uint64_t choice) {
    if (choice < 5) {
      elect(cluster, any);
    } else if (choice < 8) {
      compact(cluster, any);
      if (one_in(2)) elect(cluster, any);
    } else if (choice < 12) {
      if (!cluster.idle) without_faults([&] { run_for_long(cluster); });
    } else if (choice < 13) {
      if (std::exchange(cluster.idle, false)) reach("an idle clone resumed");
    } else if (clusters_change_ && clusters_.size() < kClustersMax) {
      add_cluster_after(cluster);
    }
  }

  void jump_a_clock(Cluster& cluster, Node& node) {
    const bool of_store = one_in(2);
    if (!(of_store ? store_clock_jumps_ : leader_clocks_jump_)) return;
    const std::int64_t before = of_store ? store_clock_.ms - now_ms_ : node.skew_ms, skew = one_in(3) ? 0 : jump();
    if (of_store) store_clock_.ms = now_ms_ + skew;
    if (!of_store) node.skew_ms = skew;
    for (Node& other : cluster.nodes)
      if (!of_store && one_in(2)) other.skew_ms = skew;
    if (skew != before)
      reach(std::string(of_store ? "the store's" : "a leader's") + " clock jumped " + (skew > before ? "on" : "back"));
  }

  // Hours of normal operation, which overtake the suspended tasks.
  void run_for_long(Cluster& cluster) {
    for (Node& node : cluster.nodes)
      if ((cluster.leader->writing || cluster.leader->taking_base) && !node.writing) elect(cluster, node);
    Node& leader = *cluster.leader;
    if (leader.writing) return;
    note("cluster " + std::to_string(cluster.number) + " runs for long");
    for (std::uint64_t segments = one_in(3) ? kPackSegments + 10 : rng_.below(6); segments > 0; --segments) {
      append_requests(cluster);
      cluster.applied = cluster.last().index();
      step_writer(leader);
    }
    take_base(leader);
    pack_log(leader);
    if (one_in(2)) compact(cluster, cluster.nodes[rng_.below(kNodes)]);
    if (one_in(4)) return;
    pass(cluster.keep_ms + 1000);
    pack_log(leader);
    if (one_in(2)) run_retention(leader);
  }

  // ---- clusters and their logs

  Cluster& add_cluster(const Cluster* origin, Index last) {
    Cluster& cluster = clusters_.emplace_back();
    cluster.number = cluster.family = clusters_.size() - 1;
    cluster.id = rng_.next();
    cluster.keep_ms = one_in(2) ? kHour : 3 * kHour;
    for (std::size_t i = 0; i < kNodes; ++i) cluster.nodes.emplace_back(*this, cluster);
    if (leader_clocks_jump_ && one_in(2)) {
      const std::int64_t skew = jump();
      for (Node& node : cluster.nodes) node.skew_ms = skew;
    }
    if (origin != nullptr) {
      cluster.family = origin->family;
      cluster.id = origin->id;
      cluster.keep_ms = origin->keep_ms;
      cluster.log.assign(origin->log.begin(), origin->log.begin() + static_cast<std::ptrdiff_t>(last.value));
      cluster.term = cluster.last().entry.term;
      for (Node& node : cluster.nodes) {
        node.log_first = std::min(origin->leader->log_first, last);
        node.chains_from = last.next();
      }
    }
    for (Cluster& other : clusters_)
      if (other.leader != nullptr) other.concurrent = true;
    elect(cluster, cluster.nodes.front());
    return cluster;
  }

  void begin_first_cluster() {
    Cluster& cluster = add_cluster(nullptr, Index());
    if (first_number_ == 0) return;
    without_faults([&] {
      Node& leader = *cluster.leader;
      step_writer(leader);
      TrueTimeline& truth = timelines_.begin()->second;
      const std::string name = segment_file(truth.id, 0);
      pb::HistorySegment segment = decode_segment(truth.id, 0, files_.at(name).bytes, name).value().content;
      segment.set_number(first_number_);
      files_.erase(name);
      files_[segment_file(truth.id, first_number_)] = {encode(segment), store_clock_.wall()};
      truth.segments = {{first_number_, {archive::sha256_of(encode(segment)), truth.last().index()}}};
      leader.writer.reset();
      step_writer(leader);
      take_base(leader);
    });
  }

  void add_cluster_after(Cluster& old) {
    const std::uint64_t choice = rng_.below(5);
    const bool clone = choice < 2, recover = choice == 2;
    Index last = old.last().index();
    if (recover) last.value -= std::min(rng_.below(12), last.value - 1);
    while (old.at(last).awaits_outcome) --last.value;
    const bool was_concurrent = old.concurrent;
    Cluster& added = add_cluster(clone || recover ? &old : nullptr, last);
    added.idle = clone && one_in(2);
    if (!clone) {
      depose(old);
      old.concurrent = was_concurrent;
    }
    added.concurrent = std::ranges::any_of(clusters_, [&](const Cluster& one) { return one.leader && &one != &added; });
    if (clone || recover) return reach(clone ? "clone" : "recovery");
    const TrueTimeline* const source = any_timeline();
    if (choice == 3 || source == nullptr || !source->alive() || source->ranges().empty()) return reach("empty cluster");
    added.family = source->family;
    append(added, {fixture::load_proposal(load_name({source->id, source->ranges().back().to.index}, rng_.next()))});
    added.applied = added.last().index();
    reach("restored cluster");
  }

  static void depose(Cluster& cluster) {
    if (cluster.leader != nullptr) cluster.leader->deposed_at = cluster.leader->position().value();
    cluster.leader = nullptr;
  }

  void elect(Cluster& cluster, Node& node) {
    depose(cluster);
    cluster.leader = &node;
    node.deposed_at.reset();
    if (!node.writing) node.writer.reset();
    if (!node.writing && one_in(3)) node.chains_from = Index{cluster.log.size() + 1};  // it was restarted
    cluster.term = cluster.term.next();
    cluster.elected_after = elections_++;
    commit(cluster, {.entry = fixture::entry_of({}, {}, "")});
    cluster.applied = cluster.last().index();
    note("cluster " + std::to_string(cluster.number) + " has a new leader at " + std::to_string(cluster.log.size()));
  }

  void compact(Cluster& cluster, Node& node) {
    if (!node.leads() && node.deposed_at) return;
    const bool beyond_backlog = faults_ && one_in(4);
    node.log_first = std::max(node.log_first, beyond_backlog ? cluster.applied : cluster.archived);
    if (faults_ && !node.leads() && one_in(2)) {  // it receives a snapshot
      node.log_first = cluster.applied.next();
      node.chains_from = cluster.applied;
    }
    note("compacted to " + std::to_string(node.log_first.value));
    for (auto& [id, truth] : timelines_) {
      if (truth.last().seed_index >= node.log_first || !cluster.has(truth.last()) || truth.outrun) continue;
      truth.outrun = true;
      if (beyond_backlog) reach("backlog exceeded");
    }
  }

  const Committed& commit(Cluster& cluster, Committed entry) {
    static const Committed nothing;
    const Committed& before = cluster.log.empty() ? nothing : cluster.last();
    entry.entry.index = Index{cluster.log.size() + 1};
    entry.entry.term = cluster.term;
    const bool seeded = !entry.seed.empty();
    entry.time_ms = seeded ? now_ms_ + cluster.leader->skew_ms : before.time_ms;
    entry.true_ms = seeded ? now_ms_ : before.true_ms;
    entry.last_seed = seeded ? entry.seed : before.last_seed;
    entry.seed_index = seeded ? entry.index() : before.seed_index;
    entry.state = seeded ? state_after(before.state, *entry.entry.payload, entry.stops, entry.skipped) : before.state;
    entry.awaits_outcome = awaits_outcome_;
    cluster.log.push_back(&committed_.emplace_back(std::move(entry)));
    return cluster.last();
  }

  const Committed& append(Cluster& cluster, const std::vector<pb::Proposal>& proposals, raft::Stops stops = {},
                          bool skipped = false) {
    pass(1 + below(3));
    Committed entry{
        .entry = fixture::entry_of({}, {}, fixture::group_of(proposals, now_ms_ + cluster.leader->skew_ms, rng_)),
        .stops = std::move(stops),
        .skipped = skipped,
        .load = proposals.front().has_load_image() && !skipped};
    entry.seed = replica::read_group(*entry.entry.payload).value().seed;
    pb::Proposal read;
    read.mutable_request()->set_read_only(true);
    for (const pb::Proposal& one : proposals)
      entry.proposals.push_back((one.request().read_only() ? read : one).SerializeAsString());
    return commit(cluster, std::move(entry));
  }

  const Committed& append_requests(Cluster& cluster, raft::Stops stops = {}, bool skipped = false) {
    std::vector<pb::Proposal> proposals;
    for (std::uint64_t count = 1 + rng_.below(3); count > 0; --count)
      proposals.push_back(fixture::request_of(std::to_string(rng_.next()), one_in(4)));
    return append(cluster, proposals, std::move(stops), skipped);
  }

  void append_stopped(Cluster& cluster, bool skipped) {
    const auto fill = [&] {
      for (std::uint64_t count = rng_.below(one_in(3) ? 20 : 3); count > 0; --count) append_requests(cluster);
    };
    const raft::Stops stops(skipped ? 0 : rng_.below(3), {.statement = {0, static_cast<std::uint32_t>(rng_.below(9))},
                                                          .reason = raft::Stop::Reason::Timeout,
                                                          .rest = one_in(2)});
    awaits_outcome_ = true;
    const Index index = append_requests(cluster, stops, skipped).index();
    fill();
    if (!skipped) commit(cluster, {.entry = fixture::entry_of({}, {}, replica::encode({.index = index}))});
    fill();
    awaits_outcome_ = false;
    pb::Proposal skip;
    skip.set_skip_index(index.value);
    const replica::HoldEntry release{.index = index, .release = true, .stops = stops};
    if (skipped) append(cluster, {skip});
    if (!skipped) commit(cluster, {.entry = fixture::entry_of({}, {}, replica::encode(release))});
  }

  void write(Cluster& cluster) {
    for (std::uint64_t count = 1 + rng_.below(4); count > 0; --count) {
      const std::uint64_t choice = rng_.below(40);
      if (choice < 4) {
        append_stopped(cluster, choice == 0);
      } else if (choice < 6) {
        append(cluster, {fixture::load_proposal("load-" + std::to_string(rng_.next()))});
      } else if (choice < 8) {
        Committed change{.entry = fixture::entry_of({}, {}, "the cluster secret")};
        change.entry.type = raft::EntryType::ConfChange;
        commit(cluster, std::move(change));
      } else {
        append_requests(cluster);
      }
    }
    const std::uint64_t waiting = cluster.log.size() - cluster.applied.value;
    cluster.applied.value += one_in(3) ? rng_.below(waiting + 1) : waiting;
  }

  Result<Index> append_marker(Node& node) {
    maybe_suspend("writer", 4);
    if (!node.leads()) return fail(Errc::NotLeader);
    Cluster& cluster = node.cluster;
    const Committed& marker = append(cluster, {fixture::marker_proposal()});
    cluster.applied = marker.index();
    for (const auto& [id, truth] : timelines_) {
      const Committed& last = truth.last();
      if (truth.alive() && !truth.outrun && truth.listed_in <= cluster.elected_after && cluster.has(last) &&
          &cluster.at(last.index()) == &last && last.seed_index >= node.log_first)
        continuable_at_[&marker] = id;
    }
    maybe_suspend("writer", 4);
    return marker.index();
  }

  // ---- what the nodes do, as in archiver.cc

  void step_writer(Node& node) {
    if (node.writing || !node.position()) return;
    if (!node.writer) {
      node.writer.emplace(node.storage, node, rng_,
                          Writer::Options{.cluster = node.cluster.id,
                                          .engine = kEngine,
                                          .release = "model",
                                          .segment_bytes = one_in(2) ? 400U : 4000U});
    }
    if (std::exchange(node.refresh_wanted, false)) node.writer->refresh();
    const std::optional<Timeline> before = node.writer->timeline();
    std::set<TimelineId> forgotten;
    for (const auto& [id, truth] : timelines_)
      if (truth.forgotten) forgotten.insert(id);
    node.writing = true;
    const Result<bool> more = node.writer->step();
    node.writing = false;
    if (!more) note("  step failed: " + more.error().text());
    node.timeline = node.writer->timeline();
    if (!node.timeline) return;
    if (node.leads()) node.cluster.archived = node.timeline->tail.seed_index;
    if (!before || before->id != node.timeline->id || before->tail.sha256 != node.timeline->tail.sha256) {
      require(!forgotten.contains(node.timeline->id), "2: a writer continued a forgotten timeline");
      if (!node.leads()) reach("a deposed leader archived");
    }
    // A deposed leader that listed the log before retention ran may read what another one has left under a freed name.
    const auto stray = stray_segments_.find(node.timeline->tail.sha256);
    if (!node.leads() && stray != stray_segments_.end() && stray->second != &node) return;
    check_claims(*node.timeline, node.cluster);
  }

  bool catch_up(Node& node, Index index) {
    for (int steps = 0; steps < 200 && node.leads() && !node.writing; ++steps) {
      if (node.timeline && node.timeline->tail.end.index >= index && !node.refresh_wanted) return true;
      step_writer(node);
    }
    return false;
  }

  void take_base(Node& node) {
    if (std::exchange(node.taking_base, true)) return;
    if (node.leads() && catch_up(node, Index())) {
      const Result<> taken = take_base_if_due(node, *node.timeline);
      if (!taken) note("  no base: " + taken.error().text());
    }
    node.taking_base = false;
  }

  // NOLINTNEXTLINE(performance-unnecessary-value-param): the writer continues meanwhile
  Result<> take_base_if_due(Node& node, const Timeline timeline) {
    Access storage(*this, Role::Base);
    Cluster& cluster = node.cluster;
    BaseFacts facts{.engine = kEngine, .keep = milliseconds(cluster.keep_ms), .now_ms = now_ms_ + node.skew_ms};
    if (!timeline.bases.empty()) {
      const Result<Base> newest = Reader(storage).base(timeline.bases.back());
      if (!newest && !is_unreadable(newest.error())) return fail(newest.error());
      if (newest) facts.newest = *newest;
    }
    if (settling_ ? leader_clocks_jump_ : one_in(2)) facts.apply_time = std::chrono::hours(1);
    maybe_suspend("base", 4);
    if (base_due(timeline, facts).empty() || !node.leads()) return {};
    const Committed& entry = append(cluster, {fixture::marker_proposal()});
    cluster.applied = entry.index();
    const std::string image = std::to_string(entry.state);
    Base base{.name = {timeline.id, entry.mark(), timeline.tail.number + 1, rng_.next()},
              .position = {.index = entry.index(), .term = entry.entry.term, .chain = entry.state, .engine = kEngine},
              .seed = entry.seed,
              .bytes = image.size(),
              .keep = facts.keep,
              .agreed = settling_ || !one_in(4)};
    std::vector<TrueBase>& bases = timelines_.at(timeline.id).bases;
    bases.insert(std::ranges::upper_bound(bases, entry.index(), {}, [](auto& one) { return one.name.mark.index; }),
                 {.name = base.name, .agreed = base.agreed});
    archive::testing::ChunkedSource source(image);
    RQ_CHECK(upload_image(storage, base, source));
    if (!catch_up(node, entry.index()) || node.timeline->id != timeline.id) return fail(Errc::Canceled);
    Result<> published = publish(storage, base);
    node.refresh_wanted = true;
    return published;
  }

  void pack_log(Node& node) {
    if (!node.timeline) return;
    const Timeline timeline = *node.timeline;
    Access storage(*this, Role::Packer);
    const Result<WallTime> store_now = probe(storage, rng_);
    if (!store_now) return;
    const Result<std::uint64_t> next = pack(storage, timeline, node.packed == timeline.id ? node.pack_from : 0,
                                            {.remove_before = *store_now - milliseconds(kHour)});
    if (!next) return;
    node.packed = timeline.id;
    node.pack_from = *next;
  }

  void run_retention(Node& node) {
    if (!node.timeline) return;
    const TimelineId own = node.timeline->id;
    Access storage(*this, Role::Retention);
    const Result<WallTime> store_now = probe(storage, rng_);
    if (!store_now) return;
    for (const TimelineId id : Reader(storage).timeline_ids().value_or(std::vector<TimelineId>())) {
      const milliseconds keep_min(id == own ? node.cluster.keep_ms : 0);
      const Result<std::size_t> expired = expire(storage, id,
                                                 {wall_time(now_ms_ + node.skew_ms), *store_now, keep_min});
      require(expired || faults_ || running_ != nullptr,
              "6: retention fails: " + archive::testing::error_text(expired));
    }
    node.refresh_wanted = true;
  }

  TrueTimeline* any_timeline() {
    if (timelines_.empty()) return nullptr;
    return &std::next(timelines_.begin(), below(std::ssize(timelines_)))->second;
  }

  void forget_any() {
    TrueTimeline* const truth = any_timeline();
    if (truth == nullptr || truth->listed_in == 0) return;
    if (one_in(2)) pass(kHour);
    Access storage(*this, Role::Forget);
    if (!forget(storage, truth->id, store_clock_.wall() - milliseconds(kHour))) return;
    truth->forgotten = true;
    reach("forgotten");
  }

  // ---- judging changes of the archive

  static TimelineId id_in(const std::string& name) {
    return parse_id(name.substr(name.starts_with(kTimelinesDirectory) ? kTimelinesDirectory.size() + 1 : 0, 16))
        .value_or(TimelineId());
  }

  void created(const std::string& name, const std::string& bytes, const Node* node) {
    const TimelineId id = id_in(name);
    TrueTimeline& truth = timelines_[id];
    if (name == timeline_file(id)) {
      truth.listed_in = elections_;
      listed_late_ |= truth.last().entry.term != node->cluster.term;
    }
    for (TrueBase& base : truth.bases) base.published |= name == base.name.manifest_file();
    const std::optional<LogFile> file = parse_log_file(id, name);
    if (!file) return;
    if (file->pack) return reach("packed");
    if (!truth.segments.empty() && file->first <= truth.segments.rbegin()->first) {
      stray_segments_[archive::sha256_of(bytes)] = node;
      return reach(files_.contains(pack_file(id, file->first)) ? "packed name reused" : "removed name reused");
    }
    const Segment segment = decode_segment(id, file->first, bytes, name).value();
    const Cluster& cluster = node->cluster;
    Index index{segment.content.first_index()};
    if (truth.entries.empty()) {
      truth = {.id = id, .family = cluster.family, .keep_ms = cluster.keep_ms};
      const auto other = continuable_at_.find(&cluster.at(index));
      if (other != continuable_at_.end())
        require(!timelines_.at(other->second).alive(), "5: a leader began a timeline although it could continue one");
    } else if (!truth.forgetting) {
      require(file->first == truth.segments.rbegin()->first + 1 && index == truth.last().index().next(),
              "1: " + name + " leaves a gap");
      const bool has_seed = truth.last().seed_index >= node->log_first;
      require(cluster.has(truth.last()) &&
                  (!has_seed || cluster.at(truth.last().seed_index).seed == truth.last().last_seed),
              "1: " + name + " continues another log");
      if (!has_seed && index == node->log_first) reach("continued after a snapshot");
    }
    for (const pb::HistoryEntry& stored : segment.content.entries()) {
      truth.entries.push_back(&cluster.at(index));
      check_entry(stored, cluster.at(index));
      if (!stored.stops().empty() && cluster.at(segment.last()).awaits_outcome) reach("stops from a later segment");
      index = index.next();
    }
    truth.cluster = cluster.number;
    truth.segments[file->first] = {segment.sha256, segment.last()};
    if (file->first > first_number_ && file->first % kGroupSegments == 0) reach("new directory");
  }

  void check_entry(const pb::HistoryEntry& stored, const Committed& entry) {
    const Result<replica::GroupView> group = replica::read_group(stored.payload());
    if (!group || group->seed != entry.seed || !std::ranges::equal(group->proposals, entry.proposals) ||
        Term{stored.term()} != entry.entry.term || (stored.chain() != 0 && stored.chain() != entry.state) ||
        stops_of(stored) != entry.stops || stored.skipped() != entry.skipped)
      require(false, "1: entry " + std::to_string(entry.index().value) + " differs from the log");
  }

  void removed(const std::string& name, Role role) {
    TrueTimeline& truth = timelines_.at(id_in(name));
    truth.forgetting |= role == Role::Forget;
    Index needed_until;
    for (TrueBase& base : truth.bases) {
      if (name != base.name.manifest_file() && name != base.name.image_file()) continue;
      base.removed = true;
      needed_until = base.name.mark.index;
    }
    if (truth.forgetting) return;
    if (const std::optional<LogFile> file = parse_log_file(truth.id, name)) {
      if (role == Role::Packer && files_.contains(pack_file(truth.id, file->first))) return;
      needed_until = truth.segments.at(file->last()).last;
    }
    const bool superseded = std::ranges::any_of(truth.bases, [&](const TrueBase& base) {
      return base.published && base.agreed && base.name.mark.index > needed_until &&
             ((leader_clocks_jump_ && store_clock_jumps_) ||
              now_ms_ - truth.at(base.name.mark.index).true_ms > truth.keep_ms);
    });
    require(needed_until && superseded, "4: " + name_of(role) + " removed " + name);
    ++reached_["expired"];
  }

  void check_claims(const Timeline& timeline, const Cluster& cluster) {
    const TrueTimeline& truth = timelines_.at(timeline.id);
    if (truth.forgetting) return;
    const auto segment = truth.segments.find(timeline.tail.number);
    if (!require(truth.alive() && segment != truth.segments.end() && segment->second.sha256 == timeline.tail.sha256,
                 "2: a writer reports a segment that readers do not find"))
      return;
    const Committed& last = truth.at(segment->second.last);
    require(timeline.tail.end == last.mark() && cluster.has(last), "2: a writer reports the entries of another log");
    // Retention may have removed the older ones since.
    const std::vector<Range> claimed = ranges(timeline), actual = truth.ranges();
    if (claimed.empty() || (!actual.empty() && claimed.back().to.index < actual.front().from.index)) return;
    require(std::ranges::any_of(actual, [&](const Range& one) { return one.contains(claimed.back().to.index); }),
            "2: a writer reports a state that is not restorable");
  }

  // ---- restores

  // What a timeline had when a restore began.
  struct Extent {
    const TrueTimeline* truth = nullptr;
    const Committed* last = nullptr;
  };
  std::vector<Extent> extents() const {
    std::vector<Extent> out;
    for (const auto& [id, truth] : timelines_)
      if (truth.alive()) out.push_back({&truth, &truth.last()});
    return out;
  }

  void check_restored(const Restored& restored, const Point& point, const std::vector<Extent>& before) {
    const TrueTimeline& truth = timelines_.at(restored.timeline);
    const std::string what = "3: " + describe(point) + " of " + id_text(truth.id) + " gives " + describe(restored.mark);
    if (!require(truth.contains(restored.mark.index), what + ", which it does not have")) return;
    const Committed& entry = truth.at(restored.mark.index);
    require(entry.mark() == restored.mark && entry.state == restored.state, what + " with a wrong state");
    const auto known = std::ranges::find(before, &truth, &Extent::truth);
    const bool at_end = known == before.end() || entry.index() >= known->last->index();
    if (point.kind == Point::Kind::Index) require(entry.index() == point.index, what);
    if (point.kind == Point::Kind::Latest) require(at_end, what + ", which is not the latest");
    if (point.kind == Point::Kind::Time) {
      const bool next_is_later = entry.index() < truth.last().index() &&
                                 truth.at(entry.index().next()).time_ms > point.time_ms;
      require(entry.time_ms <= point.time_ms && (next_is_later || (at_end && entry.time_ms == point.time_ms)), what);
      // No retained entry is on the wrong side of it. The clocks of successive leaders may differ by a second.
      const auto listed = std::ranges::find_if(truth.bases, [](auto& base) { return base.published && !base.removed; });
      if (listed == truth.bases.end() || known == before.end() || running_ != nullptr) return;
      for (Index index = listed->name.mark.index; index <= known->last->index(); index = index.next()) {
        const std::int64_t later_by = truth.at(index).time_ms - point.time_ms;
        require(index <= entry.index() ? later_by <= 1000 : later_by > -1000, what + ", although a clock was set back");
      }
    }
  }

  void check_nothing_hidden(const Restored& restored, const Point& point, const std::vector<Extent>& before) {
    const TrueTimeline& chosen = timelines_.at(restored.timeline);
    if (!chosen.contains(restored.mark.index) || chosen.ranges().empty()) return;
    const Committed& entry = chosen.at(restored.mark.index);
    for (const auto& [other, last] : before) {
      if (other == &chosen || !other->alive()) continue;
      const std::string what = "3: " + describe(point) + " selects " + id_text(chosen.id) + " and hides " +
                               id_text(other->id);
      reach("chosen among several timelines");
      // Nothing orders the writes of two clusters that run at the same time with wrong clocks.
      const bool ordered = !leader_clocks_jump_ || !clusters_[other->cluster].concurrent;
      if (point.kind == Point::Kind::Latest && ordered)
        require(last->true_ms <= entry.true_ms || last->state == entry.state, what + ", which is newer");
      const auto base = std::ranges::find_if(other->bases, [](auto& one) { return one.published && !one.removed; });
      if (base == other->bases.end() || running_ != nullptr) continue;
      require(other->family == chosen.family, what + ", which is unrelated");
      if (point.kind == Point::Kind::Index && other->contains(point.index))
        require(other->at(point.index).state == entry.state, what + ", which has that index too");
      const std::int64_t both_from = std::max(base->name.mark.time_ms, chosen.ranges().front().from.time_ms);
      require(both_from >= std::min(last->time_ms, chosen.last().time_ms), what + ", which overlaps it");
    }
  }

  void restore_any_point() {
    const TrueTimeline* const truth = any_timeline();
    if (truth == nullptr || truth->listed_in == 0) return;
    const std::size_t size = truth->entries.size();
    const Committed& near = *truth->entries[size - 1 - rng_.below(one_in(2) ? size : std::min<std::size_t>(size, 9))];
    const std::array points = {Point(), Point::at(Index{near.index().value + rng_.below(2)}),
                               Point::at_time(near.time_ms + (one_in(4) ? below(kHour) : below(3) - 1))};
    const Point point = points.at(rng_.below(points.size()));
    const TimelineId id = one_in(2) ? truth->id : TimelineId();
    const std::vector<Extent> before = extents();
    Access storage(*this, Role::Reader);
    const Result<Restored> restored = restore(storage, id, point);
    if (!restored) {
      require(restored.error().code != Errc::Internal, "3: " + restored.error().text());
      if (restored.error().code == Errc::BadRequest) reach("asked for a timeline");
      return;
    }
    check_restored(*restored, point, before);
    if (!id) check_nothing_hidden(*restored, point, before);
  }

  void require_restorable(TimelineId id, const Point& point) {
    Access storage(*this, Role::Reader);
    const Result<Restored> restored = restore(storage, id, point);
    if (restored) check_restored(*restored, point, extents());
    if (!restored) require(false, "2: cannot restore " + describe(point) + ": " + restored.error().text());
  }

  void audit_timeline(Reader& reader, const TrueTimeline& truth) {
    const Result<Timeline> timeline = reader.timeline(truth.id);
    if (!require(timeline && timeline->lost_tail.empty() && timeline->tail.end == truth.last().mark(),
                 "2: cannot read timeline " + id_text(truth.id) + " to its end"))
      return;
    const std::vector<Range> promised = ranges(*timeline);
    if (!require(promised == truth.ranges(), "2: wrong ranges in timeline " + id_text(truth.id))) return;
    for (const BaseName& base : timeline->bases) {
      const Index next = base.mark.index.next();
      const bool continues = truth.contains(next) && !truth.at(next).load;
      require_restorable(truth.id, Point::at(continues ? next : base.mark.index));
    }
    for (const Range& range : promised) {
      require_restorable(truth.id, Point::at(range.to.index));
      if (!leader_clocks_jump_)
        require_restorable(truth.id,
                           Point::at_time(range.from.time_ms + below(range.to.time_ms - range.from.time_ms + 1)));
    }
    if (promised.empty()) return;
    for (Cursor cursor(reader, *timeline, timeline->bases.front().segment);;) {
      const Result<const Cursor::Entry*> entry = cursor.next();
      if (!entry) require(false, "2: " + entry.error().text());
      if (!entry || *entry == nullptr) return;
      check_entry(*(*entry)->stored, truth.at((*entry)->mark.index));
    }
  }

  void audit() {
    without_faults([this] {
      Access storage(*this, Role::Reader);
      Reader reader(storage);
      for (const auto& [id, truth] : timelines_)
        if (truth.alive()) audit_timeline(reader, truth);
      for (const Extent& extent : extents()) {
        const Index index = extent.truth->entries[rng_.below(extent.truth->entries.size())]->index();
        for (const Point& point : {Point(), Point::at(index), Point::at_time(extent.last->time_ms)}) {
          const Result<Restored> restored = restore(storage, TimelineId(), point);
          if (restored) check_restored(*restored, point, extents());
          if (restored) check_nothing_hidden(*restored, point, extents());
        }
      }
    });
  }

  // ---- after the faults

  // False: the present is not restorable.
  bool settle(Cluster& cluster) {
    Node& leader = *cluster.leader;
    append(cluster, {fixture::request_of("write")});
    cluster.applied = cluster.last().index();
    leader.refresh_wanted = true;
    catch_up(leader, cluster.applied);
    take_base(leader);
    if (!require(catch_up(leader, cluster.applied), "6: archiving does not resume")) return false;
    Access storage(*this, Role::Reader);
    const Result<Restored> restored = restore(storage, leader.timeline->id, Point());
    return require(restored && restored->state == cluster.last().state,
                   "6: the present is not restorable: " + archive::testing::error_text(restored));
  }

  void check_recovery() {
    audit();
    settling_ = true;
    store_clock_.ms = now_ms_;
    for (Cluster& cluster : clusters_) {
      for (Node& node : cluster.nodes) node.skew_ms = 0;
      if (cluster.leader == nullptr || !settle(cluster)) continue;
      if (clusters_.size() == 1 && !leader_clocks_jump_ && !listed_late_) require_restorable(TimelineId(), Point());
      pass(cluster.keep_ms + 1000);
      if (!settle(cluster)) return;
      pass(cluster.keep_ms + 1000);
      run_retention(*cluster.leader);
      // A base with a wrong time may delay retention, but only while it appears to be within `keep`.
      const TrueTimeline& truth = timelines_.at(cluster.leader->timeline->id);
      const auto left = std::ranges::count_if(truth.bases, [](auto& base) { return base.published && !base.removed; });
      const bool delayed = std::ranges::any_of(truth.bases, [&](const TrueBase& base) {
        const auto file = files_.find(base.name.manifest_file());
        return file != files_.end() && (std::abs(now_ms_ - base.name.mark.time_ms) <= cluster.keep_ms ||
                                        std::abs(now_ms_ - unix_ms(file->second.modified)) <= cluster.keep_ms);
      });
      require(left == 1 || delayed, "6: retention keeps " + std::to_string(left) + " bases");
    }
    audit();
  }

  test::SeededRng rng_;
  const bool trace_;
  Counts& reached_;
  bool leader_clocks_jump_ = false, store_clock_jumps_ = false, clusters_change_ = false;
  std::uint64_t first_number_ = 0;  // of the first timeline's first segment
  bool faults_ = true, settling_ = false, awaits_outcome_ = false;
  std::map<std::string, const Node*> stray_segments_;  // by SHA-256: who has created one under a freed name
  bool listed_late_ = false;  // a deposed leader listed a timeline, which may overlap that of its successor
  int step_ = 0;
  std::int64_t now_ms_ = fixture::kStartMs;
  fixture::ManualClock store_clock_;
  archive::testing::MemoryFiles files_;
  std::deque<Committed> committed_;
  std::deque<Cluster> clusters_;
  std::size_t elections_ = 0;  // in all clusters
  std::map<TimelineId, TrueTimeline> timelines_;
  std::map<const Committed*, TimelineId> continuable_at_;  // by marker
  std::list<Suspended> tasks_;
  Suspended* running_ = nullptr;
  std::string violation_;
};

std::uint64_t number_from(const char* variable, std::uint64_t standard) {
  const char* const text = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe)
  return text == nullptr ? standard : std::strtoull(text, nullptr, 10);
}

TEST(HistoryModel, EveryPointIsRestoredExactlyOrRefused) {
  const std::uint64_t only = number_from("RQ_MODEL_SEED", 0);
  const std::uint64_t last = only != 0 ? only : number_from("RQ_MODEL_SEEDS", 100);
  const log::Level level = log::level();
  if (only == 0) log::set_level(log::Level::Off);
  Counts reached;
  for (std::uint64_t seed = std::max<std::uint64_t>(only, 1); seed <= last; ++seed)
    EXPECT_EQ(Model(seed, only != 0, reached).run(), "") << "RQ_MODEL_SEED=" << seed;
  log::set_level(level);
  if (only != 0) return;
  for (const char* const what : {"failed call",
                                 "lost response",
                                 "writer suspended beyond keep",
                                 "base suspended beyond keep",
                                 "packer suspended beyond keep",
                                 "retention suspended beyond keep",
                                 "reader suspended beyond keep",
                                 "forget suspended",
                                 "a deposed leader archived",
                                 "backlog exceeded",
                                 "clone",
                                 "an idle clone resumed",
                                 "recovery",
                                 "restored cluster",
                                 "empty cluster",
                                 "forgotten",
                                 "a leader's clock jumped on",
                                 "a leader's clock jumped back",
                                 "the store's clock jumped on",
                                 "the store's clock jumped back",
                                 "packed",
                                 "expired",
                                 "new directory",
                                 "packed name reused",
                                 "removed name reused",
                                 "stops from a later segment",
                                 "chosen among several timelines",
                                 "asked for a timeline",
                                 "continued after a snapshot"})
    EXPECT_GT(reached[what], 0) << what;
}

}  // namespace
}  // namespace rq::history::model
