// SqlExecutor: the one Executor. Its parts: executor.cc (opening, the way of an entry), entry.cc (what one entry does
// in its transaction), durability.cc (syncs, checkpoints, images that go out and come in).
//
// Invariants
//   1. position_ is the state of the database: what recovery would come to if all that was written were on disk.
//   2. Between two calls the writer is in no transaction, its registers are those of position_, and no commit is armed.
//   3. Each entry makes at most one commit frame; the shim refuses any that isn't announced.
//   4. No waiter hears of an entry before its commit.
//   5. While changes are captured the journal has one record for each entry up to position_, written before the entry's
//      line in the ledger.
#pragma once

#include <google/protobuf/arena.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "executor/attempt.h"
#include "executor/checkpointer.h"
#include "executor/executor.h"
#include "executor/held_images.h"
#include "executor/once.h"
#include "executor/request_run.h"
#include "executor/retry_lock.h"
#include "executor/supervised_run.h"
#include "executor/writer.h"
#include "journal/files.h"
#include "ledger/recovery.h"
#include "ledger/shim_vfs.h"

namespace rq::executor {

using ledger::Position;

// What a later version wrote can't be gone on from, nor what other extensions did: Errc::Unsupported.
Result<> require_known_rules(const Position& position);
inline std::string journal_dir(const std::string& dir) { return dir + "/journal"; }
inline bool runs(const pb::Proposal& proposal) { return proposal.has_request() && !proposal.request().read_only(); }

class Interruption final : public sql::Cancellation {
 public:
  bool canceled() const override { return set_.load(std::memory_order_relaxed); }
  void set() { set_.store(true, std::memory_order_relaxed); }

 private:
  std::atomic<bool> set_ = false;
};

class SqlExecutor final : public Executor {
 public:
  explicit SqlExecutor(Options options)
      : options_(std::move(options)), listener_(options_.listener != nullptr ? *options_.listener : nobody_),
        paths_(ledger::paths_in(options_.dir)), engine_(engine_fingerprint(options_.spill_pages)),
        journal_({.disk = options_.disk, .dir = journal_dir(options_.dir), .bytes_max = options_.journal_bytes}),
        arena_(arena_options()) {}
  ~SqlExecutor() override { detach(); }
  Result<> attach(Index at_least);
  Result<> try_attach(Index at_least);

  Index applied_index() const override { return Index{applied_.load(std::memory_order_acquire)}; }
  Index acknowledged_index() const override { return Index{acknowledged_.load(std::memory_order_acquire)}; }
  Result<> apply(const raft::Group& group) override;
  Result<> skip(Index index, Term term) override;
  void idle() override;
  void release_caches() override;
  Result<raft::MachineSnapshot> snapshot() override;
  Result<std::string> read_image(std::uint64_t id, std::uint64_t offset, std::size_t size) override {
    return images_.read(id, offset, size);
  }
  void release(std::uint64_t id) override { images_.release(id); }
  SteadyTime oldest_snapshot() const override { return images_.oldest(); }
  void disown_snapshots() override { images_.disown(); }
  Result<> restore(const raft::MachineSnapshot& snapshot, const std::string& image) override;
  bool look_ahead(const raft::Group& later, Index stuck) override;
  std::uint16_t stopped_entries() const override { return position_.stopped_entries; }

  void interrupt() override;
  Result<std::uint32_t> dry_run(const pb::Request& request, SteadyTime deadline,
                                raft::Supervisor* supervisor) override;
  Index durable_index() const override;
  Status status() const override;
  bool stopped() const override { return stopped_ || is_behind_; }
  SteadyTime replayable_unit_at() const override { return replayable_unit_at_.load(std::memory_order_relaxed); }
  std::uint32_t open_transactions() const override { return open_transactions_.load(std::memory_order_relaxed); }
  std::optional<Poison> poisoned() const override;
  void allow_skip(Index poison) override { skips_.insert(poison); }
  journal::Journal& journal() override { return journal_; }
  Result<> sync() override;
  Result<> settle() override;
  Result<> make_durable() override;
  void begin_checkpoint() override;
  Result<> checkpoint() override;
  bool can_shrink() const override { return can_shrink_ || wal_takes_needed_space(); }
  Result<> shrink() override;
  Result<> erase_through(Index index, journal::Undelivered undelivered) override;

 private:
  enum class Work : std::uint8_t { None, Transaction, Vacuum, Load };
  google::protobuf::ArenaOptions arena_options() {
    google::protobuf::ArenaOptions options;
    options.initial_block = arena_block_.data();
    options.initial_block_size = arena_block_.size();
    return options;
  }
  Position bootstrap() const;
  void detach();
  void flush_ledger();
  void learn_poison();
  Result<bool> holds(Index index);
  Result<> decode(const raft::Group& group);
  std::vector<std::shared_ptr<raft::Waiter>> watchers() const;
  Result<> apply_decoded(const raft::Group& group);
  Work work() const;
  raft::Run::Kind kind_of(Work work, bool passed_over) const;
  Result<> await_retry(Index index, const sql::Cancellation& cancellation);
  Result<> run_attempt(const raft::Group& group, Work todo, SupervisedRun& supervised);
  Result<> run_entry(const raft::Group& group, Work work, SupervisedRun& supervised);
  Result<bool> run_requests(const raft::Group& group, EntryRun& run);
  Result<bool> run_request(const raft::Group& group, EntryRun& run, std::size_t place);
  bool done_once(const pb::Proposal& proposal) const;
  void begin_space_checks();
  Result<> check_space(SupervisedRun& supervised);
  bool request_filled_disk(const Error& error) const;  // in its middle; its changes have been rolled back
  Result<> run_entry_with_reserve(const raft::Group& group, Work todo, SupervisedRun& supervised);
  bool wal_takes_needed_space() const;
  void claim_for_checkpoint();
  Result<> measure_records();
  Result<> open_once();
  Result<> begin_once(const raft::Group& group);
  Result<bool> write_once();
  Result<> run_transaction(const raft::Group& group, Position& next, SupervisedRun& supervised);
  Result<> await_release(Index index, SupervisedRun& supervised);
  Result<RequestRun::End> run_load_text(EntryRun& run, std::uint32_t number, const pb::Request& request,
                                        command::Outcome& outcome, RequestRun::Answer answer);
  void note_replayable(const pb::Unit& unit);
  void set_context(std::int64_t wall_ms, std::string_view seed);
  Result<RequestRun::End> run_unit(const raft::Group& group, EntryRun& run, std::size_t place);
  Result<> refuse_group(const raft::Group& group, Position& next, const Error& error);
  Result<> apply_mark(const raft::Group& group, const pb::JournalMark& mark, Position& next);
  Result<> write_record();
  Result<> record_nothing(Index index, std::int64_t wall_ms);
  void end_capture();
  Result<> remember_refusal(const raft::Group& group, Position& next);
  Result<> commit(Position& next);
  Result<> end_proposal();
  Result<> run_vacuum(const raft::Group& group, Position& next);
  Result<> run_load(Position& next, std::int64_t wall_ms);
  Result<> exchange(const std::string& image, const Position& position);
  Result<> attach_again();
  Result<> exchange_extensions(const Position& next);
  // Runs `work` while nobody has a connection to the database, nor can get one.
  template <class Work>
  auto alone(Work work) {
    if (options_.readers != nullptr) options_.readers->close();
    auto done = work();
    if (options_.readers != nullptr) options_.readers->open();
    return done;
  }
  Result<> give_up(const Position& before, Error error);
  bool listens(const raft::Group& group, std::size_t proposal) const;
  void advance_to(const Position& next, bool committed);
  void answer(const raft::Group& group, const SupervisedRun& supervised);
  void checkpoint_if_due();
  void note_pass(const Checkpointer::Progress& progress, SteadyTime now);
  EntryRun entry_run(SupervisedRun& supervised);

  const Options options_;
  Listener nobody_;  // when the options name no listener
  Listener& listener_;
  const ledger::Paths paths_;
  const std::uint64_t engine_;
  journal::Files journal_;
  std::mutex sync_mutex_;              // held by make_durable(): what it uses isn't detached meanwhile
  mutable std::mutex attached_mutex_;  // guards these two against other threads while restore() exchanges them
  std::unique_ptr<ledger::Ledger> ledger_;
  std::unique_ptr<ledger::ShimVfs> shim_;
  std::unique_ptr<Writer> writer_;
  std::unique_ptr<OnceTable> once_;  // made when an entry needs it
  std::string once_refused_;         // why requests of the entry under way that would be done once are not done
  struct {                           // of the transaction under way
    std::optional<Room> room;        // when it began; none: it is not checked
    std::uint64_t database_bytes = 0;  // these two after the last request
    std::int64_t pages = 0;
    bool in_request = false;  // and it can be stopped
  } space_;
  std::unique_ptr<Checkpointer> checkpointer_;
  Index finished_late_;  // apply thread: entries up to there came with an exchange that an attach finished
  std::optional<AttemptNote> attempt_;
  RetryLock::Held retry_;  // while a suspected entry runs
  Interruption interruption_;
  std::set<Index> skips_;
  std::atomic<bool> stopped_{false};  // set by ledger and shim; asked before and behind each read
  std::atomic<bool> can_shrink_{false};
  std::atomic<bool> is_behind_{false};  // the last recovery did not reach the state that was applied
  Index wal_erased_through_;
  std::atomic<std::uint64_t> applied_{0}, acknowledged_{0};
  std::atomic<std::uint64_t> begun_{0};
  std::atomic<std::uint64_t> database_bytes_{0}, record_bytes_{0};
  std::atomic<std::uint64_t> poison_index_{0};
  std::atomic<std::uint32_t> poison_attempts_{0};
  std::atomic<std::uint64_t> checkpoints_{0}, commits_{0}, units_refused_{0};
  std::atomic<SteadyTime> replayable_unit_at_{SteadyTime::min()};
  std::atomic<std::uint32_t> open_transactions_{0};
  SteadyTime open_transactions_at_ = SteadyTime::min();
  Position position_;
  SteadyTime next_pass_{}, drain_again_{};
  std::chrono::milliseconds pass_gap_{0};
  std::uint32_t moved_before_ = 0;  // frames, by the last pass that left some
  std::uint64_t wal_bytes_at_pass_ = 0;

  std::vector<char> arena_block_ = std::vector<char>(64u << 10);
  google::protobuf::Arena arena_;
  std::vector<const pb::Proposal*> proposals_;  // of the entry under way, in the arena
  std::vector<command::Outcome> outcomes_;
  std::vector<StrongRead> strong_reads_;

  HeldImages images_{[this] { return stopped(); }};
};

}  // namespace rq::executor
