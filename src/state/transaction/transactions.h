// Transactions: all transactions that clients hold open over several requests on this node, which leads
// (docs/design/0019-transactions.md). Another node passes such requests on.
//
// A transaction is known by its ticket's key. It ends by COMMIT or ROLLBACK; when its time is over; when it holds
// others up for too long (transaction/gate.h); when this node leads no more or stops; when SQLite's WAL has grown too
// large for any state to be held fast; when its user's access is revoked. Why, is remembered for a while, so that the
// next request with its ticket can be told.
//
// What became of a COMMIT whose answer was lost stands in the log itself: ask() has it said there, for good.
//
// Threads: all functions from any. The loop `transactions`: deadlines, of the gate too, the WAL's size, and what ends
// views. The worker `committer-0`: validates concurrent transactions.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/loop.h"
#include "transaction/committer_host.h"
#include "transaction/open_transaction.h"
#include "transaction/transaction_options.h"
#include "transaction/trial_write.h"

namespace rq::transaction {

class Transactions {
 public:
  Transactions(const TransactionOptions& options, Surroundings around);
  ~Transactions() { stop(); }

  // Errors: as SqlReply::failure in session/backend.h says, and Errc::NotLeader, LeaderNotFound: nothing happened here.
  void run(std::shared_ptr<TransactionCall> call);

  WalLimit& wal_limit() { return wal_limit_; }  // for readers other than transactions, on any node
  AbandonedWrites& abandoned_writes() { return abandoned_writes_; }  // for linearizable queries outside of them

  void with_trial_view(const std::function<void(const TrialWrite::Snapshot*)>& use);  // TrialWrite::Host::with_view

  void leadership_ended();  // ends all
  // Before a leadership transfer: calls `then` when no transaction is open, or after TransactionOptions::drain. New
  // ones fail with Errc::TransferInProgress from now until the last copy of `pause` is gone.
  using Drained = std::function<void(std::shared_ptr<void> pause)>;
  void drain(Drained then);
  void transfer_leadership(RaftId to, std::chrono::nanoseconds timeout, replica::ConfDone done);  // after a drain()
  // For a member that is stopping: counts the transactions whose last request came through it.
  enum class Leftovers : std::uint8_t { Keep, RollBack };
  std::size_t count_via(RaftId member, std::chrono::nanoseconds min_age, Leftovers leftovers);
  // For a member that has stopped responding: rolls back a driver's transaction that came through it and holds the
  // write lock. The driver replays it through another node.
  void release_lock_via(RaftId member);
  void tick_soon();  // the gate has a nearer deadline
  void stop();       // fails what is open; may be called twice

  struct Stats {
    std::size_t open = 0, reading = 0;  // reading: hold a state of the database fast
    std::chrono::nanoseconds oldest{0};
    std::int64_t opened = 0, committed = 0, rolled_back = 0, timed_out = 0, lost = 0, busy = 0, moved = 0, refused = 0;
    std::int64_t conflicts = 0, fallbacks = 0;
    Gate::Stats gate;
    Committer::Stats committer;
    LockTable::Stats row_locks;
  };
  Stats stats() const;
  std::string row_lock_obstacle() const { return around_.row_locks.obstacle(around_.gate.mark()); }
  std::vector<TransactionFacts> list() const;
  // Rolls back the transaction with this TransactionFacts::key. False: it has ended, or is being committed.
  bool cancel(const std::string& key);

 private:
  struct Ended {
    std::optional<Error> why;  // nullopt: by COMMIT or ROLLBACK
    Index since;               // of its ticket
    bool replayable = false, rolled_back_by_client = false;
  };
  using Table = std::unordered_map<std::string, std::shared_ptr<OpenTransaction>>;

  void open(const std::shared_ptr<TransactionCall>& call, const std::string& key);
  // `why`: what to report if it was not committed, instead of the log's own reason.
  void ask(std::shared_ptr<TransactionCall> call, const std::string& key, std::optional<Error> why = std::nullopt);
  void refuse_duplicate(const std::shared_ptr<TransactionCall>& call, const std::string& key, std::string_view text);
  void report_end(std::shared_ptr<TransactionCall> call, const std::string& key, Ended ended);
  void over(const std::string& key, Index since, const std::optional<Error>& why);
  std::vector<std::shared_ptr<OpenTransaction>> all() const;
  void end_all(const Error& why);
  void do_soon(std::function<void()> work);
  Pause pass();
  SteadyTime look();  // does what is due; the value: when it has to look again
  void open_trial_view(const std::function<void(const TrialWrite::Snapshot*)>& use);
  void end_drains(SteadyTime now);
  void remember(const std::string& key, Ended ended);  // with the mutex held

  const TransactionOptions options_;
  const Surroundings around_;
  Views views_;
  WalLimit wal_limit_;
  AbandonedWrites abandoned_writes_{around_.replica, around_.pool};
  CommitterHost committer_host_;
  const std::shared_ptr<Committer> committer_;
  Ground ground_;

  mutable std::mutex mutex_;  // guards all below
  Table open_;
  std::unordered_map<std::string, Ended> ended_;
  std::deque<std::pair<SteadyTime, std::string>> ended_order_;
  std::vector<std::function<void()>> soon_;
  std::weak_ptr<void> pause_;  // while it exists, no transaction is opened
  std::vector<std::function<void()>> drains_;
  SteadyTime drain_until_;  // if there are any
  bool stopping_ = false;
  Loop loop_{{"transactions"}, [this] { return pass(); }};
};

}  // namespace rq::transaction
