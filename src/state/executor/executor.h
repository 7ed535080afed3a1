// Executor: the SQL state machine. Committed group entries become SQLite transactions, deterministically.
//
// Contract
//   - One thread (the `apply` thread) calls everything except interrupt(), applied_index(), durable_index() and
//     status(), which any thread may call. Nothing here waits for the network; apply() runs as long as its SQL does.
//   - One entry is exactly one SQLite commit (or none: an entry that changes nothing), so the state on disk is always
//     that of one index. The ledger (ledger.h, docs/formats/ledger.md) says which; nothing is applied twice, whatever
//     happens between any two system calls. apply() doesn't sync: after power loss the state is that of an earlier
//     index, and the caller replays its log from applied_index() + 1.
//   - Results depend on the entry and the state before it alone: no clock, no randomness, no cache state, no setting of
//     one connection. What is sealed in the Group (wall_ms, seed) is all there is of the world.
//   - Answers leave (SqlWaiter::applied) only after the commit, on the apply thread, in order.
//   - apply() errors: Errc::NoSpace, Io, Corrupt, Internal (out of memory, a broken page): nothing of the entry took
//     effect; call it again later with the same entry. Errc::Canceled: interrupt() was called. Errc::Unsupported: the
//     entry needs a newer version, or SQLite extensions that are not here. After an error of the commit itself the
//     connection is reopened inside. Waiters are untouched on error.
//   - Poison: apply() notes the index before it works on an entry (apply.attempt, unsynced). An entry that was begun by
//     three earlier processes and never finished is not begun once more: apply() answers Errc::Corrupt and poisoned()
//     names it, until a Proposal with skip_index or restore() passes it (see Executor::allow_skip()). An entry that an
//     earlier process began waits for Options::retry_lock.
//   - Files in Options::dir: db.sqlite, db.sqlite-wal, db.sqlite-shm, db.ledger, db.install, apply.attempt, journal/,
//     and images of loads in staging/.
//   - A load (pb::LoadImage) whose image isn't here, whole: apply() answers Errc::NotFound; fetch it, or restore() a
//   later
//     snapshot of another node.
//   - A snapshot is a read transaction; its image is read page by page (ImageReader). The log may be cut up to
//     durable_index(), which make_durable() raises.
//   - Other connections (read pool) open db.sqlite by any VFS that shares locks and shm with Options::base_vfs; they
//     need no shim. Other programs may read it; while the executor is open they can neither write nor checkpoint.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"
#include "executor/forwarded_writes.h"
#include "executor/listener.h"
#include "executor/relayed_writes.h"
#include "executor/space.h"
#include "io/disk.h"
#include "journal/journal.h"
#include "raft/state_machine.h"
#include "sql/encoder_choice.h"
#include "sql/row_observer.h"

namespace rq::executor {

class RetryLock;

// What is kept of requests that are done once (once.h); equal on all nodes.
struct OnceLimits {
  std::uint64_t requests_min = 100'000;
  std::int64_t kept_ms = 5LL * 60 * 1000;
  std::int64_t queues_kept_ms = 30LL * 24 * 3600 * 1000;
  std::size_t rows_dropped = 64;         // at a time
  std::size_t answer_bytes = 16u << 10;  // of a longer one is only kept that it was done
};

struct Options {
  io::Disk* disk = nullptr;       // must outlive the executor; where ledger and notes are
  const Clock* clock = nullptr;   // for timings and dry runs only, never for stored data
  std::string dir;                // absolute, exists
  std::string base_vfs = "unix";  // holds db.sqlite; must see the same files as `disk`
  Term bootstrap_term{1};         // of the index-1 snapshot a new directory starts from
  bool foreign_keys = false;      // of a new directory: the replicated setting's first value
  std::uint32_t extensions = 0;   // the same, of the set that entries are applied with (sql/extensions.h)
  bool capture = false;           // of a new directory: whether the journal has what entries change
  // of a new directory; 0: the newest (settings.h). Others: for tests of clusters that are older
  std::uint32_t apply_rules = 0;
  // up to there entries were begun by the process before this one, which no entry ended but a disk that failed
  Index blameless;
  RetryLock* retry_lock = nullptr;  // shared by the executors of a process; null: there are no others
  std::size_t statements_cached = 512;
  std::int64_t cache_kib = 64 * 1024;  // page cache; memory, never results, depends on it
  // Pages of one transaction held in memory before they spill into the WAL: 32 MiB (VACUUM takes it twice). Equal on
  // all nodes, since a transaction that spilled leaves other (free) pages behind; part of the fingerprint.
  std::uint32_t spill_pages = 8192;
  std::uint64_t journal_bytes = 1u << 30;    // the journal's limit (journal/files.h)
  std::uint64_t wal_bytes_soft = 4u << 20;   // beyond it idle() checkpoints
  std::uint64_t wal_bytes_hard = 64u << 20;  // beyond it apply() does too
  bool checkpoint_inline = false;  // on the apply thread only, in one piece: for tests that want no other thread
  std::uint64_t steps_max = 10'000'000'000;  // VM steps of one statement
  OnceLimits once;                           // others than these: for tests
  Readers* readers = nullptr;                // who else reads the database; null: nobody
  Space* space = nullptr;                    // null: writes are not checked against the free space
  ForwardedWrites* forwarded = nullptr;      // null: this member forwards no writes
  RelayedWrites* relayed = nullptr;          // null: it serves no relayed writes
  Listener* listener = nullptr;              // who hears what entries did; null: nobody
  sql::EncoderChoice encoders = nullptr;     // for responses only: stored ones are always JSON
  sql::RowObserver* row_observer = nullptr;  // it affects neither results nor pages
};

struct Poison {
  Index index;
  std::uint32_t attempts = 0;
};

struct Status {
  Index applied, durable;
  std::uint64_t chain = 0;  // effect chain at `applied` (ledger/effect.h); 0: not known
  std::uint64_t wal_bytes = 0, ledger_bytes = 0;
  std::uint64_t database_bytes = 0;  // pages times page size, including free pages
  std::uint64_t record_bytes = 0;    // of those, what does not count toward the quota; 0 without a quota
  std::uint64_t checkpoints = 0;
  std::uint64_t commits = 0;  // of this process that changed the database
  // Of this process: transactions over several requests that met another state at apply than in their view. That is a
  // bug in what keeps writes apart; nothing was done of them.
  std::uint64_t units_refused = 0;
  std::uint64_t engine = 0;             // fingerprint: chains and pages of another one are not compared
  std::uint32_t apply_rules = 1;        // what entries do (settings.h)
  std::uint32_t knows_apply_rules = 1;  // the newest ones that this version has
  std::uint32_t extensions = 0;         // the set that entries are applied with
  Index begun;                          // the newest entry that this process began; 0: none yet
  // The newest gap of the chain: since the engine was exchanged behind the first, until the entry of the second began
  // it anew. 0: none yet.
  Index gap_after, gap_until;
};

// Where an image that was staged for a load lies.
std::string staged_load_path(const std::string& dir, std::string_view name);

// Of everything that decides which bytes equal statements leave: SQLite's source and compile options, the size of
// pages, when transactions spill.
std::uint64_t engine_fingerprint(std::uint32_t spill_pages);

class Executor : public raft::StateMachine {
 public:
  // Recovers the state after any crash, then attaches SQLite. Errors: Errc::Io, NoSpace; Errc::Busy: another program is
  // writing to the database at this moment; Errc::Corrupt: the files
  // contradict each other (another program moved or removed the WAL): start over from a snapshot or the whole log,
  // after wipe(); Errc::Unsupported: written by a newer version, or with SQLite extensions that are not here.
  static Result<std::unique_ptr<Executor>> open(Options options);
  // Removes the files of the executor (not the directory). Never while one is open on it.
  static Result<> wipe(io::Disk& disk, const std::string& dir);
  // Of an executor that isn't open: the journal begins anew behind the state that the next one finds.
  static Result<> forget_changes(io::Disk& disk, const std::string& dir);

  // From any thread: a running apply() or dry_run() ends soon with Errc::Canceled, and so does every later one.
  virtual void interrupt() = 0;
  // For the leader, between entries: runs the request on the present state, until `deadline`, and rolls it back.
  // The value goes into pb::Request::timed_out_unit: number (from 1) of the statement that ran out of time, 0 when
  // none. Errc::DeadlineExceeded: the deadline is already over. Errc::Canceled; Errc::Io, NoSpace, Internal.
  virtual Result<std::uint32_t> dry_run(const pb::Request& request, SteadyTime deadline,
                                        raft::Supervisor* supervisor = nullptr) = 0;
  virtual void release_caches() = 0;        // between entries: frees cached pages and statements
  virtual Index durable_index() const = 0;  // the log may be cut up to here (less the trailing entries)
  virtual Status status() const = 0;
  // Since when a snapshot() has kept the WAL from restarting; max: none is held. Any thread.
  virtual SteadyTime oldest_snapshot() const = 0;
  virtual SteadyTime replayable_unit_at() const = 0;  // when pb::Unit::replayable was last applied; never blocks
  virtual std::uint32_t open_transactions() const = 0;  // the recent maximum of those units
  // The last entry whose waiters have been given their results; it is set before the first of them runs. Any thread.
  Index acknowledged_index() const override = 0;
  // A sync of the database's files failed: what is read may be old, nothing is applied, and only another open goes on.
  // Any thread.
  virtual bool stopped() const = 0;
  virtual std::optional<Poison> poisoned() const = 0;
  // A later entry of the log says that the poison entry is to be passed over (the caller looks ahead; `recover
  // --skip`).
  virtual void allow_skip(Index poison) = 0;
  // What entries changed, while that is captured (Proposal.journal in command.proto switches it). Any thread; it lives
  // as long as this.
  virtual journal::Journal& journal() = 0;
  // Makes everything applied durable (ledger, then WAL).
  virtual Result<> sync() = 0;
  // For a graceful stop: the same, and the database file is complete by itself. Another program that opens it while the
  // node is stopped, and folds SQLite's WAL in when it closes, changes nothing. Left out when the WAL is large (beyond
  // 64 MiB) or somebody reads from it.
  virtual Result<> settle() = 0;
  // The same for whatever was applied when it was called, from any thread, while entries are applied.
  virtual Result<> make_durable() = 0;
  // Moves what is synced into the database file, in the background; apply() goes on.
  virtual void begin_checkpoint() = 0;
  // Moves what is synced into the database file and lets the WAL begin anew. Also called by idle().
  virtual Result<> checkpoint() = 0;
  // Whether a VACUUM has left space in the database file or the WAL that shrink() has not yet returned. Any thread.
  virtual bool can_shrink() const = 0;
  // Truncates both files, unless a reader or a background checkpoint prevents it. Repeat it while can_shrink().
  virtual Result<> shrink() = 0;
  // Between entries: removes what the change log and SQLite's WAL have of the applied entries up to `index`.
  // Errc::Busy: call it again after make_durable(); the detail says what it waits for.
  virtual Result<> erase_through(Index index, journal::Undelivered undelivered) = 0;
};

}  // namespace rq::executor
