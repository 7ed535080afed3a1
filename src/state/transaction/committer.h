// Committer: commits concurrent transactions in batches, on the leader (docs/design/0021-concurrent-transactions.md).
//
// For each batch it takes the write lock, locks the tables of the waiting transactions, waits for the writes to them
// that are already in the log, and opens one private view. There it repeats the transactions in order of arrival, and
// rejects those whose responses differ. It proposes the others as units, each of which depends on the one before it.
//
// Threads: all functions from any. It has no thread or timer of its own, so the simulator runs this code. Callbacks are
// called outside of locks and must not block. It must be owned by a shared_ptr.
// Crash: it keeps nothing. What became of a COMMIT is recorded in the log alone.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "executor/listener.h"
#include "executor/private_view.h"
#include "sql/table_set.h"
#include "transaction/gate.h"

namespace rq::transaction {

class Committer final : public std::enable_shared_from_this<Committer>, private sql::Cancellation {
 public:
  // One COMMIT. Exactly one of rejected(), applied() and failed() is called; the last two as for any proposal.
  class Commit : public executor::SqlWaiter {
   public:
    // Nothing was proposed. Errc::TransactionConflict, or why it could not be validated.
    virtual void rejected(const Error& why) = 0;

    executor::PrivateView::Transcript transcript;
    sql::TableUse uses;      // of all its statements
    std::string key;         // as for PrivateView::unit()
    sql::Counters counters;  // out, before it is proposed: as the repeat left them
  };

  struct Unit {
    pb::Request request;
    std::shared_ptr<executor::SqlWaiter> waiter;
  };
  struct Snapshot {
    std::shared_ptr<executor::PrivateView> view;  // begun on the current database; ends with its last owner
    Term term;                                    // of the last entry that was applied before the view was opened
    bool chains_units = false;                    // the apply rules know pb::Unit::previous
  };
  // The node. It outlives the committer's last batch.
  class Host {
   public:
    virtual ~Host() = default;
    // Runs the work later, on a thread that may run SQL for long. The other functions are called from such work.
    virtual void post(std::function<void()> work) = 0;
    virtual Result<Snapshot> open_snapshot() = 0;  // must not wait for other readers
    virtual std::optional<Error> refusal() = 0;    // why nothing may be proposed now
    virtual void propose(std::vector<Unit> units) = 0;
  };

  struct Limits {
    std::chrono::nanoseconds batch = std::chrono::milliseconds(10);  // after that no further transaction joins it
    std::chrono::nanoseconds validation = std::chrono::seconds(5);   // of one transaction
  };

  Committer(Gate& gate, const Clock& clock, Host& host, Limits limits)
      : gate_(gate), clock_(clock), host_(host), limits_(limits) {}

  // It waits for the write lock without a limit.
  void submit(std::shared_ptr<Commit> commit);
  // Rejects it if it still waits. False: its validation has begun, or it was not submitted.
  bool withdraw(const std::shared_ptr<Commit>& commit, const Error& why);
  // Rejects all that wait or come later, and interrupts the validation in progress.
  void stop(const Error& why);

  struct Stats {
    std::size_t waiting = 0;
    std::uint64_t batches = 0, validated = 0;
  };
  Stats stats() const;

 private:
  using Turn = std::shared_ptr<Gate::Turn>;
  struct Batch;

  void begin_round();
  void lock_tables(const Turn& turn);
  void run_batch(Gate::Turn& turn, const sql::TableUse& locked);
  void fill(Batch& batch, const sql::TableUse& locked);
  bool validate(const Snapshot& snapshot, std::shared_ptr<Commit> commit, Batch& batch);
  std::shared_ptr<Commit> take_next(const sql::TableUse& locked);
  void end_round(Gate::Turn& turn);
  bool canceled() const override { return stopping_.load(std::memory_order_relaxed); }

  Gate& gate_;
  const Clock& clock_;
  Host& host_;
  const Limits limits_;
  std::atomic<bool> stopping_{false};

  mutable std::mutex mutex_;  // guards the rest
  std::deque<std::shared_ptr<Commit>> waiting_;
  Turn turn_;  // of the round in progress; null: there is none
  std::optional<Error> stopped_;
  Stats stats_;
};

}  // namespace rq::transaction
