// Store: the SQL database of this node and how requests may use it here: consistency levels, the way of a write into
// the log, local reads. It never talks to other nodes: a request that this node may not serve ends with Errc::NotLeader
// or Errc::LeaderNotFound (nothing happened; the caller forwards), and Errc::LeadershipLost means: fate unknown.
//
// Owns, in this order of construction: executor (apply thread), read pool (read-N threads), replica (raft, wal, fetch
// and apply threads). Threads: every public function from any thread.
// Crash behaviour: executor.h and wal/log.h.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/histogram.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/workers.h"
#include "command/options.h"
#include "command/outcome.h"
#include "executor/executor.h"
#include "executor/image_digest.h"
#include "io/disk.h"
#include "ledger/ledger.h"
#include "ledger/recovery.h"
#include "replica/replica.h"
#include "sql/statements.h"
#include "store/admission_queue.h"
#include "store/disk_share.h"
#include "store/integrity.h"
#include "store/keeper.h"
#include "store/load_trial.h"
#include "store/raft_status.h"
#include "store/read_connections.h"
#include "store/slow_log.h"
#include "transaction/exclusive_uses.h"
#include "transaction/gate.h"
#include "transaction/transaction_options.h"

namespace rq::transaction {
class RowLocks;
class Transactions;
}

namespace rq::store {

class Store;
struct NodeState;
enum class Detail : std::uint8_t;

// One SQL request under way on this node. The owner derives from it; the store keeps it alive until finished().
class SqlJob : public executor::SqlWaiter, public std::enable_shared_from_this<SqlJob> {
 public:
  // Ends the job: exactly once, from any thread. An outcome may hold a top-level error. Nothing that fails here has an
  // effect; a write that was proposed ends with applied() or failed().
  void finish(Result<command::Outcome>&& result);
  virtual bool canceled() const { return false; }
  // Called only for a read that is not short. The check is as TransactionCall::revoked; a limit of 0 is none.
  virtual std::function<bool()> revocation() const { return nullptr; }
  virtual std::chrono::milliseconds time_limit() const { return {}; }
  // Runs `work` on the net thread of the request, where its inline reader is. Default: none, reads go to the pool.
  virtual bool on_net_thread(std::function<void()> work) { return (void)work, false; }

  pb::Request request;  // unchanged until finished()
  command::Options options;
  int net_thread = -1;  // on whose inline reader short reads may run; -1: none
  SteadyTime begun;
  std::string user;  // for whom it runs; empty: not known

  void applied(command::Outcome&& outcome) final;
  command::Progress* reports_to() final { return &progress_; }
  void failed(const Error& error) final;
  bool abandoned() const final { return queued_ || canceled(); }

 private:
  friend class Store;
  virtual void finished(Result<command::Outcome>&& result) = 0;  // must not block
  void release_claim();
  void begin_lock_wait(SteadyTime now);
  std::optional<Error> why_withdrawn() const;        // of a write that waits for a lock; from any thread
  bool end_lock_wait(transaction::Gate::Pass pass);  // false: it was withdrawn, and has ended

  Store* store_ = nullptr;   // these three are set once, by Store::run()
  std::uint32_t facts_ = 0;  // sql::examine()
  bool queued_ = false;      // a batch of queued writes, whose clients have their responses or may time out
  // What it holds in the store.
  Term claim_;  // executor::RelayedWrites::claim()
  transaction::Gate::Pass pass_;
  transaction::ExclusiveUses::Handle exclusive_use_;
  SteadyTime row_wait_until_ = SteadyTime::max(), forwarded_until_ = SteadyTime::max();
  command::Progress progress_;
  std::optional<sql::Statements::Running> listed_;  // while it waits, or may run for long
  bool needs_disk_ = false;                         // its inline read has met a page that is not cached
};

// How long requests of reads took, where they ran.
struct ReadTimes {
  Histogram inline_reads, pool_reads, strong_reads;
};

// What /status shows of the database; read from a connection of its own.
struct DatabaseFacts {
  std::string version;
  std::vector<std::string> compile_options;
  std::int64_t page_count = 0, page_size = 0, freelist_count = 0, cache_size = 0, max_page_count = 0;
  bool foreign_keys = false;  // the cluster's setting
};

// Affects speed only, so it may differ between the members.
struct Caches {
  std::size_t page_bytes = std::size_t{8} << 20;  // of the writer
  std::size_t log_bytes = replica::Options().log_cache_bytes;
  std::size_t apply_queue_bytes = replica::Options().apply_queue_bytes;
  bool release_unused = false;  // after a few seconds, frees the writer's caches and closes the readers
};

struct Options {
  std::string data_dir;  // absolute, exists, locked by the caller
  RaftId self;
  replica::Timing timing;
  replica::Limits limits;
  Caches caches;
  bool foreign_keys = false;       // of a new cluster
  bool capture = false;            // the same: changed rows go into the journal
  Index blameless;                 // executor.h
  const Store* main = nullptr;     // of a named database: the store of `main`, which outlives it
  io::DiskBudget* disk_budget = nullptr;  // of the node, which outlives the store; null: space is not managed
  // As AdmissionQueue::Measure, for the other voters. It must not call `done` once stop() has begun. May be null.
  std::function<void(const replica::View&, std::int64_t wanted, AdmissionQueue::Measured done)> measure_followers = {};
  int read_connections_max = 256;  // <= 0: no limit
  bool read_connections_max_is_strict = false;
  unsigned net_threads = 1;
  std::chrono::nanoseconds slow_query_log{0};
  transaction::TransactionOptions transactions;
  KeeperOptions keeper;  // its `dir` is data_dir
  sql::EncoderChoice encoders = nullptr;
};

class Store {
 public:
  // Errors: those of Executor::open and Replica::open.
  static Result<std::unique_ptr<Store>> open(const Options& options, io::Disk& disk, Clock& clock, Rng& rng,
                                             Metrics& metrics, replica::Replica::Events& events);
  ~Store();
  Result<> start();  // threads; after replica().bootstrap() where a cluster is founded
  void interrupt();  // running statements end soon with an error; before stop()
  void stop();       // interrupts what runs; open jobs are failed; may be called twice

  // Whether pb::Request::once counts: all members know it. Once true it stays so. Whoever takes a request in asks.
  bool does_once() const { return does_once_.load(std::memory_order_acquire); }
  // The same for pb::Request::unit, and so for transactions over several requests.
  bool does_transactions() const { return does_transactions_.load(std::memory_order_acquire); }
  // The same for pb::Request::session.
  bool supports_sessions() const { return supports_sessions_.load(std::memory_order_acquire); }
  bool has_row_locks() const;  // PRAGMA row_locks
  bool has_feature_version(std::uint32_t version) const;  // or a later one
  executor::ForwardedWrites& forwarded_writes() { return *forwarded_; }
  // The cluster's settings, as applied here; the counters in it mean nothing.
  ledger::Registers settings() const {
    const std::lock_guard lock(settings_mutex_);
    return settings_;
  }
  // Runs the job by its kind and level, or ends it with NotLeader/LeaderNotFound.
  void run(const std::shared_ptr<SqlJob>& job);
  // What this follower can tell about a request without running it. Unless the result is Undecided, run() would refuse
  // the request, which is counted as if it had.
  enum class Triage : std::uint8_t { Undecided, ForLeader, PlainQuery };
  Triage triage(const pb::Request& request, int net_thread);
  // For a caller that consults the leader itself: runs a plain query on the present state if it is short, or else
  // refuses it.
  void read_here(SqlJob& job);
  // Fails unless this node could serve a weak read now.
  Result<> check_weak_reads();

  // Those that clients hold open over several requests, once does_transactions().
  transaction::Transactions& transactions() { return *transactions_; }
  const transaction::Transactions& transactions() const { return *transactions_; }

  // For status pages, metrics and findings (store/node_state.h). `view`: from fresh_raft_view(), or else raft_view().
  NodeState state(Detail detail, std::optional<replica::View> view = std::nullopt) const;
  // Where this member stands; none of these blocks.
  bool is_leader() const { return replica_->is_leader(); }
  bool knows_leader() const { return static_cast<bool>(replica_->leader()); }
  bool may_serve_weak() const { return replica_->may_serve_weak(); }
  Index applied() const { return replica_->applied(); }
  Index acknowledged() const { return replica_->acknowledged(); }
  replica::View raft_view() const { return replica_->view(); }
  executor::Status apply_status() const { return executor_->status(); }
  const replica::Stats& raft_stats() const { return replica_->stats(); }
  RaftStatus raft_status() const;  // takes the lock of the log
  // These are described in replica.h.
  std::uint64_t log_bytes() const { return replica_->log_bytes(); }
  void fresh_raft_view(std::function<void(const replica::View&)> done) { replica_->fresh_view(std::move(done)); }
  std::optional<replica::RunningEntry> running_entry() const { return replica_->running_entry(); }
  Result<> cancel_running(std::uint64_t run) { return replica_->cancel_running(run); }
  Term term() const { return replica_->term(); }
  Term applied_term() const { return replica_->applied_term(); }
  Term leader_term() const;  // 0: not the leader
  std::optional<Error> apply_error() const { return replica_->apply_error(); }
  const replica::MembershipRecord& stored_record() const { return replica_->stored_record(); }
  void read_index(replica::ReadDone done, SteadyTime deadline) { replica_->read_index(std::move(done), deadline); }
  void confirm_query(replica::ReadDone done, SteadyTime deadline, RaftId follower) {
    replica_->confirm_query(std::move(done), deadline, follower);
  }
  void wait_applied(Index index, SteadyTime deadline, replica::ReadDone done) {
    replica_->wait_applied(index, deadline, std::move(done));
  }
  Result<std::vector<raft::Entry>> read_log(Index first, Index last, std::size_t bytes_max) const {
    return replica_->read_log(first, last, bytes_max);
  }
  void on_apply_thread(std::function<void()> work, std::function<void(const Error&)> refuse) {
    replica_->on_apply_thread(std::move(work), std::move(refuse));
  }
  // Before this node replaces a leader that has failed. If drivers have recently committed transactions, the one that
  // held the write lock gets this time to take it again before anything else is written.
  void expect_replay(std::chrono::nanoseconds time);
  void expect_replayed_rowids();  // before it replaces any leader (executor::RowidCounters::expect_replays())
  // Only for `database` and hosting::Database, which connect the Raft member to its group; tools/tidy.py checks this.
  replica::Replica& replica() { return *replica_; }
  const replica::Replica& replica() const { return *replica_; }
  Integrity& integrity() { return *integrity_; }
  const Integrity& integrity() const { return *integrity_; }
  // Puts a mark into the log by which the nodes are compared. Only the leader does it; errors as of a write.
  void propose_proof(const pb::ProofMark& mark, std::function<void(Result<Index>)> done);
  // Proposes a scrub and pins the database at that entry, until the last copy of the pointer is gone. The store must
  // outlive it. Errors: those of propose_proof() and of StateMachine::snapshot().
  using Pinned = std::shared_ptr<const raft::MachineSnapshot>;
  void pin_at_scrub(std::function<void(Result<Pinned>)> done);
  executor::ImageDigest read_pinned(const raft::MachineSnapshot& pinned) { return {replica_->machine(), pinned}; }
  // Replicates one PRAGMA while the store is held, when run() refuses all requests. Errors: those of a write.
  void propose_setting(const std::string& pragma, std::function<void(Result<Index>)> done);
  // Entries behind this one are applied by later rules (executor/settings.h). Only the leader does it; lost with its
  // leadership, it is made again.
  void propose_apply_rules(std::uint32_t level);
  void propose_extensions(std::uint32_t set);  // the same for SQLite extensions
  // The set with which entries are applied here. Every connection to this database must load that one.
  sql::Extensions extensions() const;
  // The set to which the leader switches once all members have it: the one that this process was started with. A named
  // database keeps its set until `main` has switched, because any node of the cluster may get a copy of it.
  sql::Extensions wanted_extensions() const;
  // Limits the size of the database; 0: no limit (executor::quota()). Only the leader does it; errors as of a write,
  // and Errc::Unsupported below apply rules 8.
  void propose_quota(std::uint64_t bytes, std::function<void(Result<Index>)> done);
  std::uint64_t quota() const;  // as applied here: executor::effective_quota() of what was proposed
  // Errc::TooLarge: load_image() rejects a file of this size. The first load of a store that is held is exempt.
  Result<> check_quota(std::uint64_t file_bytes) const;
  std::uint64_t database_bytes() const { return executor_->status().database_bytes; }  // does not block
  // What entries changed, while that is captured; switched, and told what was delivered, by a mark in the log. Only the
  // leader makes one, once all members know apply rules 3 (`history` is filled in here); errors as of a write.
  journal::Journal& journal() { return executor_->journal(); }
  void propose_journal(const pb::JournalMark& mark, std::function<void(Result<Index>)> done);
  Result<> can_capture() const;  // Errc::Unsupported: some member doesn't know apply rules 3
  sql::ReadPool& read_pool() { return connections_->pool(); }
  bool ready() const;  // own log applied, apply healthy, not held
  // While it is held, this node serves no SQL itself (Errc::NotReady where no other leads; nothing happened), and isn't
  // ready to lead; load_image() replaces an untouched database only. For one that is about to be restored: what were
  // written before that would be lost.
  void hold(bool held) { held_ = held; }
  bool held() const { return held_; }
  // While it is held, this node is then also not ready as a follower: for a restore that the leader has yet to prepare.
  void expect_long_hold() { long_hold_ = true; }
  // Permanently refuses writes, and loads unless the store is held.
  void set_read_only() { read_only_ = true; }
  static constexpr const char* kReadOnly = "this node serves a past state from the history archive and is read-only";
  bool is_untouched() const;  // no entry applied so far has written anything
  // as the cluster has it set, here and now
  bool foreign_keys() const { return connections_->settings().get().second.foreign_keys; }
  // The log or the database is stopped by an error of the disk; only another start goes on. nullopt: both are well.
  // Until then the node forwards what it can: without its log it takes no part in Raft, but reads of level none go on;
  // without its database it logs and votes, leads only if nobody else can, and serves no row.
  std::optional<std::string> disk_failure();
  // Like disk_failure(), but probes the disk while an I/O error has stopped apply, and may then block. Writes are
  // refused before they reach the log in that state, so no sync would detect the failure.
  std::optional<std::string> detect_disk_failure();
  // Called again and again by one thread. After a read error it reads the database's files, as long as `go_on` says so;
  // when a part of them is lost for good the state of another member takes the place of this one.
  void look_after_reads(const std::function<bool()>& go_on);
  DiskShare* disk_share() const { return disk_share_.get(); }  // null without Options::disk_budget
  void begin_checkpoint() {
    replica_->on_apply_thread([this] { executor_->begin_checkpoint(); });
  }
  Keeper& keeper() { return *keeper_; }
  // Replaces the database, on all members, by an image that lies complete and durable in the staging folder of a
  // majority. Only the leader does it; errors as of a write, and of check_quota(). Unless `if_version` is 0, the entry
  // directly follows a state with that data version (store/data_version.h), or the load fails.
  void load_image(const pb::LoadImage& image, std::uint64_t if_version, std::function<void(Result<Index>)> done);
  // Runs `open`, which opens connections of its own to the database, while the file is not being exchanged.
  void with_database(const std::function<void()>& open) const { connections_->with_database(open); }
  // What SQLite's own check of the present state finds (sql/soundness.h); empty: nothing. Blocks. Errc::Timeout: it is
  // too large for the time; Io.
  Result<std::string> find_damage(SteadyTime deadline) const;
  // Asks the log to pass over the entry that stops apply; `recover -skip`. Only the leader's word gets there.
  Result<> propose_skip(Index index);
  std::string database_path() const { return ledger::paths_in(options_.data_dir).database; }
  std::string staging_dir() const { return options_.data_dir + "/staging"; }
  io::Disk& disk() { return disk_; }
  const std::string& data_dir() const { return options_.data_dir; }
  sql::Statements& statements() { return statements_; }
  // For the texts of one listing. It compiles them against this node's schema, for a limited time in all, and needs
  // neither the read pool nor the apply thread. Not for a thread that must not block.
  sql::Redactor redactor() const;
  std::string plan_of(const std::string& sql) const;  // on one line; empty: it has none. Blocks like redactor().
  SlowLog& slow_log() { return slow_log_; }
  transaction::RowLocks& row_locks() const { return *row_locks_; }

 private:
  class ObservedExecutor;  // notes times around the executor
  class Listener;          // hears what entries did
  class GateLog;
  friend class SqlJob;
  // What the level of a read has established.
  struct ReadPoint {
    Index index;                            // of a strong read: its entry,
    std::optional<sql::Counters> counters;  // and the cluster's counters there
    Term term;                              // it counts only if this node is still the leader of that term; 0: always
  };
  Store(const Options& options, io::Disk& disk, Clock& clock, Metrics& metrics);
  executor::Options executor_options();
  Result<> open_executor();
  DatabaseFacts database_facts() const;
  Result<std::unique_ptr<sql::Connection>> open_for_check(sql::Purpose purpose) const;
  void open_transactions();
  void release_unused();
  Result<bool> state_can_be_had_again();
  void count(const pb::Request& request);
  void note_time(const SqlJob& job, std::chrono::nanoseconds took, Histogram* times, std::string_view where,
                 const command::Outcome& outcome);
  void list(SqlJob& job, sql::Statements::Waits waits, bool write = false);
  void read_pinned(const std::vector<std::shared_ptr<SqlJob>>& jobs, const ReadPoint& point);
  void run_read(SqlJob& job, sql::Reader& reader, bool pinned, const ReadPoint& point);
  std::optional<sql::Access> classify_inline(const pb::Request& request, int net_thread);
  void classify_then_run(const std::shared_ptr<SqlJob>& job);
  void run_classified(const std::shared_ptr<SqlJob>& job, bool only_reads);
  void write(const std::shared_ptr<SqlJob>& job, bool read_only);
  bool claim_relayed(SqlJob& job);
  void propose(const std::shared_ptr<SqlJob>& job);
  void find_tables(const std::shared_ptr<SqlJob>& job);
  void wait_at_gate(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                    const transaction::Gate::Mark& compiled, bool may_share = true);
  transaction::Gate::Detours detours_of(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                                        const transaction::Gate::Mark& compiled, bool may_share);
  transaction::ExclusiveUses::Handle note_exclusive_lock(transaction::ExclusiveUses::Reason reason, std::string user,
                                                         const pb::Request& request);
  void write_with_row_locks(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                            const transaction::Gate::Mark& compiled);
  const char* unsupported_setting(const pb::Request& request) const;
  void hand_over(const std::shared_ptr<SqlJob>& job, std::chrono::nanoseconds held_back);
  void hand_over(const std::shared_ptr<SqlJob>& job, const pb::Request& request, SteadyTime begun, Term term);
  void decide_timeout_then_write(const std::shared_ptr<SqlJob>& job);
  void try_load_then_write(const std::shared_ptr<SqlJob>& job);
  void read(const std::shared_ptr<SqlJob>& job);
  bool must_wait(const SqlJob& job) const;
  void wait_for_min_index(const std::shared_ptr<SqlJob>& job, SteadyTime deadline);
  bool reads_itself(const pb::Request& request) const;
  void read_weak(const std::shared_ptr<SqlJob>& job);
  void read_linearizable(const std::shared_ptr<SqlJob>& job);
  void read_now(const std::shared_ptr<SqlJob>& job, Term term = {});
  bool read_inline(SqlJob& job, Term term);
  void read_local(const std::shared_ptr<SqlJob>& job);
  void read_in_pool(const std::shared_ptr<SqlJob>& job, const ReadPoint& point);
  void answer_read(SqlJob& job, command::Outcome&& outcome, Term term);
  void not_opened(SqlJob& job, const Error& error);
  bool is_stale(const SqlJob& job) const;
  void propose_load(const pb::LoadImage& image, std::uint64_t if_version, std::function<void(Result<Index>)> done);
  void rebuild_indexes(Index loaded, std::function<void(Result<Index>)> done);
  void strong_reads(Index index, std::span<executor::StrongRead> reads);
  Error no_leader_here() const;
  bool another_leads() const { return !replica_->is_leader() && replica_->leader(); }
  std::optional<Error> serves_nothing();
  std::optional<Error> writes_refused() const;
  struct Write {
    std::shared_ptr<executor::SqlWaiter> waiter;  // may be null
    std::uint32_t facts = 0;                      // sql::examine()
    SteadyTime begun;
    Term term;
  };
  // The one way of SQL into the log, after the gate. nullopt: it was refused, and its waiter has been told.
  std::optional<replica::Proposal> admit(const pb::Request& request, Write write) const;
  void measure_log_space(std::int64_t wanted, AdmissionQueue::Measured done);
  bool give_up_database(const std::string& why);
  bool database_failed();

  void propose_anything(const pb::Proposal& proposal, std::shared_ptr<executor::SqlWaiter> waiter,
                        std::function<bool()> withdrawn = nullptr, const std::optional<sql::TableLocks>& scope = {});
  void propose_maintenance(const pb::Proposal& proposal, std::shared_ptr<executor::SqlWaiter> waiter);
  // Errc::NoSpace: an entry that finds no space keeps all others waiting behind it, so it isn't proposed.
  Result<> room_for_vacuum() const;
  void run_deferred_vacuum(std::shared_ptr<SqlJob> job, command::Outcome&& outcome);
  void propose_alone(const pb::Proposal& proposal);

  const Options options_;
  io::Disk& disk_;
  Clock& clock_;
  const std::unique_ptr<Listener> listener_;
  std::unique_ptr<DiskShare> disk_share_;
  std::shared_ptr<executor::ForwardedWrites> forwarded_;
  executor::RelayedWrites relayed_{executor::RelayedWrites::Limits()};
  std::unique_ptr<executor::Executor> executor_;
  std::unique_ptr<Integrity> integrity_;
  std::unique_ptr<ObservedExecutor> machine_;
  const std::unique_ptr<ReadConnections> connections_;
  std::atomic<bool> database_failed_{false};  // and the replica was told
  std::atomic<bool> held_{false}, long_hold_{false}, read_only_{false};
  std::atomic<bool> does_once_{false}, does_transactions_{false}, supports_sessions_{false};
  mutable std::mutex settings_mutex_;  // guards settings_
  ledger::Registers settings_;
  std::atomic<bool> read_failed_{false};
  std::optional<std::string> lost_;  // look_after_reads(): what can't be read any more
  bool lost_is_told_ = false;
  const std::unique_ptr<transaction::RowLocks> row_locks_;
  const std::unique_ptr<GateLog> gate_log_;
  transaction::Gate gate_;  // between all that changes data and transactions that clients hold open
  std::unique_ptr<replica::Replica> replica_;
  AdmissionQueue admission_{
      {.measure = std::bind_front(&Store::measure_log_space, this),
       .propose = [this](replica::Proposal&& proposal) { replica_->propose(std::move(proposal)); },
       .propose_batch = [this](std::vector<replica::Proposal>&& batch) { replica_->propose(std::move(batch)); }}};
  Workers space_worker_{"log-space", 1};  // a measurement can wait for the disk
  ReadTimes read_times_;
  SlowLog slow_log_;
  sql::Statements statements_;
  struct Counts {  // of the map `db`: statements asked of this node, by kind of request
    Counter &executions, &queries, &requests, &execution_errors, &query_errors, &execute_transactions,
        &query_transactions, &request_transactions;
  };
  Counts counts_;
  std::unique_ptr<Keeper> keeper_;
  std::unique_ptr<transaction::Transactions> transactions_;
  std::unique_ptr<LoadTrial> load_trial_;
  Index applied_at_release_;  // apply thread
  std::atomic<WallTime> last_appended_{}, last_applied_{};  // as in NodeState
};

}  // namespace rq::store
