// OpenTransaction: one interactive transaction on the leader. It carries out the states of its Machine, within the
// limits of its Allowance, and responds to its requests.
//
// It takes no thread while it waits. Short statements run on the network thread of their request, until the first one
// that is not short; the others run in the read pool.
//
// Threads: the public functions from any. One thread at a time is on a request, and only it uses the machine. The work
// in progress keeps the object alive; its owner is Transactions.
// Crash behavior: only the log knows whether its COMMIT took effect.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/meeting.h"
#include "base/mutex.h"
#include "sql/row_pieces.h"
#include "sql/statement_facts.h"
#include "transaction/ground.h"
#include "transaction/leadership_check.h"
#include "transaction/machine.h"
#include "transaction/waiting_rules.h"
#include "transaction/workspace.h"

namespace rq::transaction {

// An open transaction as operators see it.
struct TransactionFacts {
  enum class State : std::uint8_t { Idle, Running, Waiting, Committing };
  std::string key, user;
  std::string sql;  // the beginning of its current or last statement, with its values
  State state = State::Idle;
  std::chrono::nanoseconds age{0};
  bool holds_write_lock = false, holds_row_locks = false;
  LockTable::Owner row_owner = 0;  // 0: it has no row locks
  std::vector<LockTable::Owner> blocked_by = {};
  std::string locking_sql = {};  // the first statements since it asked for a lock, with values; each ends with a NUL
};

class OpenTransaction : public std::enable_shared_from_this<OpenTransaction> {
 public:
  // `over` is called once, when no further request can use it, with the reason (nullopt: COMMIT or ROLLBACK).
  OpenTransaction(Ground& ground, const TransactionCall& first, std::function<void(const std::optional<Error>&)> over);
  ~OpenTransaction();

  // Errc::Busy: another request is in progress. False: the call was not taken, because it is a duplicate, is out of
  // order, or belongs to an earlier transaction with the same ID.
  [[nodiscard]] bool run(const std::shared_ptr<TransactionCall>& call);
  // Whether its client has sent a later request since, and so no longer waits for this one.
  [[nodiscard]] bool supersedes(const TransactionCall& call) const {
    return call.options.request_number != 0 && call.options.request_number < request_number_;
  }
  // Rolls it back without waiting. False: it had ended, or is being committed. A COMMIT that still waits for the
  // committer is withdrawn.
  bool end(Error why);
  // Ends it if its lifetime is over, its user has lost access, or its client has left a request that queues. Returns
  // when its lifetime ends.
  SteadyTime check(SteadyTime now);
  void end_for_wal_limit(SteadyTime now);           // if it has kept a snapshot for long
  void release_snapshot_if_idle();                  // does nothing without row locks
  void end_if_disconnected_at(std::uint32_t step);  // if its driver has not sent that step
  TransactionFacts facts() const;

  Index since() const { return since_; }           // of its ticket
  bool replayable() const { return replayable_; }  // its client has chosen the ID
  bool queues() const { return queues_; }          // Allowance::queues
  bool rolled_back_by_client() const { return rolled_back_by_client_; }
  SteadyTime opened() const { return opened_; }
  bool reads() const { return reads_.load(std::memory_order_relaxed); }  // it has a snapshot
  bool keeps_snapshot() const { return reads() && !locks_rows_; }        // until it ends
  bool came_through(RaftId node) const { return via_.load() == node || relay_.load() == node; }  // its last request
  bool has_turn() const;

 private:
  class Cancellation;
  class Commit;
  enum class Life : std::uint8_t {
    Open,
    Ending,   // its COMMIT or ROLLBACK has run, and end() no longer applies
    Aborted,  // for the reason in why_; a request in progress has yet to notice
  };
  enum class Thread : std::uint8_t { Network, Other };  // that is on the request; the first must not be held up

  std::unique_ptr<RowTransaction> choose_row_locks(const TransactionCall& first);
  std::optional<Error> admit(const std::shared_ptr<TransactionCall>& call) RQ_REQUIRES(mutex_);
  void go_on();    // on this thread
  void proceed();  // on one that may run any state
  bool step();     // false: another thread or a later request continues
  template <class Ask>
  bool wait(Ask&& ask);
  void wake();
  bool leave_network_thread();
  bool abort(Error why) { return machine_.abort(std::move(why)), true; }
  bool reject(int code, std::string_view text);
  bool is_aborted() const { return life_.load(std::memory_order_acquire) == Life::Aborted; }

  // One for each state.
  bool dispatch();
  bool lock();
  bool lock_rows();
  bool confirm();
  bool confirm_end();
  bool await_writes();
  bool pin();
  bool read();
  bool open_view();
  bool move_view();
  bool restore_view();
  bool compile();
  bool lock_tables();
  bool execute();
  bool report_rejection();
  bool commit();
  bool validate();
  bool finish();
  bool report_end();
  bool report_abort(Error why);

  void queue_for_lock();
  void note_exclusive_lock(ExclusiveUses::Reason reason);
  bool wait_for_slot();
  bool has_room_for(const pb::Statement& text);
  void take_connection();
  void release_snapshot();
  bool must_share_view();
  void follow_snapshot();
  bool waits_again(const Error& why) const;
  bool misses_abandoned_write();
  bool fetch_rows();
  bool execute_in_pool();
  bool end_run(executor::PrivateView::Went went);
  executor::PrivateView::Context begin_run();
  bool executed(Result<executor::PrivateView::Ran>&& ran);
  executor::PrivateView::Context new_context();
  executor::PrivateView::Limits view_limits();
  void next_statement(bool failed);

  void update_allowance();
  void set_working(bool working);
  void expire(std::string why);
  void end_if_revoked();
  bool client_gone() const;  // of the request in progress
  bool begin_commit();
  void committed(const command::Outcome& outcome);
  void respond();
  void respond_failure(Error why);
  std::shared_ptr<TransactionCall> take_last_call(const std::optional<Error>& why);
  void close(const std::optional<Error>& why);
  void leave_turn();
  void release();
  sql::ResultWriter results();
  void add_error(std::string_view text, int code);

  Ground& ground_;
  const std::string key_, user_;
  const SteadyTime opened_;
  const Index since_;
  const bool replayable_;
  std::function<void(const std::optional<Error>&)> over_;

  // Of the thread that is on the request.
  Machine machine_;
  Workspace workspace_;
  const std::unique_ptr<RowTransaction> row_locks_;  // null: it does not use them
  LeadershipCheck leadership_;
  Profile profile_;
  Allowance allowance_;
  const bool queues_ = allowance_.queues;
  SteadyTime started_;  // of its lifetime; it moves with each wait that does not count, and each piece of rows
  std::optional<SteadyTime> waits_since_;
  std::int64_t disk_allowance_ = 0;  // of a migration
  Meeting meeting_;
  Thread thread_ = Thread::Other;
  bool is_short_ = true;                  // all requests so far were small, and their statements short
  std::string pool_user_ = user_;         // the disk share, once a statement has needed the disk
  std::shared_ptr<Gate::Turn> turn_;      // while it has the write lock or waits for it
  ExclusiveUses::Handle exclusive_use_;   // as long as that
  std::unique_ptr<sql::RowPieces> rows_;  // of the last statement, if the client may fetch more of them
  sql::TableSet unseen_;                  // changed by abandoned writes that its snapshot lacks
  command::Counters counters_;
  command::Outcome outcome_, commit_result_;
  int at_ = 0;             // the statement of the request that is in progress
  pb::Request statement_;  // that alone

  mutable Mutex mutex_;  // also held for changes of life_ and call_
  // In progress; null: it is idle. Only the thread that is on the request may read it without the mutex.
  std::shared_ptr<TransactionCall> call_;
  Error why_ RQ_GUARDED_BY(mutex_);
  std::string last_sql_ RQ_GUARDED_BY(mutex_), locking_sql_ RQ_GUARDED_BY(mutex_);
  std::weak_ptr<Committer::Commit> submitted_ RQ_GUARDED_BY(mutex_);
  std::weak_ptr<Gate::Turn> latest_turn_ RQ_GUARDED_BY(mutex_);
  std::uint32_t last_step_ RQ_GUARDED_BY(mutex_) = 0;  // command::Options::step
  // Of the first request of each kind, which decides the permissions that a request needs.
  std::array<std::function<bool()>, pb::Request::Kind_ARRAYSIZE> revoked_ RQ_GUARDED_BY(mutex_);

  // For other threads.
  std::atomic<Life> life_{Life::Open};
  std::atomic<SteadyTime> until_{SteadyTime::max()}, row_wait_until_{SteadyTime::max()};
  std::atomic<bool> reads_{false}, locks_rows_{false}, outlasts_wal_limit_{false}, rolled_back_by_client_{false};
  std::atomic<RaftId> via_, relay_;
  std::atomic<std::uint64_t> request_number_{0};  // of the latest request
};

// `ask` leads to one call of wake(), usually after an event of the machine. Whoever comes second continues.
template <class Ask>
bool OpenTransaction::wait(Ask&& ask) {
  if (queues_) {
    waits_since_ = ground_.clock.now();
    until_ = SteadyTime::max();
  }
  meeting_.arrange();
  std::forward<Ask>(ask)();
  return meeting_.is_second();
}

}  // namespace rq::transaction
