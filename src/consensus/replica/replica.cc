// Invariants
//   1. The log is written by the wal thread only, the state machine is touched by the apply thread only.
//   2. Entries reach the apply thread in order and without gap, beginning behind machine.applied_index().
//   3. applied_ never falls.
#include "replica/replica.h"

#include <algorithm>
#include <condition_variable>
#include <future>

#include "base/assert.h"
#include "base/contain.h"
#include "base/log.h"
#include "base/log_event.h"
#include "base/log_output.h"
#include "base/log_scope.h"
#include "base/memory_budget.h"
#include "base/thread_name.h"
#include "replica/group.h"
#include "replica/holds.h"
#include "replica/snapshot_data.h"
#include "replica/supervision.h"

namespace rq::replica {
namespace {

constexpr std::size_t kReadChunkBytes = 1u << 20;
constexpr std::size_t kNoteBytesMax = 16u << 20;
constexpr auto kCancelWait = std::chrono::seconds(5);
constexpr auto kRetryPause = std::chrono::milliseconds(200);
constexpr auto kViewAge = std::chrono::milliseconds(200);  // older views of indexes and peers are renewed

template <class... Ts>
struct Overloaded : Ts... {
  using Ts::operator()...;
};
template <class... Ts>
Overloaded(Ts...) -> Overloaded<Ts...>;  // clang 16 doesn't find it by itself

}  // namespace

// Outputs of the driver: hands everything to the thread that does it.
class Replica::Shell final : public Outputs {
 public:
  explicit Shell(Replica& replica) : replica_(replica) {}

  void persist(PersistItem&& item) override {
    follow_truncation(item.entries);
    replica_.wal_inbox_.post({std::move(item), nullptr});
  }

  Result<> persist_now(PersistItem&& item) override {
    if (replica_.threads_.empty()) {  // bootstrap: the wal thread doesn't run yet
      RQ_CHECK(replica_.append(item));
      return replica_.log_->sync();
    }
    RQ_ASSERT(!replica_.raft_substitute_.active());  // it may be the wal thread
    std::promise<Result<>> promise;
    auto future = promise.get_future();
    if (!replica_.wal_inbox_.post({std::move(item), [&](Result<> result) { promise.set_value(std::move(result)); }}))
      return fail(Errc::Closed);
    return future.get();
  }

  void send(std::vector<raft::Message>&& messages) override { replica_.events_.send(std::move(messages)); }

  void apply(std::vector<ApplyItem>&& items) override {
    replica_.apply_pending_.fetch_add(items.size(), std::memory_order_relaxed);
    if (!items.empty()) replica_.handed_over_.store(items.back().entry.index.value, std::memory_order_release);
    for (ApplyItem& item : items) {
      const std::size_t bytes = item.entry.payload ? item.entry.payload->size() : 0;
      const bool far_behind = replica_.apply_bytes_.load(std::memory_order_relaxed) >
                              process_budget().scaled(replica_.options_.apply_queue_bytes, 32);
      if (far_behind && item.waiters.empty())
        item.entry.payload = nullptr;  // read again when its turn comes
      else
        replica_.apply_bytes_.fetch_add(bytes, std::memory_order_relaxed);
      if (!item.waiters.empty()) replica_.unapplied_.add(item, replica_.apply_progress());
      replica_.apply_inbox_.post(ApplyInput(std::move(item)));
    }
  }

  void restore(raft::SnapshotDescriptor&& descriptor) override {
    replica_.restore_index_.store(descriptor.index.value, std::memory_order_release);
    replica_.handed_over_.store(descriptor.index.value, std::memory_order_release);
    replica_.apply_inbox_.post(ApplyInput(std::move(descriptor)));
  }

  void make_snapshot() override {
    replica_.hold_state([this](Result<raft::MachineSnapshot> made) {
      auto shared = std::make_shared<Result<raft::MachineSnapshot>>(std::move(made));
      replica_.raft_inbox_.post(Work([shared](Driver& driver) { driver.snapshot_made(std::move(*shared)); }));
    });
  }

  void release_snapshot(std::uint64_t id) override { replica_.machine_.release(id); }

  void reads(Index index, std::vector<TimedRead>&& reads) override {
    const Holds& holds = replica_.holds();
    const Term term = holds.leader_term();
    for (TimedRead& read : reads) {
      read.done = [&holds, term, index, done = std::move(read.done)](const Result<Index>& result) {
        if (result && (!term || holds.leader_term() != term)) return done(fail(Errc::NotLeader));
        if (result || result.error().code != Errc::Timeout) return done(result);
        done(fail({.code = Errc::Timeout,
                   .detail = "index " + std::to_string(index.value) + ": timeout waiting for fsm",
                   .cause = Cause::NotApplied}));
      };
      replica_.wait_applied(index, std::move(read));
    }
  }

  void fetch(const raft::FetchRequest& request) override {
    replica_.fetcher_.post([&replica = replica_, request] { run_or_crash("fetch", [&] { replica.fetch(request); }); });
  }

  void membership(const MembershipRecord& record, const raft::ConfState& conf, Index) override {
    replica_.view_stale_ = true;
    // Before anybody else hears of it: a second voter needs this one's vote to lead.
    replica_.only_voter_.store(conf.voters.size() == 1 && conf.is_voter(replica_.options_.self) && !conf.joint(),
                               std::memory_order_release);
    replica_.events_.membership_changed(record, conf);
  }

  void role(const raft::Status& status) override {
    const bool leads = status.role == raft::Role::Leader;
    if (leads && !replica_.leader_.load(std::memory_order_relaxed))
      replica_.own_term_start_.store(status.last_index.value, std::memory_order_relaxed);
    replica_.commits_from_ = replica_.driver_->commits_from().value_or(SteadyTime());
    if (!leads) replica_.serves_weak_.store(false, std::memory_order_release);
    replica_.leader_.store(leads, std::memory_order_release);
    replica_.leader_id_.store(status.leader.value, std::memory_order_release);
    replica_.view_stale_ = true;
    replica_.events_.role_changed(status);
  }

 private:
  // A new leader may replace the uncommitted tail that we had at start: then less is to be caught up with.
  void follow_truncation(const std::vector<raft::Entry>& entries) {
    if (entries.empty()) return;
    const std::uint64_t before = entries.front().index.value - 1;
    if (before < replica_.start_target_.load(std::memory_order_relaxed))
      replica_.start_target_.store(before, std::memory_order_release);
  }

  Replica& replica_;
};

Replica::Replica(const Options& options, Clock& clock, Rng& rng, raft::StateMachine& machine, Events& events)
    : options_(options), clock_(clock), machine_(machine), events_(events),
      shell_(std::make_unique<Shell>(*this)) {
  raft::Options engine_options{.id = options.self,
                               .election_ticks = options.timing.election_ticks,
                               .retry_ticks = options.timing.retry_ticks,
                               .heartbeat_ticks = options.timing.heartbeat_ticks,
                               .seed = rng.next(),
                               .cache_bytes = options.log_cache_bytes};
  // A follower with a slow disk buffers that many messages of up to 1 MiB.
  engine_options.max_inflight_messages = process_budget().scaled(engine_options.max_inflight_messages << 20, 8) >> 20;
  const auto make_engine = [engine_options] { return raft::make_raft_engine(engine_options); };
  driver_ = std::make_unique<Driver>(make_engine, options.self, options.timing, options.limits, clock, rng, *shell_);
  supervision_ = std::make_shared<Supervision>(*this);
}

Replica::~Replica() { stop(); }

Result<std::unique_ptr<Replica>> Replica::open(const Options& options, io::Disk& disk, Clock& clock, Rng& rng,
                                               raft::StateMachine& machine, Events& events) {
  std::unique_ptr<Replica> replica(new Replica(options, clock, rng, machine, events));
  RQ_TRY(wal::Log::Opened opened,
         wal::Log::open(disk, options.log_dir, {.segment_bytes_first = options.limits.first_segment_bytes}));
  replica->log_ = std::move(opened.log);
  replica->start_.self = options.self;
  replica->start_.log = std::move(opened.recovered);
  replica->has_state_ = replica->start_.log.snapshot.index.value != 0;
  if (replica->has_state_) {
    RQ_TRY(replica->start_.record, decode_membership_record(replica->start_.log.membership.members));
  }
  if (!replica->has_state_ && machine.applied_index() > Index{1})
    return fail(Errc::Corrupt, "the database has applied index " + std::to_string(machine.applied_index().value) +
                                   ", but the Raft log is missing from " + options.log_dir +
                                   "; restore the log files, or start with an empty data directory");
  if (replica->has_state_) {
    RQ_CHECK(replica->finish_staged_snapshot(disk));
    RQ_CHECK(replica->begin_as_founded(replica->start_.record));
  } else {
    RQ_TRY(const raft::MachineSnapshot fresh, machine.snapshot());
    machine.release(fresh.id);
    replica->fresh_machine_ = fresh.data;
  }
  if (machine.applied_index() > std::max(replica->start_.log.last, replica->start_.log.snapshot.index) &&
      replica->has_state_)
    return fail(Errc::Corrupt, "the database has applied index " + std::to_string(machine.applied_index().value) +
                                   ", but the Raft log ends at index " +
                                   std::to_string(replica->start_.log.last.value));
  return replica;
}

// The machine may have been opened with other settings than the founder's (-fk): then equal entries would give other
// data.
Result<> Replica::begin_as_founded(const MembershipRecord& record) {
  if (record.base_machine.empty() || machine_.applied_index() != Index{1}) return {};
  RQ_TRY(const raft::MachineSnapshot own, machine_.snapshot());
  machine_.release(own.id);
  if (own.data == record.base_machine) return {};
  RQ_CHECK(machine_.restore({.index = Index{1}, .term = Term{1}, .data = record.base_machine}, {}));
  log::info("store", "adopted the database settings that the cluster was bootstrapped with");
  return {};
}

Result<> Replica::bootstrap(MembershipRecord record, raft::ConfState conf) {
  record.base_machine = fresh_machine_;
  if (!threads_.empty()) {
    std::promise<Result<>> promise;
    auto future = promise.get_future();
    const bool posted = raft_inbox_.post(
        Work([&](Driver& driver) { promise.set_value(driver.bootstrap(std::move(record), std::move(conf))); }));
    if (!posted) return fail(Errc::NotOpen);
    RQ_CHECK(future.get());
    has_state_ = true;
    return {};
  }
  RQ_CHECK(driver_->bootstrap(record, conf));
  start_.record = std::move(record);
  start_.record.base_conf = conf;
  start_.record.base_members = start_.record.members;
  start_.log.snapshot = {Index{1}, Term{1}};
  start_.log.hard_state = {.term = Term{1}, .commit = Index{1}};
  start_.log.membership = {Index{1}, std::move(conf), encode(start_.record)};
  start_.log.first = Index{2};
  start_.log.last = Index{1};
  start_.log.last_term = Term{1};
  has_state_ = true;
  return {};
}

Result<> Replica::start() {
  applied_.store(machine_.applied_index().value);
  holds().applied(machine_.applied_index(), machine_.stopped_entries());
  DriverStart stored = std::exchange(start_, {});
  RQ_TRY(DriverStart start, prepare_start(options_.self, std::move(stored.log), std::move(stored.record),
                                          machine_.applied_index(), *log_));
  start_target_.store(has_state_ ? start.log.last.value : 0);
  const Index replay_from = machine_.applied_index().next();
  handed_over_.store(start.handed_over.value);
  if (has_state_ && replay_from < start.log.first) wants_state_.store(true);
  if (has_state_ && replay_from <= start.handed_over)
    apply_inbox_.post(ApplyInput(ReplayRange{replay_from, start.handed_over}));
  commit_.store(start.log.hard_state.commit.value);
  threads_.push_back(start_thread([this] { run_or_crash("wal", [this] { run_wal(); }); }));
  RQ_CHECK(driver_->start(std::move(start)));  // before apply: it learns which entries are held
  threads_.push_back(start_thread([this] { run_or_crash("apply", [this] { run_apply(); }); }));
  publish();
  threads_.push_back(start_thread([this] { run_or_crash("raft", [this] { run_raft(); }); }));
  return {};
}

void Replica::stop() {
  if (std::exchange(stopped_, true)) return;
  stopping_.store(true);
  raft_inbox_.close();
  if (threads_.size() == 3) threads_[2].join();  // the raft thread may wait for the wal thread: it goes first
  fetcher_.stop();
  wal_inbox_.close();
  apply_inbox_.close();
  for (std::thread& thread : threads_)
    if (thread.joinable()) thread.join();
}

// ---- raft thread

void Replica::run_raft() {
  name_this_thread("raft");
  std::vector<RaftInput> inputs;
  driver_->run(clock_.now());
  publish();
  for (raft_wakes_at_ = driver_->next_deadline(); raft_inbox_.take(inputs, raft_wakes_at_);
       raft_wakes_at_ = driver_->next_deadline())
    drive(inputs, std::nullopt);
  driver_->fail_all({Errc::Closed, "node is stopping"});
}

// `now`: of a substitute, which must not reach the next tick.
void Replica::drive(std::vector<RaftInput>& inputs, std::optional<SteadyTime> now) {
  const log::NonBlocking non_blocking;  // a leader that misses its heartbeats must step down
  driver_->applied(applied(), machine_.acknowledged_index());
  for (RaftInput& input : inputs) handle(input);
  driver_->run(now ? *now : clock_.now());
  publish();
  if (anybody_waits_.load(std::memory_order_relaxed)) release_waits(false);
}

bool Replica::RaftSubstitute::accepts(const std::vector<RaftInput>& inputs) {
  const Driver& driver = *replica_.driver_;
  const auto routine = [&driver](const auto& one) { return driver.is_routine(one); };
  const Overloaded accepted{
      [&](const Proposal& proposal) { return routine(proposal); },
      [&](const std::vector<Proposal>& proposals) { return std::ranges::all_of(proposals, routine); },
      [&](const std::vector<raft::Message>& messages) { return std::ranges::all_of(messages, routine); },
      [](const Persisted&) { return true; },
      [](const Read&) { return true; },
      [](const auto&) { return false; },
  };
  now_ = replica_.clock_.now();
  return driver.is_routine(now_) &&
         std::ranges::all_of(inputs, [&](const RaftInput& input) { return std::visit(accepted, input); });
}

bool Replica::RaftSubstitute::handle(std::vector<RaftInput>& inputs) noexcept {
  active_ = true;
  run_or_crash("raft", [&] { replica_.drive(inputs, now_); });
  active_ = false;
  return replica_.driver_->next_deadline() < replica_.raft_wakes_at_;
}

void Replica::handle(RaftInput& input) {
  std::visit(Overloaded{
                 [&](Proposal& proposal) { driver_->propose(std::move(proposal)); },
                 [&](std::vector<Proposal>& proposals) {
                   for (Proposal& proposal : proposals) driver_->propose(std::move(proposal));
                 },
                 [&](std::vector<raft::Message>& messages) { driver_->step(std::move(messages)); },
                 [&](Persisted& done) { driver_->persisted(done.engine, done.ready); },
                 [&](Read& read) {
                   if (!read.is_query) return driver_->read_index(std::move(read.done), read.deadline);
                   driver_->confirm_query(std::move(read.done), read.deadline, read.follower, read.confirmation);
                 },
                 [&](Work& work) { work(*driver_); },
                 [&](Fetched& fetched) { driver_->fetched(fetched.peer, std::move(fetched.entries)); },
                 [&](Restored& restored) { driver_->restored(restored.index); },
                 [&](DiskFull& disk) { driver_->disk_full(disk.full); },
                 [&](WalFailed& failed) { driver_->log_failed(failed.error); },
             },
             input);
}

void Replica::publish() {
  const raft::RaftEngine& engine = driver_->engine();
  commit_.store(engine.commit().value, std::memory_order_release);
  term_.store(driver_->broken() ? 0 : engine.term().value, std::memory_order_relaxed);
  if (const auto contact = driver_->last_leader_contact())
    leader_contact_.store(contact->time_since_epoch().count(), std::memory_order_release);
  log_needed_.store(driver_->log_needed().value, std::memory_order_release);
  if (leader_.load(std::memory_order_relaxed) && !serves_weak_.load(std::memory_order_relaxed) &&
      applied_.load(std::memory_order_acquire) >= own_term_start_.load(std::memory_order_relaxed)) {
    serves_weak_.store(true, std::memory_order_release);
    view_stale_ = true;  // for View::own_term_committed
  }
  const SteadyTime now = clock_.now();
  raft_passed_.store(now.time_since_epoch().count(), std::memory_order_release);
  if (!view_stale_ && !driver_->broken() && now - viewed_at_ < kViewAge) return;
  view_stale_ = false;
  viewed_at_ = now;
  View fresh;
  const raft::Status status = driver_->status();
  fresh = View{.role = status.role,
               .leader = status.leader,
               .term = status.term,
               .commit = status.commit,
               .last_index = status.last_index,
               .conf_index = driver_->conf_index(),
               .last_term = status.last_term,
               .own_term_committed = status.own_term_committed,
               .conf = driver_->conf(),
               .record = driver_->record(),
               .peers = status.peers,
               .broken = driver_->broken(),
               .led_since = driver_->led_since(),
               .queued_bytes = driver_->queued_bytes(),
               .contacts = driver_->contacts()};
  const std::lock_guard lock(mutex_);
  // A member is not ready until it has applied its membership. A new attachment must not make it wait for a long entry.
  const bool attached = fresh.record.attachment.version != 0 || fresh.record.access.version != 0;
  if (attached && fresh.record.secret && fresh.conf == view_.conf &&
      fresh.record.members == view_.record.members && restore_index_.load(std::memory_order_acquire) <= applied().value)
    fresh.conf_index = view_.conf_index;
  view_ = std::move(fresh);
}

// While the raft thread hangs at a disk nobody notices that the others have elected another leader.
bool Replica::may_serve_weak() const {
  const SteadyTime passed{SteadyTime::duration(raft_passed_.load(std::memory_order_acquire))};
  return serves_weak_.load(std::memory_order_acquire) && clock_.now() - passed < options_.timing.leader_lease;
}

std::optional<SteadyTime> Replica::leader_contact() const {
  const SteadyTime::rep at = leader_contact_.load(std::memory_order_acquire);
  return at == 0 ? std::nullopt : std::optional(SteadyTime(SteadyTime::duration(at)));
}

View Replica::view() const {
  const std::lock_guard lock(mutex_);
  return view_;
}

void Replica::fresh_view(std::function<void(const View&)> done) {
  auto shared = std::make_shared<std::function<void(const View&)>>(std::move(done));
  const bool posted = raft_inbox_.post(Work([this, shared](Driver&) {
    view_stale_ = true;
    publish();
    (*shared)(view());
  }));
  if (!posted) (*shared)(view());
}

// ---- inputs

void Replica::propose(Proposal&& proposal) {
  // Apply is stopped (disk full, I/O): a write could be logged, but not answered. It is refused before it has any
  // effect.
  if (apply_stopped_.load(std::memory_order_acquire)) {
    if (const std::optional<Error> why = apply_error(); why && proposal.waiter)
      return proposal.waiter->failed(without_effect(*why));
  }
  RaftInput input(std::move(proposal));
  if (raft_inbox_.post_soon(std::move(input))) return;
  auto& refused = std::get<Proposal>(input);
  if (refused.waiter) refused.waiter->failed(without_effect(Errc::NotOpen));
}

void Replica::propose(std::vector<Proposal>&& proposals) {
  RaftInput input(std::move(proposals));
  const std::optional<Error> stopped = apply_stopped_.load(std::memory_order_acquire) ? apply_error() : std::nullopt;
  if (!stopped && raft_inbox_.post_or_handle(std::move(input))) return;
  for (const Proposal& proposal : std::get<std::vector<Proposal>>(input))
    if (proposal.waiter) proposal.waiter->failed(without_effect(stopped.value_or(Error{Errc::NotOpen, {}})));
}

void Replica::read_index(ReadDone done, SteadyTime deadline) {
  post_read({.done = std::move(done), .deadline = deadline});
}

void Replica::confirm_query(ReadDone done, SteadyTime deadline, RaftId follower, Confirmation confirmation) {
  post_read({std::move(done), deadline, /*is_query=*/true, follower, confirmation});
}

void Replica::post_read(Read&& read) {
  RaftInput input(std::move(read));
  if (!raft_inbox_.post_soon(std::move(input))) std::get<Read>(input).done(fail(Errc::NotOpen));
}

void Replica::wait_applied(Index index, SteadyTime deadline, ReadDone done) {
  wait_applied(index, {.done = std::move(done), .deadline = deadline});
}

void Replica::wait_applied(Index index, TimedRead&& read) {
  if (applied() >= index) return read.done(index);
  bool over = false;
  {
    const std::lock_guard lock(waits_mutex_);
    over = waits_over_;
    if (!over) {
      applied_waits_.push_back({index, std::move(read)});
      anybody_waits_.store(true);
    }
  }
  if (over) return read.done(fail(Errc::NotOpen));
  if (applied_.load() >= index.value) release_waits(false);  // it was applied meanwhile
}

void Replica::step(std::vector<raft::Message>&& messages) {
  raft_inbox_.post_or_handle(RaftInput(std::move(messages)));
}
void Replica::peer_dead(RaftId peer) {
  raft_inbox_.post(Work([peer](Driver& driver) { driver.peer_dead(peer); }));
}
void Replica::unreachable(RaftId peer) {
  raft_inbox_.post(Work([peer](Driver& driver) { driver.unreachable(peer); }));
}
void Replica::on_apply_thread(std::function<void()> work, std::function<void(const Error&)> refuse) {
  apply_inbox_.post(ApplyInput(ApplyWork{std::move(work), std::move(refuse)}));
}
void Replica::snapshot_used(std::uint64_t id) {
  raft_inbox_.post(Work([id](Driver& driver) { driver.snapshot_used(id); }));
}

void Replica::hold_state(std::function<void(Result<raft::MachineSnapshot>)> done) {
  const Error waits{Errc::NotOpen, "this node is itself waiting for a snapshot"};
  if (wants_state()) return done(fail(waits));  // the apply thread sits in that wait
  auto shared = std::make_shared<std::function<void(Result<raft::MachineSnapshot>)>>(std::move(done));
  ApplyInput input(ApplyWork{[this, shared, waits] {
                               if (wants_state()) return (*shared)(fail(waits));
                               (*shared)(machine_.snapshot());
                             },
                             nullptr, true});
  if (!apply_inbox_.post(std::move(input))) (*shared)(fail(Errc::NotOpen));
}

// The driver reports a result in the middle of a step, before publish(). So `done` waits for a fresh view.
void Replica::post_change(std::function<void(Driver&, const ConfDone&)> change, ConfDone done) {
  const ConfDone when_visible = [this, done = std::move(done)](const Result<>& result) {
    fresh_view([done, result](const View&) { done(result); });
  };
  Work work = [change = std::move(change), when_visible](Driver& driver) { change(driver, when_visible); };
  if (!raft_inbox_.post(std::move(work))) when_visible(fail(Errc::NotOpen));
}

void Replica::join(Member joiner, SteadyTime deadline, ConfDone done) {
  post_change([=](Driver& driver, const ConfDone& then) { driver.join(joiner, deadline, then); }, std::move(done));
}

void Replica::remove(std::string node_id, SteadyTime deadline, ConfDone done) {
  post_change([=](Driver& driver, const ConfDone& then) { driver.remove(node_id, deadline, then); }, std::move(done));
}

void Replica::set_secret(const ClusterSecret& secret, Index conf_index, SteadyTime deadline, ConfDone done) {
  post_change([=](Driver& driver, const ConfDone& then) { driver.set_secret(secret, conf_index, deadline, then); },
              std::move(done));
}

void Replica::attach(Attachments next, SteadyTime deadline, ConfDone done) {
  post_change([=](Driver& driver, const ConfDone& then) { driver.attach(next, deadline, then); }, std::move(done));
}

void Replica::transfer(RaftId to, SteadyTime deadline, ConfDone done) {
  post_change([=](Driver& driver, const ConfDone& then) { driver.transfer(to, deadline, then); }, std::move(done));
}

void Replica::shut_down(Error why) {
  raft_inbox_.post(Work([why = std::move(why)](Driver& driver) { driver.log_failed(why); }));
}

void Replica::machine_failed(Error why) {
  raft_inbox_.post(Work([why = std::move(why)](Driver& driver) { driver.machine_failed(why); }));
}

std::optional<Error> Replica::log_failure() const {
  const std::lock_guard lock(mutex_);
  return log_failure_;
}

// ---- wal thread

void Replica::run_wal() {
  name_this_thread("wal");
  std::vector<WalInput> inputs;
  while (wal_inbox_.take(inputs)) {
    if (!write_out(inputs)) break;
    inputs.clear();  // an entry may be large
  }
  // Broken or closed: whoever still waits is told.
  while (wal_inbox_.take(inputs))
    for (WalInput& input : inputs)
      if (input.done) input.done(fail(Errc::Io, "log stopped"));
}

Result<> Replica::append(const PersistItem& item) {
  return log_->append({.snapshot = item.snapshot,
                       .entries = item.entries,
                       .hard_state = item.hard_state,
                       .membership = item.membership});
}

// While an entry waits for space. The raft thread waits for the records of memberships: those go first, the log keeps
// some room for them. What they tell of is in the log already; the entries that wait are younger.
Result<> Replica::write_urgent(std::vector<WalInput>& inputs, std::size_t next) {
  const SteadyTime until = clock_.now() + kRetryPause;
  std::vector<WalInput> more;
  while (!stopping_.load()) {
    for (; next < inputs.size(); ++next) {
      const auto done = std::exchange(inputs[next].done, nullptr);
      if (!done) continue;
      Result<> result = append(std::exchange(inputs[next].item, {}));
      if (result) result = log_->sync();
      done(result);
      RQ_CHECK(result);
    }
    if (clock_.now() >= until) break;
    wal_inbox_.take(more, until);
    std::ranges::move(more, std::back_inserter(inputs));
  }
  return {};
}

// False: the log is broken for good (a failed sync, an I/O error, no space for the record of a membership): never
// retried, the process stays up and says so.
bool Replica::write_out(std::vector<WalInput>& inputs) {
  bool sync = false;
  bool full = false;
  Result<> result;
  const SteadyTime begun = clock_.now();
  for (std::size_t i = 0; i < inputs.size() && result; ++i) {  // more may come meanwhile
    result = append(inputs[i].item);
    while (!result && result.error().code == Errc::NoSpace && !inputs[i].done && !stopping_.load()) {
      if (!std::exchange(full, true)) {
        log::error("store", "disk full, writes are refused until space is freed: " + result.error().detail);
        log_is_full_ = true;
        raft_inbox_.post(RaftInput(DiskFull{true}));
      }
      result = write_urgent(inputs, i + 1);
      if (result)
        result = append(inputs[i].item);
      else
        break;
    }
    sync |= inputs[i].item.must_sync;
  }
  if (full && result) {
    log::info("store", "disk space is available again, accepting writes");
    log_is_full_ = false;
    raft_inbox_.post(RaftInput(DiskFull{false}));
  }
  const SteadyTime written = clock_.now();
  driver_->stats().append.record(written - begun);
  if (result && sync) {
    result = log_->sync();
    driver_->stats().fsync.record(clock_.now() - written);
  }
  Persisted newest;
  for (WalInput& input : inputs) {
    if (input.item.ready_number != 0) newest = {input.item.engine, input.item.ready_number};
    if (input.done) input.done(result);
  }
  if (!result) {
    if (stopping_.load() && result.error().code == Errc::NoSpace) return false;
    log::error("store", "cannot write the Raft log; this node does not participate in the cluster until it restarts: " +
                            result.error().text());
    {
      const std::lock_guard lock(mutex_);
      log_failure_ = result.error();
    }
    raft_inbox_.post(RaftInput(WalFailed{result.error()}));
    return false;
  }
  if (newest.ready != 0) raft_inbox_.post_or_handle(RaftInput(newest));
  return true;
}

// ---- the worker `fetch`

void Replica::fetch(const raft::FetchRequest& request) {
  Result<std::vector<raft::Entry>> entries = log_->read(request.first, request.last, kReadChunkBytes);
  if (!entries) log::warn("store", "could not read old log entries for a peer: " + entries.error().text());
  raft_inbox_.post(RaftInput(Fetched{request.peer, entries ? *std::move(entries) : std::vector<raft::Entry>{}}));
}

// ---- apply thread

void Replica::run_apply() {
  name_this_thread("apply");
  const log::NonBlocking non_blocking;  // a leader that is blocked here would stay leader
  std::vector<ApplyInput> taken;
  if (wants_state()) wait_for_state(log_->first());
  while (true) {
    if (behind_.empty() && !apply_inbox_.take(taken)) break;
    std::ranges::move(taken, std::back_inserter(behind_));
    taken.clear();
    while (!behind_.empty() && !stopping_.load(std::memory_order_relaxed)) {
      ApplyInput input = std::move(behind_.front());
      behind_.pop_front();
      std::visit(Overloaded{
                     [&](ApplyItem& item) { apply_item(item); },
                     [&](ReplayRange& range) { apply_range(range); },
                     [&](raft::SnapshotDescriptor& descriptor) { restore_snapshot(descriptor); },
                     [&](ApplyWork& work) { work.run(); },
                 },
                 input);
    }
    if (stopping_.load(std::memory_order_relaxed)) {
      for (ApplyInput& input : behind_) {
        if (auto* item = std::get_if<ApplyItem>(&input))
          for (const auto& waiter : item->waiters)
            if (waiter) waiter->failed({Errc::LeadershipLost, {}});
        if (auto* work = std::get_if<ApplyWork>(&input); work && work->refuse) work->refuse({Errc::NotOpen, {}});
      }
      behind_.clear();
      continue;
    }
    if (apply_inbox_.size() == 0) machine_.idle();
  }
  release_waits(true);
}

// While nothing can be applied: whoever waits for something behind it hears so. A `sound` state can be given to others,
// and must be: they may be needed for the majority that decides what becomes of the entry.
void Replica::answer_behind(const Error& why, bool sound) {
  std::vector<ApplyInput> taken;
  apply_inbox_.try_take(taken);
  std::ranges::move(taken, std::back_inserter(behind_));
  std::erase_if(behind_, [&](ApplyInput& input) {
    if (auto* item = std::get_if<ApplyItem>(&input)) {
      for (const auto& waiter : std::exchange(item->waiters, {}))
        if (waiter) waiter->failed(committed_yet(why));
    }
    auto* work = std::get_if<ApplyWork>(&input);
    if (work && work->refuse) return work->refuse(why), true;
    if (work && work->at_rest && sound) return work->run(), true;
    return false;
  });
}

void Replica::apply_item(ApplyItem& item) {
  const std::size_t bytes = item.entry.payload ? item.entry.payload->size() : 0;
  apply_pending_.fetch_sub(1, std::memory_order_relaxed);
  // by a state that is adopted: nothing is applied twice
  if (item.entry.index <= applied() || covered(item.entry.index)) {
    for (const auto& waiter : item.waiters)
      if (waiter) waiter->failed({Errc::LeadershipLost, {}});
  } else if (item.entry.payload == nullptr) {
    apply_range({item.entry.index, item.entry.index});
  } else {
    apply_entry(item.entry, item.waiters);
  }
  if (item.entry.payload) apply_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
}

void Replica::apply_range(ReplayRange range) {
  for (Index next = std::max(range.first, applied().next());
       next <= range.last && !covered(next) && !stopping_.load();) {
    Result<std::vector<raft::Entry>> entries = log_->read(next, range.last, kReadChunkBytes);
    if (!entries && log_->first() > next) {  // cut meanwhile: only a snapshot brings us on
      wait_for_state(log_->first());
      next = std::max(next, applied().next());
      continue;
    }
    if (!entries) {
      log::error("store", "cannot read the Raft log entries to apply: " + entries.error().text());
      std::this_thread::sleep_for(kRetryPause);
      continue;
    }
    for (const raft::Entry& entry : *entries) {
      if (entry.index > applied() && !covered(entry.index)) apply_entry(entry, {});
      if (stopping_.load(std::memory_order_relaxed)) return;
    }
    next = std::max(entries->back().index, applied()).next();
  }
}

// Applies, and on failure (disk full, I/O, poison) tries again until it works or the node stops: an entry is never
// passed over, and what a failed try did is undone by the state machine. A state of another member may take its place.
void Replica::apply_entry(const raft::Entry& entry, std::span<std::shared_ptr<raft::Waiter>> waiters) {
  bool stalled = false;
  while (!stopping_.load(std::memory_order_relaxed) && !covered(entry.index)) {
    const std::optional<Result<>> attempt = supervision_->apply(entry, waiters);
    if (!attempt) continue;
    const Result<>& result = *attempt;
    if (result) {
      if (stalled) unstall(entry.index);
      if (std::ranges::any_of(waiters, [](const auto& waiter) { return waiter != nullptr; }))
        acknowledged_.store(entry.index.value, std::memory_order_release);
      return set_applied(entry.index, entry.term);
    }
    if (!stalled) shown_to_ = entry.index;  // what was looked at was for another one
    if (!stalled && result.error().code == Errc::Corrupt) disown_snapshots();
    stalled = stall(stalled, entry.index, result.error());
    for (const auto& waiter : waiters)
      if (waiter) waiter->failed(committed_yet(result.error()));
    waiters = {};
    const Errc code = result.error().code;
    answer_behind(result.error(), code != Errc::Corrupt);
    if (shown_ahead(entry.index)) continue;
    // Damage of this member's state, or an entry that it doesn't survive or know: others may be further on.
    if (code == Errc::NotFound || code == Errc::Corrupt || code == Errc::Unsupported) events_.state_wanted(entry.index);
    for (int i = 0; i < 10 && !stopping_.load(); ++i) {
      if (take_adoption() && applied() >= entry.index) return unstall(entry.index);
      std::this_thread::sleep_for(kRetryPause / 10);
    }
  }
  for (const auto& waiter : waiters)
    if (waiter) waiter->failed({Errc::LeadershipLost, {}});
  if (stalled && covered(entry.index)) unstall(entry.index);  // else the node stops, and nothing goes on
}

bool Replica::stall(bool already, Index index, const Error& error) {
  if (already) return true;
  log::error("store", "stopped applying log entries, index=" + std::to_string(index.value) + ": " + error.text());
  pause(error);
  return true;
}

void Replica::pause(const Error& why) {
  raft_inbox_.post(Work([](Driver& driver) { driver.apply_stalled(true); }));
  const std::lock_guard lock(mutex_);
  apply_error_ = why;
  apply_stopped_.store(true, std::memory_order_release);
}

void Replica::unstall(Index index) {
  log::info("store", "resumed applying log entries, index=" + std::to_string(index.value));
  raft_inbox_.post(Work([](Driver& driver) { driver.apply_stalled(false); }));
  apply_stopped_.store(false, std::memory_order_release);
  const std::lock_guard lock(mutex_);
  apply_error_.reset();
}

// Whether a later committed entry says what to do with the one that can't be applied.
bool Replica::shown_ahead(Index stuck) {
  const Index end{handed_over_.load(std::memory_order_acquire)};
  for (Index next = std::max(stuck.next(), shown_to_.next());
       next <= end && !stopping_.load(std::memory_order_relaxed);) {
    const Result<std::vector<raft::Entry>> entries = log_->read(next, end, kReadChunkBytes);
    if (!entries || entries->empty()) return false;
    for (const raft::Entry& entry : *entries) {
      shown_to_ = entry.index;
      if (entry.type != raft::EntryType::Normal || entry.payload->empty()) continue;
      const Result<GroupView> view = read_group(*entry.payload);
      if (view && machine_.look_ahead({.index = entry.index, .term = entry.term, .proposals = view->proposals}, stuck))
        return true;
    }
    next = entries->back().index.next();
  }
  return false;
}

// ---- snapshots and states of other members

std::string Replica::staged_image(Index index) const { return options_.staging_dir + "/" + staged_image_name(index); }

Result<> Replica::write_staged_note(io::Disk& disk, const std::string& image,
                                    const raft::SnapshotDescriptor& descriptor) {
  return io::write_file_atomically(disk, staged_note(image), encode_note(descriptor));
}

Result<raft::SnapshotDescriptor> Replica::read_staged_note(io::Disk& disk, const std::string& image) {
  RQ_TRY(const std::string bytes, io::read_file(disk, staged_note(image), kNoteBytesMax));
  return decode_note(bytes);
}

// The log stands at a snapshot that the machine did not take before the process ended: it lies in the staging folder.
Result<> Replica::finish_staged_snapshot(io::Disk& disk) {
  const Index at = start_.log.snapshot.index;
  if (machine_.applied_index() >= at) return {};
  const std::string image = staged_image(at);
  RQ_TRY(const bool there, disk.exists(image));
  if (!there) return {};
  RQ_TRY(const raft::SnapshotDescriptor descriptor, read_staged_note(disk, image));
  RQ_TRY(const SnapshotData data, decode_snapshot_data(descriptor));
  log::info("store", "finishing the installation of a snapshot, index=" + std::to_string(at.value));
  return machine_.restore(data.machine, image);
}

void Replica::restore_snapshot(const raft::SnapshotDescriptor& descriptor) {
  bool stalled = false;
  // A new directory stands at the bootstrap already: nothing but its settings is to be replaced.
  const bool begins = descriptor.index == Index{1};
  while (!stopping_.load(std::memory_order_relaxed) && (begins || applied() < descriptor.index)) {
    const Result<> result = [&]() -> Result<> {
      RQ_TRY(const SnapshotData data, decode_snapshot_data(descriptor));
      if (begins) return begin_as_founded(data.record);
      if (machine_.applied_index() == descriptor.index) return {};
      return machine_.restore(data.machine, data.machine.id == 0 ? std::string() : staged_image(descriptor.index));
    }();
    if (result) {
      if (applied() < descriptor.index) set_applied(descriptor.index, descriptor.term);
      break;
    }
    stalled = stall(stalled, descriptor.index, result.error());
    answer_behind(result.error());
    // Also when the cluster was founded with SQLite extensions that are no longer in use.
    const Errc code = result.error().code;
    if (code == Errc::NotFound || code == Errc::Unsupported) events_.state_wanted(descriptor.index);
    if (!take_adoption()) std::this_thread::sleep_for(kRetryPause);
  }
  if (stopping_.load(std::memory_order_relaxed)) return;
  if (stalled || apply_stopped_.load(std::memory_order_relaxed)) unstall(descriptor.index);
  wants_state_.store(false, std::memory_order_release);
  raft_inbox_.post(RaftInput(Restored{descriptor.index}));
}

std::string Replica::adopt_state(raft::MachineSnapshot snapshot, std::string image) {
  const std::lock_guard lock(mutex_);
  std::string unused = adoption_ && adoption_->image != image ? std::move(adoption_->image) : std::string();
  adoption_ = Adoption{std::move(snapshot), std::move(image)};
  return unused;
}

// True: the machine stands at a state of another member now.
bool Replica::take_adoption() {
  std::optional<Adoption> adoption;
  {
    const std::lock_guard lock(mutex_);
    if (!adoption_) return false;
    // our log isn't there yet
    if (adoption_->snapshot.index.value > handed_over_.load(std::memory_order_acquire)) return false;
    adoption = std::exchange(adoption_, std::nullopt);
  }
  const bool forward = adoption->snapshot.index > applied() || (wants_state() && adoption->snapshot.index >= applied());
  if (!forward) return false;
  if (const Result<> restored = machine_.restore(adoption->snapshot, adoption->image); !restored) {
    log::error("store", "cannot install the snapshot from another node: " + restored.error().text());
    return false;
  }
  log::info(log::Event::SnapshotInstalled, "store",
            "installed a snapshot from another node, index=" + std::to_string(adoption->snapshot.index.value));
  set_applied(adoption->snapshot.index, adoption->snapshot.term);
  return true;
}

// Nothing is applied until the machine has a state from which the log goes on.
void Replica::wait_for_state(Index at_least, const std::function<bool()>& wanted) {
  wants_state_.store(true, std::memory_order_release);
  const Error why{Errc::NotFound, "waiting for a snapshot from another node"};
  if (wanted)
    pause(why);  // planned, so not logged as an error
  else
    stall(false, at_least, why);
  while (!stopping_.load(std::memory_order_relaxed) && (!wanted || wanted())) {
    if (take_adoption() && applied().next() >= at_least) break;
    // A snapshot of the leader has come meanwhile: its restoration waits behind us.
    if (restore_index_.load(std::memory_order_acquire) > applied().value) return;
    events_.state_wanted(at_least);
    answer_behind(why);
    for (int i = 0; i < 10 && !stopping_.load(); ++i) std::this_thread::sleep_for(kRetryPause / 10);
  }
  wants_state_.store(false, std::memory_order_release);
  unstall(applied());
}

void Replica::replace_state(std::function<bool()> wanted) {
  on_apply_thread([this, wanted = std::move(wanted)] {
    if (wanted()) wait_for_state(applied(), wanted);
  });
}

void Replica::reinstall(std::string why, std::function<bool()> still) {
  on_apply_thread([this, why = std::move(why), still = std::move(still)] {
    if (!still()) return;
    log::error("store", "replacing this node's database with a snapshot from another node: " + why);
    disown_snapshots();
    wait_for_state(applied());
  });
}

// Whoever fetches an image of the wrong state has to begin again with another.
void Replica::disown_snapshots() {
  machine_.disown_snapshots();
  raft_inbox_.post(Work([](Driver& driver) { driver.snapshots_disowned(); }));
}

Result<Index> Replica::cut_log(Index durable, std::uint64_t trailing, std::uint64_t bytes_max) {
  const Index needed = std::min(durable.next(), Index{log_needed_.load(std::memory_order_acquire)});
  const Index kept{needed.value > trailing ? std::max<std::uint64_t>(needed.value - trailing, 1) : 1};
  RQ_CHECK(log_->compact(kept, needed, bytes_max));
  const Index first = log_->first();
  RQ_TRY(const Term term, log_->term_of(Index{first.value - 1}));
  raft_inbox_.post(Work([first, term](Driver& driver) { driver.compacted(first, term); }));
  return first;
}

Result<> Replica::withhold_log_before(Index first) {
  first = std::min({first, Index{log_needed_.load(std::memory_order_acquire)},
                    Index{handed_over_.load(std::memory_order_acquire)}});
  if (first <= log_->first()) return {};
  RQ_TRY(const Term term, log_->term_of(Index{first.value - 1}));
  raft_inbox_.post(Work([first, term](Driver& driver) { driver.compacted(first, term); }));
  return {};
}

Result<> Replica::try_apply(const raft::Entry& entry, std::span<const std::shared_ptr<raft::Waiter>> waiters) {
  if (entry.type == raft::EntryType::ConfChange || entry.payload->empty() || is_hold_entry(entry))
    return machine_.skip(entry.index, entry.term);
  RQ_TRY(const GroupView view, read_group(*entry.payload));
  RQ_ASSERT(waiters.empty() || waiters.size() == view.proposals.size());
  const SteadyTime begun = clock_.now();
  const Result<> result = machine_.apply({.index = entry.index,
                                          .term = entry.term,
                                          .wall_ms = view.wall_ms,
                                          .seed = view.seed,
                                          .proposals = view.proposals,
                                          .waiters = waiters,
                                          .supervisor = supervision_.get()});
  const auto took = clock_.now() - begun;
  driver_->stats().apply.record(took);
  driver_->stats().last_apply_us.set(std::chrono::duration_cast<std::chrono::microseconds>(took).count());
  driver_->stats().entries_applied.add();
  return result;
}

void Replica::set_applied(Index index, Term term) {
  RQ_ASSERT(index.value >= applied_.load(std::memory_order_relaxed));
  holds().applied(index, machine_.stopped_entries());
  applied_term_.store(term.value, std::memory_order_relaxed);
  applied_.store(index.value);
  if (anybody_waits_.load()) release_waits(false);
  if (leader_.load(std::memory_order_acquire) && !serves_weak_.load(std::memory_order_relaxed))
    raft_inbox_.post(Work([](Driver&) {}));  // publish() looks whether weak reads may be served now
}

void Replica::release_waits(bool all) {
  const SteadyTime now = clock_.now();
  std::vector<AppliedWait> due;
  {
    const std::lock_guard lock(waits_mutex_);
    waits_over_ |= all;
    std::erase_if(applied_waits_, [&](AppliedWait& wait) {
      const bool over = all || wait.read.may_run(wait.index, applied(), now) || now >= wait.read.deadline;
      if (over) due.push_back(std::move(wait));
      return over;
    });
    anybody_waits_.store(!applied_waits_.empty());
  }
  for (AppliedWait& wait : due) {
    if (wait.read.may_run(wait.index, applied(), now))
      wait.read.done(std::min(wait.index, applied()));
    else if (all)
      wait.read.done(fail(Errc::NotOpen));
    else
      wait.read.done(fail(Errc::Timeout, "timeout"));
  }
}

std::optional<RunningEntry> Replica::running_entry() const { return holds().running(); }

Result<> Replica::cancel_running(std::uint64_t id) {
  RQ_CHECK(holds().cancel(id));
  for (const SteadyTime end = clock_.now() + kCancelWait; clock_.now() < end;) {
    if (std::optional<Result<>> result = holds().cancel_result()) return *std::move(result);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return fail(Errc::Timeout,
              "the write is being canceled, but a quorum has not confirmed that yet and it may still commit; list the "
              "running statements again");
}

raft::Supervisor& Replica::supervisor() const { return *supervision_; }

std::optional<Error> Replica::apply_error() const {
  const std::lock_guard lock(mutex_);
  return apply_error_;
}

}  // namespace rq::replica
