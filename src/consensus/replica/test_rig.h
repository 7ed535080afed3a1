// Driver alone: an engine that says what the test tells it to, outputs that only remember.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "replica/driver.h"

namespace rq::replica::test {

using namespace std::chrono_literals;

class ManualClock final : public Clock {
 public:
  SteadyTime now() const override { return now_; }
  WallTime wall() const override { return WallTime{1'700'000'000s}; }
  void advance(std::chrono::nanoseconds by) { now_ += by; }

 private:
  SteadyTime now_{1h};
};

class CountingRng final : public Rng {
 public:
  std::uint64_t next() override { return ++last_; }

 private:
  std::uint64_t last_ = 0;
};

// Proposals become Readys by themselves, as in the real one; all else comes from the test.
class ScriptedEngine final : public raft::RaftEngine {
 public:
  raft::Status now;
  std::deque<raft::Ready> readys;
  std::vector<RaftId> wanted;
  std::vector<std::string> read_contexts;
  std::vector<std::uint64_t> persisted_numbers;
  std::vector<Index> installed;
  std::vector<std::pair<RaftId, raft::SnapshotDescriptor>> provided;
  std::vector<std::pair<RaftId, bool>> reports;
  std::vector<raft::ConfChange> conf_changes;
  std::vector<RaftId> transfers;
  std::optional<Index> first_kept;
  raft::ConfState conf_after;
  int ticks = 0, campaigns = 0, deaths = 0;
  bool reads_held = false, step_fails = false, conf_pending = false;

  void say(raft::Ready ready) {
    ready.number = ++last_ready_;
    readys.push_back(std::move(ready));
  }

  Result<> start(raft::StartState state) override {
    now.term = state.hard_state.term;
    now.last_index = state.last_index;
    now.conf_state = state.conf_state;
    return {};
  }
  Result<> tick() override { return ++ticks, Result<>{}; }
  Result<> step(raft::Message) override { return step_fails ? Result<>(fail(Errc::Internal, "poisoned")) : Result<>{}; }
  Result<> campaign() override { return ++campaigns, Result<>{}; }
  Result<Index> propose(std::string payload) override { return append(raft::EntryType::Normal, std::move(payload)); }
  Result<Index> propose_conf_change(const raft::ConfChange& change) override {
    if (conf_pending) return fail(Errc::Busy);
    conf_changes.push_back(change);
    return append(raft::EntryType::ConfChange, raft::encode(change));
  }
  Result<raft::ConfState> apply_conf_change(const raft::Entry&) override { return now.conf_state = conf_after; }
  Result<> read_index(std::string context) override {
    if (reads_held) return fail(Errc::NotLeader);
    read_contexts.push_back(std::move(context));
    return {};
  }
  Result<> transfer_leader(RaftId to) override {
    transfers.push_back(to);
    now.transferee = to;
    return {};
  }
  Result<> leader_died() override { return ++deaths, now.leader = RaftId{}, Result<>{}; }
  void report_unreachable(RaftId) override {}
  void report_snapshot(RaftId peer, bool ok) override { reports.emplace_back(peer, ok); }
  void provide_snapshot(RaftId peer, raft::SnapshotDescriptor descriptor) override {
    provided.emplace_back(peer, std::move(descriptor));
  }
  std::vector<RaftId> take_snapshot_wanted() override { return std::exchange(wanted, {}); }
  Result<> entries_fetched(RaftId, std::vector<raft::Entry>) override { return {}; }
  Result<> persisted(std::uint64_t number) override { return persisted_numbers.push_back(number), Result<>{}; }
  Result<> snapshot_installed(Index index) override { return installed.push_back(index), Result<>{}; }
  void compact(Index first, Term) override { first_kept = first; }
  bool has_ready() override { return !readys.empty(); }
  Result<raft::Ready> take_ready() override {
    raft::Ready ready = std::move(readys.front());
    readys.pop_front();
    if (ready.snapshot) now.conf_state = ready.snapshot->conf_state;
    return ready;
  }
  raft::Status status() const override { return now; }
  raft::Role role() const override { return now.role; }
  RaftId leader() const override { return now.leader; }
  Term term() const override { return now.term; }
  Index commit() const override { return now.commit; }

 private:
  Result<Index> append(raft::EntryType type, std::string bytes) {
    now.last_index = now.last_index.next();
    raft::Ready ready{.must_sync = true};
    ready.entries.push_back({type, now.term, now.last_index, std::make_shared<const std::string>(std::move(bytes))});
    say(std::move(ready));
    return now.last_index;
  }
  std::uint64_t last_ready_ = 0;
};

class Remembered final : public Outputs {
 public:
  std::vector<PersistItem> persisted, persisted_now;
  std::vector<raft::Message> sent;
  std::vector<ApplyItem> applied;
  std::vector<raft::SnapshotDescriptor> restores;
  std::vector<std::uint64_t> released;
  std::vector<std::pair<Index, std::size_t>> served;
  int snapshots = 0, memberships = 0;

  void persist(PersistItem&& item) override { persisted.push_back(std::move(item)); }
  std::function<void()> on_persist_now = [] {};
  Result<> persist_now(PersistItem&& item) override {
    return on_persist_now(), persisted_now.push_back(std::move(item)), Result<>{};
  }
  void send(std::vector<raft::Message>&& messages) override { std::ranges::move(messages, std::back_inserter(sent)); }
  void apply(std::vector<ApplyItem>&& items) override { std::ranges::move(items, std::back_inserter(applied)); }
  void restore(raft::SnapshotDescriptor&& descriptor) override { restores.push_back(std::move(descriptor)); }
  void make_snapshot() override { ++snapshots; }
  void release_snapshot(std::uint64_t id) override { released.push_back(id); }
  void reads(Index index, std::vector<TimedRead>&& reads) override {
    served.emplace_back(index, reads.size());
    for (const TimedRead& read : reads) read.done(index);
    last_reads = std::move(reads);
  }
  void fetch(const raft::FetchRequest&) override {}
  void membership(const MembershipRecord&, const raft::ConfState&, Index) override { ++memberships; }
  void role(const raft::Status& status) override { role_told = status; }
  raft::Status role_told;
  std::vector<TimedRead> last_reads;
};

struct Fate final : raft::Waiter {
  std::vector<Errc> told;
  void failed(const Error& error) override { told.push_back(error.code); }
};

using Told = std::vector<Errc>;

inline raft::ConfState voters(std::vector<RaftId> ids) { return {.voters = std::move(ids)}; }

inline Member member(std::uint64_t id) {
  return {.raft_id = RaftId{id}, .node_id = "n" + std::to_string(id), .raft_addr = "h" + std::to_string(id) + ":4002"};
}

class DriverTest : public ::testing::Test {
 protected:
  explicit DriverTest(Timing with = {.leader_lease = 24h}) : timing(with) {
    for (const std::uint64_t id : {1u, 2u, 3u}) record.members.put(member(id));
    record.cluster_id = 7;
    record.base_conf = voters({RaftId{1}, RaftId{2}, RaftId{3}});
    record.base_members = record.members;
  }

  void start() {
    DriverStart from{.self = RaftId{1}, .handed_over = Index{1}, .record = record};
    from.log.hard_state = {.term = Term{1}, .commit = Index{1}};
    from.log.membership = {Index{1}, record.base_conf, encode(record)};
    from.log.snapshot = {Index{1}, Term{1}};
    from.log.first = Index{2};
    from.log.last = Index{1};
    ASSERT_TRUE(driver.start(std::move(from)));
  }

  int campaigns_after(const raft::Message& message) {
    driver.step({message});
    for (int round = 0; round < 5; ++round) run(std::chrono::milliseconds(50));
    return engine->campaigns;
  }
  void become(raft::Role role, std::uint64_t leader, std::uint64_t term) {
    engine->now.role = role;
    engine->now.leader = RaftId{leader};
    engine->now.term = Term{term};
    engine->say({.role_changed = true});
    run();
  }
  void lead() {
    start();
    become(raft::Role::Leader, 1, 2);
  }

  // Those that are active have just been heard.
  void have_peers(std::vector<raft::PeerStatus> peers) {
    for (const raft::PeerStatus& peer : peers)
      if (peer.recent_active) driver.step({{.type = raft::MessageType::HeartbeatResponse, .from = peer.id}});
    engine->now.peers = std::move(peers);
  }

  void run(std::chrono::nanoseconds after = 0ns) {
    clock.advance(after);
    driver.run(clock.now());
    const Result<> sound = driver.check_invariants();
    EXPECT_TRUE(sound) << sound.error().text();
  }
  void synced() { driver.persisted(outputs.persisted.back().engine, outputs.persisted.back().ready_number); }

  std::shared_ptr<Fate> propose(const std::string& bytes, SteadyTime begun = {}) {
    auto fate = std::make_shared<Fate>();
    driver.propose({.bytes = bytes, .waiter = fate, .begun = begun});
    return fate;
  }
  void read() {
    driver.read_index(
        [this](const Result<Index>& index) {
          reads.push_back(index ? std::nullopt : std::optional(index.error().code));
        },
        clock.now() + 2s);
  }
  ConfDone note_conf() {
    return
        [this](const Result<>& result) { confs.push_back(result ? std::nullopt : std::optional(result.error().code)); };
  }
  void commit(const raft::Entry& entry) { engine->say({.committed = {entry}}), run(); }

  // Makes peer 3 want a snapshot and gives it one, named `id`.
  void offer_image(std::uint64_t id) {
    engine->now.last_index = Index{1000};
    engine->wanted = {RaftId{3}};
    run(timing.tick);
    driver.snapshot_made(raft::MachineSnapshot{.index = Index{900}, .term = Term{2}, .id = id});
  }
  void send_snapshot() {
    raft::Message message{.type = raft::MessageType::Snapshot, .to = RaftId{3}};
    message.snapshot = engine->provided.back().second;
    raft::Ready ready;
    ready.messages.push_back(std::move(message));
    engine->say(std::move(ready));
    engine->now.peers = {{.id = RaftId{3}, .snapshotting = true}};
    run();
  }

  // Neither its lease nor its queue ends by itself in a test that is about something else.
  Timing timing;
  Limits limits{.proposal_bytes = 1000, .queue_requests = 4, .reads_waiting = 4};
  ManualClock clock;
  CountingRng rng;
  Remembered outputs;
  ScriptedEngine* engine = nullptr;
  Driver driver{[this] {
                  auto made = std::make_unique<ScriptedEngine>();
                  engine = made.get();
                  return std::unique_ptr<raft::RaftEngine>(std::move(made));
                },
                RaftId{1},
                timing,
                limits,
                clock,
                rng,
                outputs};
  MembershipRecord record;
  std::vector<std::optional<Errc>> reads, confs;
};

}  // namespace rq::replica::test
