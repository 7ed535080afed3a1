#include "store/store.h"

#include <engine.h>

#include <algorithm>
#include <thread>

#include "base/assert.h"
#include "base/letters.h"
#include "base/log.h"
#include "executor/retry_lock.h"
#include "executor/settings.h"
#include "executor/supervised_run.h"
#include "ledger/effect.h"
#include "replica/group.h"
#include "replica/holds.h"
#include "sql/edition.h"
#include "sql/short_reads.h"
#include "sql/soundness.h"
#include "sql/statement_facts.h"
#include "store/disk_watch.h"
#include "store/data_version.h"
#include "store/proposal_bytes.h"
#include "store/quarantine.h"
#include "store/recover.h"
#include "transaction/exclusive.h"
#include "transaction/transactions.h"
#include "wal/log.h"

namespace rq::store {
namespace {

using Waits = sql::Statements::Waits;

constexpr auto kWaitPiece = std::chrono::seconds(1);
constexpr auto kLoadWaitsForLog = std::chrono::hours(1);
constexpr auto kRedactTime = std::chrono::milliseconds(500);

// The top-level error of a request that was not proposed.
command::Outcome refused(std::string error, int code = 0) {
  return {.error = std::move(error), .error_code = code, .error_effect = WriteEffect::None};
}

bool names_sequences(const pb::Request& request) {
  return std::ranges::any_of(request.statements(), [](const pb::Statement& statement) {
    return !std::ranges::search(statement.sql(), std::string_view("sqlite_sequence"), {}, lower_letter).empty();
  });
}

}  // namespace

void SqlJob::finish(Result<command::Outcome>&& result) {
  if (!result) result.error().effect = WriteEffect::None;
  release_claim();
  listed_.reset();
  finished(std::move(result));
}

void SqlJob::applied(command::Outcome&& outcome) {
  pass_.leave();
  if (outcome.other_request) return finish(fail(Errc::KeyReused));
  store_->note_time(*this, store_->clock_.now() - begun, nullptr, "log", outcome);
  if (outcome.vacuum_deferred) return store_->run_deferred_vacuum(shared_from_this(), std::move(outcome));
  finish(std::move(outcome));
}

void SqlJob::failed(const Error& error) {
  pass_.failed(error);
  if (error.effect == WriteEffect::None) release_claim();
  listed_.reset();
  finished(fail(request.read_only() ? without_effect(error) : error));
}

void SqlJob::release_claim() {
  if (claim_) store_->relayed_.release(request.relay_id(), claim_);
}

// The executor, with notes of when entries were sealed and applied (freshness, /status).
class Store::ObservedExecutor final : public raft::StateMachine {
 public:
  ObservedExecutor(Store& store, executor::Executor& executor) : store_(store), executor_(executor) {}

  Index applied_index() const override { return executor_.applied_index(); }
  Result<> apply(const raft::Group& group) override {
    store_.last_appended_.store(WallTime(std::chrono::milliseconds(group.wall_ms)), std::memory_order_relaxed);
    if (Result<> done = executor_.apply(group); !done) {
      if (done.error().code == Errc::Corrupt) store_.integrity_->damaged(done.error().text());
      if (done.error().code != Errc::Io || store_.database_failed()) return done;
      store_.read_failed_ = true;
      // only another state goes on
      if (store_.integrity_->quarantined()) return fail(Errc::Corrupt, done.error().detail);
      return done;
    }
    note(group.index);
    store_.last_applied_.store(store_.clock_.wall(), std::memory_order_relaxed);
    return {};
  }
  Result<> skip(Index index, Term term) override {
    RQ_CHECK(executor_.skip(index, term));
    note(index);
    return {};
  }
  void idle() override { executor_.idle(); }
  Index acknowledged_index() const override { return executor_.acknowledged_index(); }
  Result<raft::MachineSnapshot> snapshot() override {
    RQ_TRY(raft::MachineSnapshot held, executor_.snapshot());
    held.copied_from = store_.integrity_->copy_of();
    return held;
  }
  Result<std::string> read_image(std::uint64_t id, std::uint64_t offset, std::size_t size) override {
    return executor_.read_image(id, offset, size);
  }
  void release(std::uint64_t id) override { executor_.release(id); }
  void disown_snapshots() override { executor_.disown_snapshots(); }
  Result<> restore(const raft::MachineSnapshot& snapshot, const std::string& image) override {
    if (!image.empty()) RQ_CHECK(store_.integrity_->will_copy(snapshot));
    RQ_CHECK(executor_.restore(snapshot, image));
    store_.integrity_->exchanged(snapshot.index, executor_.status().chain);
    return {};
  }
  bool look_ahead(const raft::Group& later, Index stuck) override { return executor_.look_ahead(later, stuck); }
  std::uint16_t stopped_entries() const override { return executor_.stopped_entries(); }
  void diverged(const std::string& why) override {
    store_.integrity_->quarantine(why, store_.integrity_->state_number());
  }

 private:
  // Beyond the entry: an exchange of the database that had failed half-way was finished with it.
  void note(Index index) {
    const executor::Status now = executor_.status();
    if (now.applied > index)
      store_.integrity_->exchanged(now.applied, now.chain);
    else
      store_.integrity_->applied(index, now.chain);
  }
  Store& store_;
  executor::Executor& executor_;
};

class Store::Listener final : public executor::Listener {
 public:
  explicit Listener(Store& store) : store_(store) {}

  void settings_changed(const ledger::Registers& registers) override {
    store_.connections_->settings().set(executor::connection_settings(registers));
    {
      const std::lock_guard lock(store_.settings_mutex_);
      store_.settings_ = registers;
    }
    const std::uint32_t rules = executor::apply_rules(registers);
    store_.does_once_.store(rules >= executor::kDoneOnce, std::memory_order_release);
    store_.supports_sessions_.store(rules >= executor::kSessions, std::memory_order_release);
    store_.does_transactions_.store(rules >= executor::kTransactions, std::memory_order_release);
  }
  void maintained(executor::Maintenance kind, WallTime sealed) override {
    if (store_.keeper_) store_.keeper_->maintained(kind, sealed);
  }
  bool may_begin_chain(const pb::ProofMark& mark, bool known) override {
    return knows_chain_after(mark, known, store_.integrity_->own_scrub());
  }
  void chain_begun_anew(Index index) override {
    store_.integrity_->begun_anew(index, store_.executor_->status().chain);
  }
  void scrub_wanted(Index index) override { store_.integrity_->scrub(index); }
  void strong_reads(Index index, std::span<executor::StrongRead> reads) override { store_.strong_reads(index, reads); }

 private:
  Store& store_;
};

class Store::GateLog final : public transaction::Gate::Log {
 public:
  explicit GateLog(Store& store) : store_(store) {}
  Index applied() const override { return store_.replica_->applied(); }
  Index term_start() const override { return store_.replica_->term_start(); }
  void newest(std::function<void(Index)> told) override {
    store_.replica_->fresh_view([told = std::move(told)](const replica::View& view) { told(view.last_index); });
  }
  bool has_table_locks() const override { return executor::has_table_locks(store_.settings()); }
  void schema_changed(const sql::TableSet& in_use) override { store_.row_locks_->schema_changed(in_use); }

 private:
  Store& store_;
};

Store::Store(const Options& options, io::Disk& disk, Clock& clock, Metrics& metrics)
    : options_(options), disk_(disk), clock_(clock), listener_(std::make_unique<Listener>(*this)),
      connections_(std::make_unique<ReadConnections>(
          ReadConnections::Options{.path = ledger::paths_in(options.data_dir).database,
                                   .clock = &clock,
                                   .pool_max = options.read_connections_max,
                                   .pool_max_is_strict = options.read_connections_max_is_strict,
                                   .net_threads = options.net_threads,
                                   // SQLite takes EIO for damage
                                   .on_damage = [this] { read_failed_ = true, integrity_->suspect(); },
                                   .on_io_error = [this] { read_failed_ = true; },
                                   .encoders = options.encoders})),
      row_locks_(std::make_unique<transaction::RowLocks>(clock)),
      gate_log_(std::make_unique<GateLog>(*this)), gate_(clock, *gate_log_, {.turn = options.transactions.turn},
                                                         [this] {
                                                           if (transactions_) transactions_->tick_soon();
                                                         }),
      slow_log_(
          options.slow_query_log, clock,
          [this](const std::string& sql) {
            return SlowLog::Explained{redactor()(sql), plan_of(sql)};
          },
          [this](std::function<void()> work) {
            return connections_->pool()
                .submit([work = std::move(work)](sql::Reader*, const Error*) { work(); })
                .has_value();
          }),
      statements_(clock),
      counts_{metrics.counter("db", "executions"),         metrics.counter("db", "queries"),
              metrics.counter("db", "requests"),           metrics.counter("db", "execution_errors"),
              metrics.counter("db", "query_errors"),       metrics.counter("db", "execute_transactions"),
              metrics.counter("db", "query_transactions"), metrics.counter("db", "request_transactions")} {}

Store::~Store() { stop(); }

executor::Options Store::executor_options() {
  executor::Options options;
  options.disk = &disk_;
  options.clock = &clock_;
  options.dir = options_.data_dir;
  options.foreign_keys = options_.foreign_keys;
  // With tables to be made first the new cluster goes over to them, as an old one does.
  const sql::Extensions first = options_.main != nullptr ? options_.main->extensions() : sql::own_extensions();
  if (first->tables.empty()) options.extensions = first->id;
  options.capture = options_.capture;
  options.blameless = options_.blameless;
  static executor::RetryLock retry_lock;  // a crash ends all stores of the process
  options.retry_lock = &retry_lock;
  options.cache_kib = static_cast<std::int64_t>(options_.caches.page_bytes >> 10);
  // The keeper checkpoints a WAL of that size at its interval. Under load each checkpoint stalls the writes for several
  // syncs, so the executor lets a small WAL grow further.
  const std::uint64_t wal_bytes = options_.keeper.wal_bytes != 0 ? options_.keeper.wal_bytes : options.wal_bytes_soft;
  options.wal_bytes_soft = std::max(wal_bytes, std::min<std::uint64_t>(4 * wal_bytes, 16U << 20));
  options.wal_bytes_hard = std::max(options.wal_bytes_hard, 4 * options.wal_bytes_soft);
  options.readers = connections_.get();
  options.space = disk_share_.get();
  options.forwarded = forwarded_.get();
  options.relayed = &relayed_;
  options.listener = listener_.get();
  options.encoders = options_.encoders;
  return options;
}

Result<std::unique_ptr<Store>> Store::open(const Options& options, io::Disk& disk, Clock& clock, Rng& rng,
                                           Metrics& metrics, replica::Replica::Events& events) {
  std::unique_ptr<Store> store(new Store(options, disk, clock, metrics));
  RQ_CHECK(disk.make_dirs(store->staging_dir()));
  if (options.disk_budget != nullptr) store->disk_share_ = std::make_unique<DiskShare>(*options.disk_budget);
  store->forwarded_ = std::make_shared<executor::ForwardedWrites>(rng.next());
  RQ_CHECK(store->open_executor());
  store->relayed_.note_gap(store->executor_->applied_index());
  store->integrity_ = std::make_unique<Integrity>(
      options.data_dir, disk, clock, metrics, *store->executor_,
      [raw = store.get()](sql::Purpose purpose) { return raw->open_for_check(purpose); });
  store->machine_ = std::make_unique<ObservedExecutor>(*store, *store->executor_);
  RQ_CHECK(store->connections_->connect());
  const replica::Options replica_options{.log_dir = options.data_dir + "/raft",
                                         .staging_dir = store->staging_dir(),
                                         .self = options.self,
                                         .timing = options.timing,
                                         .limits = options.limits,
                                         .apply_queue_bytes = options.caches.apply_queue_bytes,
                                         .log_cache_bytes = options.caches.log_bytes};
  RQ_TRY(store->replica_, replica::Replica::open(replica_options, disk, clock, rng, *store->machine_, events));
  KeeperOptions keeper = options.keeper;
  keeper.dir = options.data_dir;
  keeper.disk_share = store->disk_share_.get();
  keeper.is_main = options.main == nullptr;
  keeper.quota = [raw = store.get()] { return raw->quota(); };
  keeper.room_for_vacuum = [raw = store.get()] { return raw->room_for_vacuum(); };
  keeper.propose = [raw = store.get()](const pb::Proposal& proposal, std::shared_ptr<executor::SqlWaiter> waiter) {
    raw->propose_maintenance(proposal, std::move(waiter));
  };
  if (options.caches.release_unused) keeper.release_unused = [raw = store.get()] { raw->release_unused(); };
  store->keeper_ = std::make_unique<Keeper>(std::move(keeper), disk, clock, rng, metrics, *store->executor_,
                                            *store->replica_);
  store->open_transactions();
  store->load_trial_ = std::make_unique<LoadTrial>(
      *store->machine_, disk, clock, options.data_dir + "/load-trial",
      [raw = store.get()](auto done) { raw->replica_->hold_state(std::move(done)); });
  metrics.counter("store", "num_restores_start_skipped").add(store->replica_->has_state() ? 1 : 0);
  return store;
}

// Files that contradict each other are no reason to stay away as long as their content can be had again.
Result<> Store::open_executor() {
  Result<std::unique_ptr<executor::Executor>> opened = executor::Executor::open(executor_options());
  // What the disk doesn't give back is as good as damaged; but when it is away as a whole, the caller waits for it.
  if (!opened && opened.error().code == Errc::Io) {
    if (const std::optional<std::string> lost = lost_part(disk_, options_.data_dir, [] { return true; }))
      opened = fail(Errc::Corrupt, *lost);
  }
  if (!opened && opened.error().code == Errc::Corrupt) {
    RQ_TRY(const bool again, state_can_be_had_again());
    if (!again)
      return fail(Errc::Corrupt,
                  opened.error().detail +
                      "; no other node has this database: restore the original files, or start with an empty data "
                      "directory and load a backup (or this db.sqlite, after checking its integrity)");
    RQ_TRY(const std::string evidence, keep_evidence(disk_, options_.data_dir, clock_.wall()));
    log::error("store", "cannot open the database: " + opened.error().text() + "; its files are saved in " + evidence +
                            ", and it will be rebuilt from the Raft log or another node");
    RQ_CHECK(executor::Executor::wipe(disk_, options_.data_dir));
    opened = executor::Executor::open(executor_options());
  }
  RQ_TRY(executor_, std::move(opened));
  return {};
}

namespace {

// What an entry of the log needs beside it: the file that it loaded is gone when it was applied.
Result<bool> loads_a_file(const wal::Log& log, Index last) {
  constexpr std::size_t kPieceBytes = 4u << 20;
  for (Index next = log.first(); next <= last;) {
    RQ_TRY(const std::vector<raft::Entry> entries, log.read(next, last, kPieceBytes));
    for (const raft::Entry& entry : entries) {
      if (entry.type != raft::EntryType::Normal || entry.payload->empty()) continue;
      RQ_TRY(const replica::GroupView group, replica::read_group(*entry.payload));
      pb::Proposal proposal;  // a load is an entry of its own
      if (group.proposals.size() == 1 &&
          proposal.ParseFromArray(group.proposals[0].data(), static_cast<int>(group.proposals[0].size())) &&
          proposal.has_load_image())
        return true;
    }
    next = entries.back().index.next();
  }
  return false;
}

}  // namespace

// From other members, or from a log that reaches back to the empty database and holds all that was written.
Result<bool> Store::state_can_be_had_again() {
  RQ_TRY(const wal::Log::Opened opened, wal::Log::open(disk_, options_.data_dir + "/raft", {}));
  const wal::Recovered& log = opened.recovered;
  if (log.snapshot.index.value == 0) return false;
  const raft::ConfState& conf = log.membership.conf_state;
  if (conf.voters.size() + conf.learners.size() > 1) return true;
  RQ_TRY(const replica::MembershipRecord record, replica::decode_membership_record(log.membership.members));
  if (log.first.value != 2 || record.base_conf.voters.empty()) return false;
  RQ_TRY(const bool incomplete, loads_a_file(*opened.log, log.last));
  return !incomplete;
}

Result<> Store::start() {
  const executor::Status status = executor_->status();
  integrity_->applied(status.applied, status.chain);
  integrity_->start(*replica_);  // first: a state that is given up is not gone on with
  if (const Result<Index> skip = asked_to_skip(disk_, options_.data_dir)) replica_->holds().defer(*skip);
  RQ_CHECK(replica_->start());
  keeper_->start();
  return {};
}

void Store::release_unused() {
  const Index applied = executor_->applied_index();
  if (std::exchange(applied_at_release_, applied) == applied) executor_->release_caches();
  connections_->close_unused();
}

void Store::interrupt() {
  if (transactions_) transactions_->stop();
  if (executor_) executor_->interrupt();
  connections_->interrupt();
}

void Store::stop() {
  interrupt();
  if (keeper_) keeper_->stop();
  if (integrity_) integrity_->stop();
  if (replica_) replica_->stop();
  space_worker_.stop();
  admission_.stop();
  gate_.end_all({Errc::NotOpen, {}});  // a conditional load may have arrived after interrupt()
  if (load_trial_) load_trial_->stop();  // whatever it waits for was refused
  connections_->stop();
  if (!executor_) return;
  if (const Result<> synced = executor_->settle(); !synced && synced.error().code != Errc::NotOpen)
    log::warn("store", "database not synced on stop: " + synced.error().text());
}

namespace {

// Keeps the pass of a write until it is over.
class PassingWaiter final : public executor::SqlWaiter {
 public:
  PassingWaiter(transaction::Gate::Pass pass, std::shared_ptr<executor::SqlWaiter> waiter)
      : pass_(std::move(pass)), waiter_(std::move(waiter)) {}
  void applied(command::Outcome&& outcome) override {
    pass_.leave();
    waiter_->applied(std::move(outcome));
  }
  void failed(const Error& error) override {
    pass_.failed(error);
    waiter_->failed(error);
  }

 private:
  transaction::Gate::Pass pass_;
  const std::shared_ptr<executor::SqlWaiter> waiter_;
};

class LoadWaiter final : public executor::SqlWaiter {
 public:
  explicit LoadWaiter(std::function<void(Result<Index>)> done) : done_(std::move(done)) {}
  void applied(command::Outcome&& outcome) override { done_(Index{outcome.raft_index}); }
  void failed(const Error& error) override { done_(fail(error)); }

 private:
  std::function<void(Result<Index>)> done_;
};

}  // namespace

Result<> Store::propose_skip(Index index) {
  if (replica_->applied() >= index)
    return fail(Errc::BadRequest, "the leader has already applied and acknowledged entry " +
                                      std::to_string(index.value) + ", so it can no longer be skipped");
  const Result<> asked = replica_->holds().skip(index);
  if (asked || asked.error().code != Errc::Unsupported) return asked;
  // Without a release, the skip takes effect only on nodes where the entry fails.
  if (!replica_->apply_error() && executor::apply_rules(settings()) >= executor::kStoppableWrites) return asked;
  pb::Proposal proposal;
  proposal.set_skip_index(index.value);
  replica_->propose({.bytes = proposal.SerializeAsString(), .alone = true, .waiter = nullptr});
  return {};
}

Result<std::unique_ptr<sql::Connection>> Store::open_for_check(sql::Purpose purpose) const {
  Result<std::unique_ptr<sql::Connection>> connection = fail(Errc::NotOpen);
  with_database([&] {
    connection = sql::Connection::open(
        purpose, {.path = database_path(), .clock = &clock_, .statements_cached = 0, .extensions = extensions()});
  });
  // An index on an expression with LIKE was built under this setting.
  if (connection && purpose == sql::Purpose::Reader)
    rq_set_case_sensitive_like((*connection)->handle(), executor::connection_settings(settings()).case_sensitive_like);
  return connection;
}

Result<std::string> Store::find_damage(SteadyTime deadline) const {
  const Result<std::unique_ptr<sql::Connection>> connection = open_for_check(sql::Purpose::Image);
  if (!connection)
    return connection.error().code == Errc::Corrupt ? connection.error().detail
                                                    : Result<std::string>(fail(connection.error()));
  RQ_TRY(sql::Soundness seen, sql::check_soundness(**connection, {.deadline = deadline}));
  return std::move(seen.damage);
}

void Store::load_image(const pb::LoadImage& image, std::uint64_t if_version, std::function<void(Result<Index>)> done) {
  // Another may have led and written since the backup was chosen.
  if (held_ && !(replica_->may_serve_weak() && is_untouched())) return done(fail_without_effect(Errc::NotLeader));
  if (!replica_->is_leader()) return done(fail(no_leader_here()));
  if (read_only_ && !held_) return done(fail_without_effect(Errc::Sql, kReadOnly));
  if ((options_.main == nullptr && if_version == 0) || replica_->may_serve_weak())
    return propose_load(image, if_version, std::move(done));
  // A new leader may not have applied the newest quota or write yet.
  replica_->read_index(
      [this, image, if_version, done = std::move(done)](const Result<Index>& index) {
        if (index)
          propose_load(image, if_version, done);
        else
          done(fail_without_effect(Errc::NotLeader));
      },
      clock_.now() + kLoadWaitsForLog);
}

// A quota that is lowered after this check counts as lowered after the load.
void Store::propose_load(const pb::LoadImage& image, std::uint64_t if_version,
                         std::function<void(Result<Index>)> done) {
  if (const Result<> fits = check_quota(image.size()); !fits) return done(fail(without_effect(fits.error())));
  pb::Proposal proposal;
  *proposal.mutable_load_image() = image;
  auto use = note_exclusive_lock(transaction::ExclusiveUses::Reason::Load, {}, {});
  const auto loaded = [this, done = std::move(done), use = std::move(use)](const Result<Index>& index) {
    if (index)
      rebuild_indexes(*index, done);
    else
      done(index);
  };
  const auto waiter = std::make_shared<LoadWaiter>(loaded);
  if (if_version == 0) return propose_anything(proposal, waiter);
  // The entries of earlier terms are applied, and so are the writes of this one. The entry is bound to the term, so no
  // other leader can put a write before it.
  transaction::enter_exclusively(
      gate_, [this, bytes = proposal.SerializeAsString(), if_version, waiter](Result<transaction::Gate::Pass> pass) {
        const Term term = leader_term();
        if (!pass || !term || applied_term() != term) return waiter->failed(without_effect(Errc::NotLeader, {}));
        if (const Result<> same = require_data_version(apply_status(), if_version); !same)
          return waiter->failed(same.error());
        admission_.add({.bytes = bytes,
                        .alone = true,
                        .waiter = std::make_shared<PassingWaiter>(*std::move(pass), waiter),
                        .term = term});
      });
}

// Whoever made the image computed logarithms and the like by its own C library: with another last bit SQLite would find
// some entries of an index on them no more.
void Store::rebuild_indexes(Index loaded, std::function<void(Result<Index>)> done) {
  const Result<> queued = connections_->pool().submit([this, loaded, done](sql::Reader* reader, const Error*) {
    const Result<std::vector<std::string>> names = reader != nullptr ? reader->mathematical_indexes()
                                                                     : std::vector<std::string>();
    if (!names || names->empty()) return done(loaded);
    pb::Proposal proposal;
    pb::Request& request = *proposal.mutable_request();
    request.set_kind(pb::Request::EXECUTE);
    request.set_load(true);  // exempt from -write-timeout
    for (const std::string& name : *names) {
      std::string quoted = "REINDEX \"";
      for (const char c : name) quoted.append(c == '"' ? 2 : 1, c);
      request.add_statements()->set_sql(quoted + "\"");
    }
    log::info("store", "rebuilding indexes that use math functions, count=" + std::to_string(names->size()));
    // The image is there in any case.
    propose_anything(proposal, std::make_shared<LoadWaiter>([done, loaded](const Result<Index>&) { done(loaded); }));
  });
  if (!queued) done(loaded);
}

void Store::propose_proof(const pb::ProofMark& mark, std::function<void(Result<Index>)> done) {
  if (!replica_->is_leader()) return done(fail(no_leader_here()));
  pb::Proposal proposal;
  *proposal.mutable_proof() = mark;
  admission_.add(
      {.bytes = proposal.SerializeAsString(), .alone = true, .waiter = std::make_shared<LoadWaiter>(std::move(done))});
}

// The callback of a proposal runs on the apply thread before the next entry, so the state is that of this one.
void Store::pin_at_scrub(std::function<void(Result<Pinned>)> done) {
  pb::ProofMark mark;
  mark.set_scrub(true);
  propose_proof(mark, [done = std::move(done), &machine = replica_->machine()](const Result<Index>& index) {
    if (!index) return done(fail(index.error()));
    Result<raft::MachineSnapshot> snapshot = machine.snapshot();
    if (!snapshot) return done(fail(snapshot.error()));
    RQ_ASSERT(snapshot->index == *index);
    const auto owner = std::make_shared<const raft::MachineSnapshot>(*std::move(snapshot));
    done(Pinned(owner.get(), [&machine, owner](const raft::MachineSnapshot*) { machine.release(owner->id); }));
  });
}

void Store::propose_setting(const std::string& pragma, std::function<void(Result<Index>)> done) {
  pb::Proposal proposal;
  proposal.mutable_request()->set_kind(pb::Request::EXECUTE);
  proposal.mutable_request()->add_statements()->set_sql(pragma);
  proposal.mutable_request()->set_may_set_edition(sql::sets_edition(proposal.request()));
  admission_.add(
      {.bytes = proposal.SerializeAsString(), .alone = true, .waiter = std::make_shared<LoadWaiter>(std::move(done))});
}

// The state at index 1 may be a new node's own, which has the newest feature version whatever cluster it is joining.
bool Store::has_feature_version(std::uint32_t version) const {
  return applied() > Index{1} && executor::apply_rules(settings()) >= version;
}

Result<> Store::can_capture() const {
  if (executor_->status().apply_rules >= executor::kCapturingRules) return {};
  return fail(Errc::Unsupported, "a node runs a version that does not support change capture; upgrade all nodes");
}

void Store::propose_journal(const pb::JournalMark& mark, std::function<void(Result<Index>)> done) {
  if (!replica_->is_leader()) return done(fail(no_leader_here()));
  if (const Result<> can = can_capture(); !can) return done(fail(can.error()));
  pb::Proposal proposal;
  *proposal.mutable_journal() = mark;
  if (mark.delivered() != 0) proposal.mutable_journal()->set_history(replica::history(replica_->view().record));
  admission_.add(
      {.bytes = proposal.SerializeAsString(), .alone = true, .waiter = std::make_shared<LoadWaiter>(std::move(done))});
}

void Store::propose_apply_rules(std::uint32_t level) {
  pb::Proposal proposal;
  proposal.set_apply_rules(level);
  propose_alone(proposal);
}

void Store::propose_extensions(std::uint32_t set) {
  pb::Proposal proposal;
  proposal.set_extensions(set);
  propose_alone(proposal);
}

sql::Extensions Store::extensions() const {
  return sql::find_extensions(settings().extensions).value();  // the executor has checked that it is known
}

sql::Extensions Store::wanted_extensions() const {
  const sql::Extensions own = sql::own_extensions();
  return options_.main == nullptr || options_.main->extensions()->id == own->id ? own : extensions();
}

void Store::propose_quota(std::uint64_t bytes, std::function<void(Result<Index>)> done) {
  if (!replica_->is_leader()) return done(fail(no_leader_here()));
  if (executor::apply_rules(settings()) < executor::kDatabases)
    return done(fail(Errc::Unsupported, "a node runs a version that does not support quotas; upgrade all nodes"));
  pb::Proposal proposal;
  proposal.set_quota(bytes);
  propose_anything(proposal, std::make_shared<LoadWaiter>(std::move(done)));
}

Term Store::leader_term() const { return replica_->holds().leader_term(); }

RaftStatus Store::raft_status() const {
  // The replica advances its index only after the responses of an entry have been sent.
  const Index applied = std::max(replica_->applied(), executor_->acknowledged_index());
  return {.applied = applied,
          .commit = std::max(replica_->commit(), applied),
          .applied_term = replica_->applied_term(),
          .log_first = replica_->log_first(),
          .log_bytes = replica_->log_bytes(),
          .apply_pending = replica_->apply_pending(),
          .running = replica_->running_entry(),
          .apply_error = replica_->apply_error(),
          .leader_contact = replica_->leader_contact()};
}

void Store::propose_alone(const pb::Proposal& proposal) {
  propose_anything(proposal, std::make_shared<LoadWaiter>([](const Result<Index>&) {}));
}

// An entry of its own that may change more than rows. If it is withdrawn, `waiter` is not called.
void Store::propose_anything(const pb::Proposal& proposal, std::shared_ptr<executor::SqlWaiter> waiter,
                             std::function<bool()> withdrawn, const std::optional<sql::TableLocks>& scope) {
  auto entered = [this, bytes = proposal.SerializeAsString(),
                  waiter = std::move(waiter)](transaction::Gate::Pass pass) {
    if (!pass) return log::debug("store", "postponed automatic maintenance, which waited for a transaction");
    admission_.add(
        {.bytes = bytes, .alone = true, .waiter = std::make_shared<PassingWaiter>(std::move(pass), waiter)});
  };
  sql::TableUse uses = sql::TableUse::everything();
  uses.scope = scope;
  gate_.enter(uses, gate_.mark(), std::move(entered), std::move(withdrawn));
}

// The log may stand at a snapshot whose state isn't installed yet: its membership is known by then.
bool Store::ready() const {
  if (!replica_->caught_up_with_start() || replica_->wants_state() || integrity_->quarantined() || executor_->stopped())
    return false;
  if (held_ && (long_hold_ || !another_leads())) return false;
  const replica::View view = replica_->view();
  return !view.broken && replica_->applied() >= view.conf_index;
}

Error Store::no_leader_here() const {
  return without_effect(replica_->leader() ? Errc::NotLeader : Errc::LeaderNotFound);
}

// ---- which way a request takes

// Why no row of this database may get out. Whoever leads answers in this node's stead, reads of level none too.
bool Store::is_untouched() const { return executor_->status().chain == ledger::kFirstChain; }

std::optional<Error> Store::writes_refused() const {
  if (read_only_.load(std::memory_order_relaxed)) return Error{Errc::Sql, kReadOnly};
  return integrity_->writes_refused();
}

std::optional<Error> Store::serves_nothing() {
  const bool stopped = database_failed();
  if (integrity_->copying() && another_leads()) return Error{Errc::NotLeader, {}};  // its rows are getting old
  if (!stopped && !integrity_->quarantined() && !held_) return std::nullopt;
  if (another_leads()) return Error{Errc::NotLeader, {}};
  if (held_) return Error{Errc::NotReady, {}};
  return Error{Errc::Busy,
               stopped ? "this node's disk has failed; use another node, or retry when the disk is writable again"
                       : "this node is quarantined because its database is corrupt or has diverged; use another node, "
                         "or retry after it has resynchronized"};
}

void Store::run(const std::shared_ptr<SqlJob>& job) {
  if (std::optional<Error> refusal = serves_nothing()) return job->finish(fail(*std::move(refusal)));
  const std::uint32_t facts = sql::examine(job->request);
  if ((facts & sql::kPragmaDisallowed) != 0) return job->finish(fail(Errc::DisallowedPragma));
  // members of an older version would compile it, too
  if ((facts & sql::kTooManyQueries) != 0 && job->request.kind() != pb::Request::QUERY) {
    return job->finish(
        refused("too many common table expressions: max " + std::to_string(sql::kQueriesMax), SQLITE_ERROR));
  }
  // A transaction within one request cannot conflict.
  if ((facts & sql::kTransactionControl) != 0)
    for (pb::Statement& text : *job->request.mutable_statements()) sql::erase_transaction_modes(*text.mutable_sql());
  job->store_ = this;
  count(job->request);
  job->facts_ = facts;
  job->queued_ = job->request.once().batch() != 0;
  // A VACUUM among other statements is checked after them, because they may delete rows.
  const bool one_statement = job->request.statements_size() == 1 && (facts & sql::kMany) == 0;
  if ((facts & sql::kVacuum) != 0 && one_statement && replica_->is_leader()) {
    // for good: not tried again
    if (const Result<> room = room_for_vacuum(); !room) return job->finish(refused(room.error().text(), SQLITE_FULL));
  }
  switch (job->request.kind()) {
    case pb::Request::QUERY:
      return read(job);
    case pb::Request::REQUEST:
      return classify_then_run(job);
    default:
      return write(job, false);
  }
}

void Store::read(const std::shared_ptr<SqlJob>& job) {
  if (job->options.min_index && must_wait(*job))
    return wait_for_min_index(job, clock_.now() + job->options.min_index_timeout);
  if (reads_itself(job->request)) return read_local(job);
  switch (job->request.level()) {
    case pb::Request::LINEARIZABLE:
      return read_linearizable(job);
    case pb::Request::STRONG:
      return write(job, true);
    default:
      return read_weak(job);
  }
}

// Of AUTO: a read replica answers itself; /db/request at this level does so on every node.
bool Store::reads_itself(const pb::Request& request) const {
  if (request.level() != pb::Request::AUTO) return request.level() == pb::Request::NONE;
  return request.kind() == pb::Request::REQUEST || !replica_->view().conf.is_voter(options_.self);
}

// What this node passes on waits where it is answered.
bool Store::must_wait(const SqlJob& job) const {
  return job.options.min_index > replica_->applied() && (replica_->is_leader() || reads_itself(job.request));
}

// In pieces, so that nobody is kept for a client who left. Then all is judged anew: leadership, how old the data is.
void Store::wait_for_min_index(const std::shared_ptr<SqlJob>& job, SteadyTime deadline) {
  list(*job, Waits::Apply);
  const auto waited = [this, job, deadline](const Result<Index>& applied) {
    if (!applied && applied.error().code != Errc::Timeout) return job->finish(fail(applied.error()));
    if (applied || !must_wait(*job)) {
      if (job->on_net_thread([this, job] { read(job); })) return;
      job->net_thread = -1;  // this one must not be held up
      return read(job);
    }
    if (clock_.now() < deadline && !job->canceled()) return wait_for_min_index(job, deadline);
    job->finish(fail({.code = Errc::Busy,
                      .detail = "index " + std::to_string(job->options.min_index.value) +
                                " was not reached in time, this node is at " +
                                std::to_string(replica_->applied().value),
                      .cause = Cause::IndexNotReached}));
  };
  replica_->wait_applied(job->options.min_index, std::min(deadline, clock_.now() + kWaitPiece), waited);
}

// ---- writes and strong reads: through the log

void Store::write(const std::shared_ptr<SqlJob>& job, bool read_only) {
  if (!replica_->is_leader()) return job->finish(fail(no_leader_here()));
  if (!read_only) {
    if (auto refused = writes_refused()) return job->finish(fail(*std::move(refused)));
    if (const char* name = (job->facts_ & sql::kPragmaSetting) != 0 ? unsupported_setting(job->request) : nullptr)
      return job->finish(
          refused(std::string(name) + " cannot be set until all nodes of the cluster are upgraded", SQLITE_ERROR));
    if (job->request.relay_id() != 0 && !claim_relayed(*job)) return;
  }
  pb::Request& request = job->request;
  request.set_read_only(read_only);
  list(*job, Waits::Log, !read_only);
  if (!read_only && LoadTrial::needed(request)) return try_load_then_write(job);
  if (!read_only && request.db_timeout_ns() > 0) return decide_timeout_then_write(job);
  propose(job);
}

// False: the job has ended.
bool Store::claim_relayed(SqlJob& job) {
  const Term term = leader_term();
  Result<std::optional<command::Outcome>> earlier =
      term && applied_term() == term ? relayed_.claim(job.request.relay_id(), Index{job.request.relay_since()}, term)
                                     : fail_without_effect(Errc::NotReady);
  if (earlier && !*earlier) {
    job.claim_ = term;
    return true;
  }
  earlier ? job.finish(**std::move(earlier)) : job.failed(earlier.error());
  return false;
}

void Store::propose(const std::shared_ptr<SqlJob>& job) {
  if (job->request.read_only()) return hand_over(job, {});
  if ((job->facts_ & sql::kMoreThanRows) != 0 || job->request.load()) {
    const bool has_scope = !job->request.load() && has_row_locks() && gate_log_->has_table_locks();
    return has_scope ? find_tables(job) : wait_at_gate(job, sql::TableUse::everything(), {});
  }
  if (has_row_locks() && names_sequences(job->request)) return find_tables(job);  // which resets the leader's counters
  std::optional<transaction::Gate::Pass> pass = gate_.enter();
  if (!pass) return find_tables(job);
  job->pass_ = *std::move(pass);
  hand_over(job, {});
}

// Somebody has the turn to write.
void Store::find_tables(const std::shared_ptr<SqlJob>& job) {
  const transaction::Gate::Mark compiled = gate_.mark();
  if (job->request.ByteSizeLong() <= sql::kShortBytes) {
    if (const auto uses = sql::with_short_compiles([&] { return connections_->tables_of(job->request); }))
      return wait_at_gate(job, *uses, compiled);
  }
  const Result<> queued = connections_->pool().submit([this, job, compiled](sql::Reader* reader, const Error*) {
    const bool begun = reader != nullptr && reader->begin_snapshot();
    const sql::TableUse uses = begun ? sql::TableUses(reader->connection(), sql::TableUses::Place::Log).of(job->request)
                                     : sql::TableUse::everything();
    if (begun) reader->end_snapshot();
    wait_at_gate(job, uses, compiled);
  });
  if (!queued) wait_at_gate(job, sql::TableUse::everything(), {});
}

void Store::wait_at_gate(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                         const transaction::Gate::Mark& compiled, bool may_share) {
  list(*job, Waits::Lock, true);
  const SteadyTime asked = clock_.now();
  job->begin_lock_wait(asked);
  auto entered = [this, job, asked](transaction::Gate::Pass pass) {
    if (job->end_lock_wait(std::move(pass))) hand_over(job, clock_.now() - asked);
  };
  gate_.enter(uses, compiled, std::move(entered), [&job = *job] { return job.why_withdrawn().has_value(); },
              detours_of(job, uses, compiled, may_share));
}

// The time that it was held back at the gate doesn't count as time in the queue.
void Store::hand_over(const std::shared_ptr<SqlJob>& job, std::chrono::nanoseconds held_back) {
  hand_over(job, job->request, job->begun + held_back, {});
}

// `term`: if set, the request is valid only in that one, besides the job's own.
void Store::hand_over(const std::shared_ptr<SqlJob>& job, const pb::Request& request, SteadyTime begun, Term term) {
  if (statements_.is_interrupted(job->options.cancel_key))
    return job->failed(without_effect(Errc::Canceled, "the write was canceled by its client, and has no effect"));
  if (const Term own = job->claim_ ? job->claim_ : job->options.term) term = term ? std::min(term, own) : own;
  auto proposal = admit(request, {.waiter = job, .facts = job->facts_, .begun = begun, .term = term});
  if (proposal) admission_.add(*std::move(proposal));
}

// Whether the request fits its time is decided once, here, on the writer between two entries, before the log.
void Store::decide_timeout_then_write(const std::shared_ptr<SqlJob>& job) {
  const SteadyTime deadline = clock_.now() + std::chrono::nanoseconds(job->request.db_timeout_ns());
  replica_->on_apply_thread(
      [this, job, deadline] {
        const std::chrono::nanoseconds limit = options_.limits.write_timeout;
        const bool limited = limit.count() > 0 && !job->request.load();
        const Result<std::uint32_t> decision = executor_->dry_run(
            job->request, limited ? std::min(deadline, clock_.now() + limit) : deadline, &replica_->supervisor());
        if ((decision || decision.error().code == Errc::Canceled) && replica_->holds().abandoned())
          return job->finish(
              refused(std::string(executor::stopped_text(raft::Stop::Reason::Cancel)), SQLITE_INTERRUPT));
        if (!decision) return job->finish(fail(decision.error()));
        job->request.set_timed_out_unit(*decision);
        propose(job);
      },
      [job](const Error& why) { job->finish(fail(why)); });
}

void Store::try_load_then_write(const std::shared_ptr<SqlJob>& job) {
  load_trial_->begin(proposal_bytes(job->request), [this, job](const Result<>& fit) {
    if (fit) return propose(job);
    if (fit.error().code == Errc::Sql) return job->finish(refused(fit.error().text()));
    job->finish(fail(fit.error()));
  });
}

// ---- statistics and the list of statements

void Store::count(const pb::Request& request) {
  const auto add = [&](Counter& statements, Counter& transactions) {
    statements.add(request.statements_size());
    if (request.transaction()) transactions.add();
  };
  switch (request.kind()) {
    case pb::Request::EXECUTE:
      return add(counts_.executions, counts_.execute_transactions);
    case pb::Request::QUERY:
      return add(counts_.queries, counts_.query_transactions);
    default:
      return add(counts_.requests, counts_.request_transactions);
  }
}

void Store::note_time(const SqlJob& job, std::chrono::nanoseconds took, Histogram* times, std::string_view where,
                      const command::Outcome& outcome) {
  if (times != nullptr) times->record(took);
  if (outcome.failed > 0)
    (job.request.kind() == pb::Request::QUERY ? counts_.query_errors : counts_.execution_errors).add(outcome.failed);
  statements_.ran(job.request, job.progress_, outcome, took, job.user);
  slow_log_.took(job.request, job.progress_, took, where);
}

// A request that turns out to be a write is listed again, as one that cannot be canceled here.
void Store::list(SqlJob& job, Waits waits, bool write) {
  if (!job.listed_ || job.listed_->can_cancel() == write)
    job.listed_.emplace(statements_, job.request, job.user, job.begun, !write, &job.progress_, job.options.cancel_key);
  job.listed_->waits_for(waits);
}

sql::Redactor Store::redactor() const {
  return [this, deadline = clock_.now() + kRedactTime](std::string_view sql) {
    constexpr std::size_t kBytes = sql::Statements::kTextBytes;
    sql::Shape shape = sql::shape_of(sql, kBytes);
    if (!shape.undecided) return std::move(shape.text);
    std::string text = sql::without_values(shape.text, kBytes);
    (void)connections_->look([&](sql::Connection& connection) {
      text = sql::without_values(shape.text, kBytes, connection, clock_, deadline);
    });
    return text;
  };
}

std::string Store::plan_of(const std::string& sql) const {
  const std::string text = "EXPLAIN QUERY PLAN " + sql;
  std::string plan;
  (void)connections_->look([&](sql::Connection& connection) {
    Result<sql::Statement> statement = connection.prepare(text, sql::Connection::Reuse::Fresh);
    if (!statement || statement->empty()) return;  // not of a kind that has a plan
    while (statement->step() == SQLITE_ROW) {
      const auto* detail = reinterpret_cast<const char*>(sqlite3_column_text(statement->handle(), 3));
      if (detail != nullptr) plan += (plan.empty() ? "" : "; ") + std::string(detail);
    }
  });
  return plan;
}

}  // namespace rq::store
