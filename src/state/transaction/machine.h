// Machine: decides what an interactive transaction does next: when it takes the write lock and a snapshot, which
// tables it locks, and whether a conflict fails a statement or the transaction (docs/design/0019-transactions.md).
//
// It is a state machine without I/O. Each event returns the next state, and the owner does what that state says. The
// owners are OpenTransaction and the simulator. After each event, the owner releases a lock that the machine no longer
// has or waits for.
//
// Threads: one at a time. Crash behavior: it stores nothing.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "executor/private_view.h"
#include "sql/table_set.h"
#include "transaction/gate.h"

namespace rq::transaction {

enum class Mode : std::uint8_t {
  Deferred,
  Immediate,
  ReadCommitted,  // from its first write or FOR UPDATE on; the session runs the queries before that
  ReadOnly,
  Concurrent,
  FellBack,  // it was concurrent, and has taken the write lock
};

// After each state: the events that can follow it. abort() can follow any but the last four.
enum class State : std::uint8_t {
  Idle,            // between requests: request()
  Dispatching,     // look at the next statement: statement(), make_concurrent(), reject(), request_ended()
  Locking,         // wait for the write lock: locked(), refused()
  LockingRows,     // wait without a snapshot: rows_locked(), locked_exclusively(), repeat(), reject()
  Confirming,      // that this node is the leader: confirmed()
  AwaitingWrites,  // the abandoned ones that the request would see: writes_awaited()
  Pinning,         // take a snapshot: pinned()
  Reading,         // run a plain query on the snapshot itself: read(), needs_view(), reject()
  OpeningView,     // on the snapshot: view_opened()
  Refreshing,      // move a view that has not been used to the present, if that is possible: view_opened()
  Compiling,       // find the statement's tables: compiled(), drop_transcript(), reject(), repeat()
  LockingTables,   // those of tables(): tables_locked()
  Moving,          // repeat the earlier statements in a new view: moved()
  Executing,       // in the view: executed(), refused(), repeat()
  Rejecting,       // fail the statement with rejection(): rejected()
  ConfirmingEnd,   // that this node is still the leader, and so the row locks were valid: confirmed()
  Committing,      // propose the view's unit
  Validating,      // submit the view's transcript to the committer
  Ended,           // by a rollback, or by a COMMIT without changes
  Aborted,         // report error()
};

class Machine {
 public:
  enum class Statement : std::uint8_t { Setting, Rollback, Control, Other };  // Rollback: of the whole transaction
  struct Needs {                                                              // of the client, for one statement
    bool lock = false;                                                        // FOR UPDATE
    bool accepts_old_view = false;  // with row locks, whose conflicts show whether that mattered
    bool rowid = false;             // a final one in the response
  };
  struct Rejection {
    int code = 0;  // SQLite's
    std::string text;
  };

  explicit Machine(Mode mode) : mode_(mode) {}

  State request(std::size_t statements_so_far);
  State request_ended();
  State statement(Statement kind);  // Ended: it is a rollback that has nothing to execute
  State make_concurrent();
  State locked();
  State refused(const Error& why);  // it did not get the lock, or this node accepts no writes
  State confirmed();
  State writes_awaited();
  State pinned();
  State read();
  State needs_view();
  State view_opened();
  // The statement has no room beside the transcript. A writer first locks all tables, and then gets here again.
  State drop_transcript();
  State compiled(const sql::TableUse& use, Needs needs);
  State tables_locked(Gate::View view);
  State moved(const std::optional<Error>& conflict);
  State executed(executor::PrivateView::Went went, bool has_changes);
  State reject(int code, std::string text);
  State rejected();
  State abort(Error why);
  // The gate has taken the lock while may_yield(). The next statement waits for it again. The state stays the same.
  void yielded(std::chrono::nanoseconds idle_limit);

  // Row locks (row_transaction.h). The transaction then shares the write lock.
  void use_row_locks();     // before the first request
  State repeat();           // the statement has to run again, in a new view
  void release_snapshot();  // while it is idle
  State rows_locked();
  State locked_exclusively();  // it continues like one that has the write lock and all tables
  [[nodiscard]] bool locks_rows() const { return rows_ == Rows::Shared; }
  [[nodiscard]] bool has_snapshot() const { return snapshot_ != Snapshot::None; }

  [[nodiscard]] State state() const { return state_; }
  [[nodiscard]] Mode mode() const { return mode_; }
  [[nodiscard]] bool has_lock() const { return lock_ >= Lock::AtBegin; }
  [[nodiscard]] bool has_yielded() const { return lock_ == Lock::Yielded; }
  [[nodiscard]] bool may_yield() const {
    return has_lock() && writes_ == 0 && !is_writing() && has_transcript_ && !locks_rows();
  }
  [[nodiscard]] bool has_transcript() const { return has_transcript_; }
  [[nodiscard]] std::size_t writes() const { return writes_; }       // statements
  [[nodiscard]] const sql::TableUse& used() const { return used_; }  // by the statements that have run
  [[nodiscard]] sql::TableUse tables() const;                        // those that the present one has to lock
  [[nodiscard]] bool is_in_statement() const { return statement_.has_value(); }
  [[nodiscard]] bool is_compiled() const { return use_.has_value(); }
  [[nodiscard]] bool is_setting() const { return statement_ == Statement::Setting; }
  [[nodiscard]] bool is_initial_setting() const { return is_setting() && has_only_settings_; }
  [[nodiscard]] bool is_control() const {
    return statement_ == Statement::Control || statement_ == Statement::Rollback;
  }
  [[nodiscard]] bool is_writing() const { return use_ && !use_->written.empty(); }
  [[nodiscard]] bool is_changing_schema() const { return use_ && use_->written.is_all(); }
  [[nodiscard]] const Rejection& rejection() const { return rejection_; }
  [[nodiscard]] const Error& error() const { return error_; }

 private:
  enum class Lock : std::uint8_t {
    None,
    Yielded,
    // It has the write lock, but no table yet.
    AtBegin,
    ForStatement,  // it can give the lock back if that statement conflicts
    Retaken,       // after it had yielded
    // Nobody else has changed the tables of used_ since the view's snapshot, or can change them.
    WithTables,
  };
  enum class Snapshot : std::uint8_t {
    None,
    Reader,
    UnusedView,  // of an earlier request, and no statement has used a table in it
    View,
  };
  enum class Rows : std::uint8_t { Unused, Shared, Exclusive };

  [[nodiscard]] bool has_locked_everything() const;
  State prepare();
  State end_statement(State next);
  State enter(State next);

  State state_ = State::Idle;
  Mode mode_;
  Lock lock_ = Lock::None;
  Snapshot snapshot_ = Snapshot::None;
  Rows rows_ = Rows::Unused;
  std::optional<Statement> statement_;      // in progress
  std::optional<sql::TableUse> use_;        // of that statement, once it is compiled
  std::optional<sql::TableUse> moved_for_;  // the tables for which it has moved the view
  sql::TableUse used_;
  std::size_t writes_ = 0;
  bool has_only_settings_ = true;
  bool has_transcript_ = true;
  bool gave_way_ = false;                   // before the present move
  std::chrono::nanoseconds idle_limit_{0};  // after which it has yielded, for the error message
  Rejection rejection_;
  Error error_;
};

}  // namespace rq::transaction
