// OpenTransaction: one transaction of a client over several requests, from its opening to its end, on the leader.
//
// Its statements run in a private view (executor/private_view.h). What it may write, and when, the gate says
// (transaction/gate.h). COMMIT puts what lasted into the log as one write. While it waits (for its turn, for writes
// under way, for the log) it takes no thread. One that only reads does so on a reader, without a view, as long as it
// does nothing but plain reads; short ones run on the thread of whoever asks, where that may be. So do statements in a
// view, until the first one that is not short.
//
// A concurrent transaction writes in its view without the write lock, and hands its COMMIT to the committer
// (transaction/committer.h). It becomes a locking one before a statement for which that would not work.
//
// Threads: run() and end() from any. One thread at a time is on it: one of the read pool where the view is used, else
// whoever brought the news. Kept alive by what is under way; its owner is Transactions.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/meeting.h"
#include "base/memory_budget.h"
#include "base/result.h"
#include "command/command.pb.h"
#include "command/options.h"
#include "command/outcome.h"
#include "command/transaction.h"
#include "executor/listener.h"
#include "executor/private_view.h"
#include "ledger/ledger.h"
#include "replica/replica.h"
#include "sql/read_pool.h"
#include "sql/row_pieces.h"
#include "sql/statement_facts.h"
#include "sql/table_use.h"
#include "transaction/abandoned_writes.h"
#include "transaction/committer.h"
#include "transaction/gate.h"
#include "sql/statements.h"
#include "transaction/transaction_options.h"
#include "transaction/views.h"
#include "transaction/wal_limit.h"

namespace rq::transaction {

// One request of a client in a transaction. The owner derives from it; kept alive until finished().
class TransactionCall {
 public:
  enum class Opens : std::uint8_t { None, Deferred, Immediate, ReadOnly, Concurrent };

  virtual ~TransactionCall() = default;
  // Exactly once, from any thread, must not block; `open` and `counters` are set by then. Errors: session/backend.h.
  virtual void finished(Result<command::Outcome>&& result) = 0;
  virtual bool canceled() const { return false; }
  // Runs the work on the thread that will send the response, unless the server stops first. False: there is none.
  virtual bool on_net_thread(std::function<void()> /*work*/) { return false; }

  pb::Request request;  // unchanged until finished()
  command::Ticket ticket;
  Opens opens = Opens::None;
  // An answer was lost on its way. If the transaction is open it ends here; the outcome is that of its COMMIT.
  bool asks = false;
  bool reads_here = false;  // short statements may run on the thread that calls run()
  RaftId via;               // the member that the client has sent it to; 0: unknown
  RaftId relay;             // the node without a copy that has passed it to `via`; 0: none
  std::string user;
  std::function<bool()> revoked;  // true once the caller has lost the access that this request needs; may be null
  SteadyTime begun;
  command::Options options;
  command::Counters counters;  // in: with which it begins; out: behind the last statement
  bool open = false;           // out: it goes on with the next request
  command::Progress progress;  // out
};

inline constexpr const char* kTooLong =
    "the transaction was open for too long and was rolled back; PRAGMA migration_timeout extends that for a session";

// The error for a transaction that the log has not committed, from the outcome of its unit or of a question.
Error never_done(const command::Outcome& outcome);

// COMMIT (or END), and nothing else.
bool is_commit(const pb::Request& request);
bool is_rollback(const pb::Request& request);  // of the whole transaction, and nothing else
bool has_commit(const pb::Request& request);   // among its statements

struct TransactionCounts {
  std::atomic<std::int64_t> opened{0}, committed{0}, rolled_back{0}, timed_out{0}, lost{0}, busy{0}, moved{0},
      refused{0};  // refused: tells of a bug in the gate
  std::atomic<std::int64_t> conflicts{0}, fallbacks{0};  // of concurrent transactions
};

// An open transaction as operators see it.
struct TransactionFacts {
  enum class State : std::uint8_t { Idle, Running, Waiting, Committing };
  std::string key, user;
  std::string sql;  // the beginning of its current or last statement, with its values
  State state = State::Idle;
  std::chrono::nanoseconds age{0};
  bool holds_write_lock = false;
};

// The memory of one connection's copy of the schema, as last measured.
struct SchemaSize {
  std::atomic<std::int64_t> version{-1};
  std::atomic<std::size_t> bytes{0};
};

// What transactions stand on; outlives them.
struct TransactionGround {
  replica::Replica& replica;
  sql::ReadPool& pool;
  Gate& gate;
  Committer& committer;
  Views& views;
  WalLimit& wal_limit;
  AbandonedWrites& abandoned_writes;
  const Clock& clock;
  sql::EncoderChoice encoders;
  Rng& rng;  // thread-safe
  sql::Statements& statements;
  TransactionCounts& counts;
  // All writes that were acknowledged before this time have been applied here.
  std::atomic<SteadyTime>& current_as_of;
  SchemaSize& schema_size;
  const TransactionLimits& limits;
  std::chrono::nanoseconds write_timeout;
  std::function<std::int64_t()> disk_room;
  std::function<ledger::Registers()> settings;
  std::function<std::optional<Error>()> refuses;         // why nothing is served here
  std::function<std::optional<Error>()> refuses_writes;  // why nothing may be put into the log
  std::function<void(std::function<void()>)> soon;       // runs it on a thread that may be held up for a moment
  std::function<void(pb::Request unit, SteadyTime begun, std::shared_ptr<executor::SqlWaiter> waiter)> propose;
  std::function<void(const TransactionCall& call, const command::Outcome& outcome)> ran;
};

class OpenTransaction : public std::enable_shared_from_this<OpenTransaction> {
 public:
  using Opens = TransactionCall::Opens;
  // `over` is told once, when no further request can use it: why (nullopt: COMMIT or ROLLBACK).
  OpenTransaction(const TransactionGround& ground, const TransactionCall& first,
                  std::function<void(const std::optional<Error>&)> over);
  ~OpenTransaction();

  // Errc::Busy: another request is under way. False: the call was not taken, because it is a duplicate, is out of
  // order, or belongs to an earlier transaction with the same ID.
  [[nodiscard]] bool run(const std::shared_ptr<TransactionCall>& call);
  // Rolls it back, unless its COMMIT is on its way. Doesn't wait. False: it had ended, or is being committed. A COMMIT
  // that still waits for the committer is withdrawn.
  bool end(Error why);
  TransactionFacts facts() const;
  // Ends it if its owner has lost the access that one of its requests needed. run() checks this, too.
  void end_if_revoked();
  // Ends it with Errc::TransactionTimeout. A driver may replay one that is idle and has only read.
  void expire(std::string why);
  // These end it if its driver has closed the connection: during a request, or before it sent the given step.
  void end_if_disconnected();
  void end_if_disconnected_at(std::uint32_t step);

  Index since() const { return since_; }           // of its ticket
  bool replayable() const { return replayable_; }  // its client has chosen the ID
  bool rolled_back_by_client() const { return rolled_back_by_client_; }
  SteadyTime opened() const { return opened_; }
  SteadyTime until() const;  // then its time is over
  bool is_read_committed() const { return read_committed_; }  // it holds nothing until it has the write lock
  bool is_extended() const { return extended_.load(); }        // a migration or an import, with more time
  bool reads() const { return reads_.load(std::memory_order_relaxed); }  // holds a state of the database fast
  bool came_through(RaftId node) const { return via_.load() == node || relay_.load() == node; }  // its last request
  bool has_turn() const { return has_turn_.load(std::memory_order_relaxed); }

 private:
  using Step = bool (OpenTransaction::*)();  // true: the next one follows at once
  class Cancellation;
  class Commit;
  class ConcurrentCommit;

  void go_on();    // from here
  void proceed();  // on a thread where the next step may run
  bool then(Step next) { return step_ = next, true; }
  template <class Ask>
  bool wait(Step next, Ask&& ask);
  void answered();
  bool elsewhere(Step next);

  // Steps, and what they end with.
  bool begin_request();
  bool next_statement();
  bool run_statement();
  bool become_concurrent(const sql::StatementFacts& pragma);
  bool take_connection();
  bool begin_reading();
  bool read();
  bool read_on();
  bool begin_view();
  bool find_uses();
  bool drop_transcript();
  bool write_concurrently();
  bool take_turn();
  bool turn_taken();
  bool hold_tables();
  bool tables_held();
  bool execute();
  bool execute_in_pool();
  bool executed(Result<executor::PrivateView::Ran>&& ran);
  bool commit();
  bool commit_concurrently();
  void commit_nothing();
  bool finish();
  bool end_here();
  bool give_up(Error why);
  bool fail_statement(std::string_view text, int code);

  // Time and memory (open_transaction_limits.cc).
  enum class Room : std::uint8_t { Enough, OnlyWithoutTranscript, None };
  Room reserve_for(const pb::Statement& text);
  Error lack_of_room(const pb::Statement& text) const;
  bool reserve_connections();
  void measure_schema();
  void update_time_limit();
  std::chrono::nanoseconds lock_wait() const;
  executor::PrivateView::Limits view_limits();
  void set_working(bool working);

  // What its snapshot must contain (open_transaction_snapshot.cc).
  bool begin_statement();
  bool abandoned_writes_awaited();
  bool check_unseen_tables();
  bool know_leadership();
  void ask_leadership();

  bool client_gone() const;  // of the request in progress
  bool is_current() const { return ground_.current_as_of.load() > opened_; }
  void ask_connection();
  void take_statement();
  sql::TableUse uses_of_statement();
  Result<> renew_view();
  enum class Schema : std::uint8_t { Same, Any };
  Result<std::optional<Error>> move_view(Schema schema);
  bool has_unused_old_view() const;
  executor::PrivateView::Context new_context() const;
  std::shared_ptr<Gate::Turn> new_turn();
  void leave_turn();
  void release_view();
  void release();
  void committed(const command::Outcome& outcome);
  void commit_failed(const Error& error);
  std::shared_ptr<TransactionCall> take_last_call();
  void answer();
  void count_failure(Errc code);
  void answer_failure(Error why);
  sql::ResultWriter results();
  void answer_error(std::string_view text, int code);
  void refuse_rest();
  bool is_over() const { return over_now_.load(std::memory_order_acquire); }

  const TransactionGround& ground_;
  const std::string key_, user_;
  const SteadyTime opened_;
  const std::chrono::nanoseconds leadership_timeout_;
  std::function<void(const std::optional<Error>&)> told_over_;
  const command::Counters begun_with_;
  const bool replayable_, read_committed_;
  const Index since_;

  // Whether this node led at a moment since the transaction began.
  enum class Leadership : std::uint8_t { Open, Asked, Awaited, Known };

  mutable std::mutex mutex_;               // guards these nine
  std::string last_sql_;                   // for facts()
  std::shared_ptr<TransactionCall> call_;  // under way; null: it is idle
  std::optional<Error> over_;              // it was ended, and why
  bool committing_ = false;                // or it is past that
  std::weak_ptr<Committer::Commit> submitted_;
  std::weak_ptr<Gate::Turn> latest_turn_;  // for end()
  Leadership leadership_ = Leadership::Open;
  std::uint32_t last_step_ = 0;  // command::Options::step
  // Of the first request of each kind: the kind decides which permissions a request needs.
  std::array<std::function<bool()>, pb::Request::Kind_ARRAYSIZE> revoked_;

  std::atomic<bool> over_now_{false};  // over_ is set: for those who hold no lock
  std::atomic<bool> reads_{false}, has_turn_{false}, rolled_back_by_client_{false};
  std::atomic<RaftId> via_, relay_;
  // Its time starts again with each piece of rows. For read committed it starts with the lock, and is max until then.
  std::atomic<SteadyTime> started_;
  std::atomic<std::chrono::nanoseconds> time_limit_{ground_.limits.total};
  std::atomic<bool> extended_{false};

  // Of whoever is on it.
  Opens kind_;
  const bool read_only_ = kind_ == Opens::ReadOnly;  // for any thread
  bool fell_back_ = false;  // it was concurrent, and has become a locking one
  Meeting meeting_;
  Step step_ = nullptr;
  bool here_ = false;  // on the thread of the one who asked, which is not to be held up
  bool short_ = true;  // all requests so far were small, and their statements short
  Result<> asked_;     // answers
  Result<Gate::View> held_ = Gate::View::Good;
  std::shared_ptr<sql::PinnedRead> first_reader_;
  std::shared_ptr<sql::PinnedRead> reader_;   // null: no state of the database is held yet
  std::unique_ptr<sql::RowPieces> rows_;      // of the last statement, where more of them may be asked for
  Views::View view_;                          // none: there was no need for it yet
  Term term_;                                 // of whoever led when the first view began
  Gate::Mark mark_;                           // of the view
  std::shared_ptr<Gate::Turn> turn_;          // null: it has none
  bool holds_all_ = false;                    // the gate keeps others from changing uses_
  bool widened_ = false;                      // drop_transcript() has asked for all tables
  bool turn_for_this_ = false;                // it was asked for by the statement under way
  sql::TableUse uses_;                        // of all statements so far
  sql::TableUse use_;                         // of the one under way
  sql::TableSet unseen_;                      // changed by abandoned writes that its snapshot lacks
  bool settings_only_ = true, sets_ = false;  // so far; the one under way is a setting at the very beginning
  bool view_is_old_ = false;                  // it was begun by an earlier request
  bool has_read_ = false;                     // something was read without a view
  std::uint32_t migration_timeout_ms_ = 0;    // the last one that its session has set
  std::int64_t disk_allowance_ = 0;           // of a migration
  std::size_t writes_ = 0;                    // statements
  command::Counters counters_;
  MemoryBudget::Reservation connection_memory_{process_budget(), MemoryBudget::Use::Transaction};
  // Until just before the response that ends it, because the client's next transaction may need the same memory.
  MemoryBudget::Reservation memory_{process_budget(), MemoryBudget::Use::Transaction};

  // The request under way.
  command::Outcome outcome_;
  int at_ = 0;             // its statement under way
  pb::Request statement_;  // that alone
  command::Outcome commit_element_;
};

}  // namespace rq::transaction
