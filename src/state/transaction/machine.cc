// Invariants, checked by enter()
//   1. A statement writes only if the transaction has locked all its tables, or is concurrent.
//   2. A transaction that has written keeps the write lock until its end, unless it is concurrent.
//   3. A read-only transaction neither writes nor locks, and a concurrent one does not have the lock.
//   4. After it has yielded the lock, only ROLLBACK runs until its earlier statements have been repeated with the lock.
//   5. A writer without a transcript is not concurrent, because nothing could validate it.
//   6. With row locks, each statement has its tables locked anew, so that its view has the latest commits to them,
//      unless it accepts an old view of tables that are locked already.
#include "transaction/machine.h"

#include <sqlite3.h>

#include <utility>

#include "base/assert.h"
#include "base/go_text.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

using Went = executor::PrivateView::Went;

// As in SQLite, the first statement that uses a table decides which state the transaction sees, not a PRAGMA or a
// SAVEPOINT of an earlier request. Each of those has to be repeated.
constexpr std::size_t kRefreshedStatementsMax = 32;

constexpr const char* kChanged =
    "database is locked: another write changed data that this transaction has read; roll back and retry the "
    "transaction";
constexpr const char* kPragmaTooLate = "PRAGMA concurrent must come before the first read or write of the transaction";

Error changed_after_yield(std::chrono::nanoseconds idle_limit) {
  return {Errc::TransactionTimeout,
          "the transaction was rolled back: it held the write lock for too long while other writers were waiting "
          "(-tx-turn-timeout is " +
              go_duration_text(idle_limit) + "), and one of them then changed data that it had read"};
}

}  // namespace

State Machine::request(std::size_t statements_so_far) {
  RQ_ASSERT(state_ == State::Idle);
  if (snapshot_ >= Snapshot::UnusedView && !locks_rows()) {
    const bool is_unused = used_.used.empty() && statements_so_far <= kRefreshedStatementsMax;
    snapshot_ = is_unused ? Snapshot::UnusedView : Snapshot::View;
  }
  const bool locks_first = mode_ == Mode::Immediate || mode_ == Mode::ReadCommitted;
  return enter(locks_first && lock_ == Lock::None ? State::Locking : State::Dispatching);
}

State Machine::request_ended() {
  RQ_ASSERT(state_ == State::Dispatching);
  return enter(State::Idle);
}

State Machine::statement(Statement kind) {
  RQ_ASSERT(state_ == State::Dispatching);
  // A new view could have to wait for the very holder that the client is giving up on.
  if (kind == Statement::Rollback && rows_ != Rows::Unused && !has_snapshot()) return enter(State::Ended);
  statement_ = kind;
  return lock_ == Lock::Yielded && kind != Statement::Rollback ? enter(State::Locking) : prepare();
}

// With the write lock, the gate makes each statement wait for all writes to its tables.
State Machine::prepare() {
  if (snapshot_ == Snapshot::None) return enter(locks_rows() ? State::LockingRows : State::Confirming);
  if (snapshot_ == Snapshot::UnusedView && statement_ == Statement::Other)
    return enter(has_lock() ? State::Refreshing : State::AwaitingWrites);
  return enter(snapshot_ == Snapshot::Reader ? State::Reading : State::Compiling);
}

State Machine::make_concurrent() {
  RQ_ASSERT(state_ == State::Dispatching);
  if (mode_ == Mode::ReadCommitted || mode_ == Mode::ReadOnly || mode_ == Mode::Concurrent) return state_;
  if (!used_.used.empty()) return reject(SQLITE_ERROR, kPragmaTooLate);
  mode_ = Mode::Concurrent;
  lock_ = Lock::None;
  return enter(State::Dispatching);
}

State Machine::locked() {
  RQ_ASSERT(state_ == State::Locking);
  if (mode_ == Mode::Concurrent) mode_ = Mode::FellBack;
  if (snapshot_ == Snapshot::None) {
    lock_ = Lock::AtBegin;
    return statement_ ? prepare() : enter(State::Dispatching);
  }
  lock_ = lock_ == Lock::Yielded ? Lock::Retaken : Lock::ForStatement;
  return enter(State::LockingTables);
}

State Machine::refused(const Error& why) {
  RQ_ASSERT(state_ == State::Locking || state_ == State::Executing);
  if (!statement_) return abort(why);
  // Clients retry SQLITE_BUSY, which would never help on a read-only node.
  if (why.code == Errc::Sql) return reject(SQLITE_READONLY, why.text());
  return reject(SQLITE_BUSY, "database is locked: " + why.text());
}

void Machine::yielded(std::chrono::nanoseconds idle_limit) {
  RQ_ASSERT(may_yield());
  idle_limit_ = idle_limit;
  lock_ = Lock::Yielded;
}

void Machine::use_row_locks() {
  RQ_ASSERT(mode_ == Mode::ReadCommitted && lock_ == Lock::None);
  rows_ = Rows::Shared;
}

State Machine::repeat() {
  RQ_ASSERT(locks_rows() && statement_);
  snapshot_ = Snapshot::None;
  use_ = moved_for_ = std::nullopt;
  return enter(State::LockingRows);
}

void Machine::release_snapshot() {
  RQ_ASSERT(locks_rows());
  RQ_ASSERT(state_ == State::Idle);
  snapshot_ = Snapshot::None;
}

State Machine::rows_locked() {
  RQ_ASSERT(state_ == State::LockingRows);
  return enter(State::Confirming);
}

State Machine::locked_exclusively() {
  RQ_ASSERT(state_ == State::LockingRows);
  rows_ = Rows::Exclusive;
  used_.lock_everything();
  has_transcript_ = false;
  return enter(State::LockingTables);
}

State Machine::confirmed() {
  if (state_ == State::ConfirmingEnd) return enter(State::Ended);
  RQ_ASSERT(state_ == State::Confirming);
  return enter(has_lock() ? State::Pinning : State::AwaitingWrites);
}

State Machine::writes_awaited() {
  RQ_ASSERT(state_ == State::AwaitingWrites);
  return enter(snapshot_ == Snapshot::None ? State::Pinning : State::Refreshing);
}

State Machine::pinned() {
  RQ_ASSERT(state_ == State::Pinning);
  snapshot_ = Snapshot::Reader;
  return enter(mode_ == Mode::ReadOnly ? State::Reading : State::OpeningView);
}

State Machine::read() {
  RQ_ASSERT(state_ == State::Reading);
  used_.used.add_all();  // its tables are not known, and it never locks them
  return end_statement(State::Dispatching);
}

State Machine::needs_view() {
  RQ_ASSERT(state_ == State::Reading);
  return enter(State::OpeningView);
}

State Machine::view_opened() {
  RQ_ASSERT(state_ == State::OpeningView || state_ == State::Refreshing);
  snapshot_ = Snapshot::View;
  return enter(State::Compiling);
}

bool Machine::has_locked_everything() const {
  return lock_ == Lock::WithTables && used_.scope == sql::TableLocks::everything();
}

State Machine::drop_transcript() {
  RQ_ASSERT(state_ == State::Compiling);
  if ((has_lock() || writes_ != 0) && !has_locked_everything()) {
    used_.lock_everything();
    return enter(has_lock() ? State::LockingTables : State::Locking);
  }
  has_transcript_ = false;
  return enter(State::Compiling);
}

State Machine::compiled(const sql::TableUse& use, Needs needs) {
  RQ_ASSERT(state_ == State::Compiling);
  const bool uses_tables = !is_setting() && statement_ != Statement::Rollback;
  use_ = uses_tables ? use : sql::TableUse();
  const bool writes = is_writing();
  if (writes && mode_ == Mode::ReadOnly) return reject(SQLITE_READONLY, "attempt to write a readonly database");
  if (!uses_tables || mode_ == Mode::ReadOnly) return enter(State::Executing);
  if (locks_rows()) {
    if (needs.accepts_old_view) RQ_ASSERT(used_.covers(use));
    return enter(needs.accepts_old_view || (moved_for_ && moved_for_->covers(use)) ? State::Executing
                                                                                   : State::LockingTables);
  }
  if (has_lock())
    return enter(lock_ == Lock::WithTables && used_.covers(use) ? State::Executing : State::LockingTables);
  // More than rows cannot be repeated within a batch, and a returned key would nearly always differ in the repeat.
  const bool returns_key = use.returns_new_key || (use.generates_rowid && needs.rowid);
  const bool is_validated = mode_ == Mode::Concurrent && !use.written.is_all() && !returns_key && has_transcript_;
  return enter(needs.lock || (writes && !is_validated) ? State::Locking : State::Executing);
}

sql::TableUse Machine::tables() const {
  sql::TableUse all = locks_rows() ? sql::TableUse() : used_;
  if (use_) all.add(*use_);
  return all;
}

State Machine::tables_locked(Gate::View view) {
  RQ_ASSERT(state_ == State::LockingTables);
  // The gate also counts writes without tables, but nothing has changed since all were locked.
  const bool is_final = !has_transcript_ && has_locked_everything();
  gave_way_ = view == Gate::View::MoveAfterGivingWay;
  RQ_ASSERT(!(gave_way_ && is_final));
  if (view != Gate::View::Good && !is_final && has_snapshot()) return enter(State::Moving);
  lock_ = Lock::WithTables;
  return enter(use_ ? State::Executing : has_snapshot() ? State::Compiling : State::Confirming);
}

State Machine::moved(const std::optional<Error>& conflict) {
  RQ_ASSERT(state_ == State::Moving);
  if (!conflict) {
    lock_ = Lock::WithTables;
    snapshot_ = Snapshot::View;
    moved_for_ = std::exchange(use_, std::nullopt);  // the schema may be another
    return enter(State::Compiling);
  }
  if (gave_way_) return abort(changed_after_giving_way());
  if (lock_ == Lock::Retaken) return abort(changed_after_yield(idle_limit_));
  if (mode_ == Mode::FellBack) return abort(*conflict);
  if (lock_ != Lock::ForStatement) return abort({Errc::TransactionLost, kChanged});
  lock_ = Lock::None;  // it has only read, and may continue to read in its view
  return reject(SQLITE_BUSY, kChanged);
}

State Machine::executed(Went went, bool has_changes) {
  RQ_ASSERT(state_ == State::Executing);
  RQ_ASSERT(use_.has_value());
  writes_ += is_writing() ? 1U : 0U;
  used_.add(*use_);
  if (went == Went::Well || went == Went::Failed) return end_statement(State::Dispatching);
  if (went == Went::Commit && !has_changes && rows_ != Rows::Unused) return end_statement(State::ConfirmingEnd);
  if (went != Went::Commit || !has_changes) return end_statement(State::Ended);
  if (mode_ == Mode::Concurrent) return end_statement(State::Validating);
  if (!has_lock()) return abort({Errc::Internal, "a transaction wrote without holding the write lock"});
  return end_statement(State::Committing);
}

State Machine::reject(int code, std::string text) {
  RQ_ASSERT(state_ != State::Idle);
  rejection_ = {code, std::move(text)};
  return end_statement(State::Rejecting);
}

State Machine::rejected() {
  RQ_ASSERT(state_ == State::Rejecting);
  return enter(State::Dispatching);
}

State Machine::abort(Error why) {
  error_ = std::move(why);
  lock_ = Lock::None;
  return end_statement(State::Aborted);
}

State Machine::end_statement(State next) {
  if (statement_ && !is_setting()) has_only_settings_ = false;
  statement_.reset();
  use_ = moved_for_ = std::nullopt;
  return enter(next);
}

State Machine::enter(State next) {
  RQ_ASSERT(state_ < State::Committing);
  state_ = next;
  if (next == State::Aborted) return next;
  if (mode_ != Mode::Concurrent) {
    if (next == State::Executing && is_writing()) RQ_ASSERT(lock_ == Lock::WithTables);
    if (writes_ != 0) RQ_ASSERT(has_lock());
  }
  if (mode_ == Mode::ReadOnly) RQ_ASSERT(writes_ == 0);
  if (mode_ == Mode::ReadOnly || mode_ == Mode::Concurrent) RQ_ASSERT(lock_ == Lock::None);
  if (next == State::Executing && (lock_ == Lock::Yielded || lock_ == Lock::Retaken))
    RQ_ASSERT(statement_ == Statement::Rollback);
  if (next == State::Moving) RQ_ASSERT(rows_ != Rows::Exclusive);
  if (!has_transcript_ && writes_ != 0) RQ_ASSERT(lock_ == Lock::WithTables);
  return next;
}

}  // namespace rq::transaction
