// Invariants
//   1. A run counts only if the transaction has all its locks, and no conflicting holder has committed since its
//      snapshot was current. Otherwise its view is given up.
//   2. Each change in log_ is covered by the first held_ locks, so it applies to every later snapshot of this term.
//   3. While the transaction has a view, it has a lock on the database.
#include "transaction/row_transaction.h"

#include <sqlite3.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "base/assert.h"
#include "executor/unit_steps.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"
#include "transaction/conflict.h"

namespace rq::transaction {

using executor::KeyCheck;
using executor::Recording;
using Locking = pb::Statement::Locking;

RowTransaction::RowTransaction(RowLocks& shared, Machine& machine, const Limits& limits)
    : shared_(shared), machine_(machine), limits_(limits), owner_(shared.table().open()) {
  limits_.preferred = std::min(limits.preferred, limits.most);
  machine_.use_row_locks();
}

RowTransaction::~RowTransaction() {
  if (!is_shared_) shared_.table().close(owner_, /*committed=*/false);
}

void RowTransaction::share(Gate::Turn& turn) {
  RQ_ASSERT(!is_shared_);
  is_shared_ = true;
  turn.share(Gate::Sharer::Transaction, std::bind_front(&LockTable::close, &shared_.table(), owner_));
}

RowTransaction::Kind RowTransaction::kind_of(const pb::Statement& statement) {
  sql::StatementScanner scanner(statement.sql());
  sql::StatementFacts facts, second;
  scanner.next(facts);
  if (scanner.next(second)) return Kind::Unsupported;
  if (statement.describe() || facts.explain) return Kind::Other;
  if (statement.locking().is_complex() || sql::same_name(facts.pragma_name, "defer_foreign_keys"))
    return Kind::Unsupported;
  if (facts.verb == sql::Verb::Commit) return Kind::Commit;
  if (facts.verb == sql::Verb::Rollback) return Kind::RollbackTo;
  if (statement.has_locking() && facts.verb == sql::Verb::Update) return Kind::ClaimingUpdate;
  if (statement.has_locking() && facts.verb == sql::Verb::Delete) return Kind::ClaimingDelete;
  if (facts.verb == sql::Verb::Select || facts.verb == sql::Verb::Update) return Kind::Other;
  if (facts.verb == sql::Verb::Savepoint || facts.verb == sql::Verb::Release) return Kind::Savepoint;
  bool is_plain = facts.verb == sql::Verb::Insert;
  for (sql::TokenCursor tokens(facts.text); !tokens.at_end(); tokens.advance()) {
    if (tokens.take("do") && tokens.take("update")) return Kind::Upsert;
    for (const std::string_view word : {"select", "in", "replace"})  // IN can name a table
      is_plain = is_plain && !sql::same_name(tokens.token(), word);
  }
  return is_plain ? Kind::PlainInsert : Kind::Other;
}

void RowTransaction::begin_statement(const pb::Request& statement, Choices replayed) {
  statement_ = statement;
  kind_ = kind_of(text());
  need_ = Need::Rows;
  wanted_ = {kSharedDatabase};
  choices_ = std::move(replayed);
}

bool RowTransaction::skips_locked() const { return text().locking().wait() == Locking::SKIP_LOCKED; }

int RowTransaction::claim() const {
  return kind_ == Kind::ClaimingUpdate ? SQLITE_UPDATE : kind_ == Kind::ClaimingDelete ? SQLITE_DELETE : 0;
}

// ---- waiting

// Without row locks it gives up its share of the database too, and so cannot be part of a deadlock.
void RowTransaction::wait(Gate::Turn& turn, std::function<void()> wake) {
  RQ_ASSERT(machine_.state() == State::LockingRows);
  turn.set_exclusive(need_ != Need::Rows);
  if (!has_row_locks()) held_ = 0;
  auto woken = [this, &turn, wake = std::move(wake)](const LockTable::Wakeup& wakeup) {
    if (wakeup.reason != LockTable::Wakeup::Reason::Granted) turn.set_exclusive(false);
    this->woken(wakeup);
    wake();
  };
  shared_.table().wait(owner_, wanted_,
                       {.keeps = held_,
                        .is_optional = need_ == Need::ExclusiveIfPossible,
                        .sql = text().sql().substr(0, kDeadlockSqlBytes),
                        .wake = std::move(woken)});
}

void RowTransaction::woken(const LockTable::Wakeup& wakeup) {
  using Reason = LockTable::Wakeup::Reason;
  if (wakeup.reason == Reason::Granted) {
    need_ == Need::Rows ? machine_.rows_locked() : machine_.locked_exclusively();
  } else if (wakeup.reason == Reason::Canceled) {
    reject(SQLITE_BUSY,
           "database is locked: timed out waiting for a row that another transaction holds (busy_timeout)");
  } else if (need_ == Need::ExclusiveIfPossible) {
    limits_ = {.preferred = limits_.most, .restored = SIZE_MAX, .most = limits_.most};
    wanted_ = {kSharedDatabase};
    repeat(Need::Rows);
  } else {
    machine_.abort(deadlock(text().sql(), wakeup.other_sql));
  }
}

bool RowTransaction::repeat(Need need) {
  need_ = need;
  if (need != Need::Rows) wanted_ = {kExclusiveDatabase};
  machine_.repeat();
  return false;
}

bool RowTransaction::reject(int code, std::string why) {
  shared_.table().end_statement(owner_, held_, {});
  machine_.repeat();
  machine_.reject(code, std::move(why));
  return false;
}

// ---- one run

Result<> RowTransaction::restore(View& view, const Gate::Mark& mark, Term term, const View::Limits& limits) {
  using Purpose = executor::RowLog::Purpose;
  if (has_row_locks() && term != term_) return fail(leader_changed());
  term_ = term;
  in_earlier_views_ = total_;
  if (!machine_.locks_rows()) return std::exchange(log_, {}).restore(view, Purpose::Exclusive, limits);
  if (!has_row_locks()) {
    RQ_TRY(schema_, shared_.schema_of(view, mark));
  }
  restored_bytes_ += log_.bytes();
  return log_.restore(view, Purpose::RowLocks, limits);
}

void RowTransaction::compiled(sql::TableUse use) {
  const bool writes = !use.written.empty();
  const bool is_supported = machine_.is_setting()
                                ? machine_.is_initial_setting()
                                : schema_ && !use.written.is_all() && !(writes && text().has_locking() && claim() == 0);
  if (!is_supported || kind_ == Kind::Unsupported) return void(repeat(Need::Exclusive));
  if (restored_bytes_ > limits_.restored && !machine_.is_control()) return void(repeat(Need::ExclusiveIfPossible));
  if (kind_ == Kind::Commit && !log_.deferred_checks().empty()) use.used = machine_.used().used;
  // Otherwise, each row of a batch would apply all earlier ones again whenever somebody else commits.
  const bool is_blind = kind_ == Kind::PlainInsert || (kind_ == Kind::Savepoint && inserted_into_);
  has_old_view_ = is_blind && inserted_into_ && inserted_into_->covers(use) && shared_.table().resume_run(owner_);
  if (is_blind && inserted_into_) use.add(*inserted_into_);
  inserted_into_ = is_blind ? std::optional(use) : std::nullopt;
  if (machine_.compiled(use, {.accepts_old_view = has_old_view_}) == State::LockingTables)
    shared_.table().begin_run(owner_);
}

void RowTransaction::begin_run(View& view) {
  steps_before_ = view.steps().size();
  recording_ = {};
  if (!machine_.is_writing() && !text().has_locking()) return;
  // Otherwise workers could starve a statement that wants many jobs. A replay has had its rows before any waiter.
  const auto order = choices_ ? LockTable::Order::BeforeWaiters : LockTable::Order::AfterWaiters;
  executor::RowRecorder::Options options{
      .locking = text().has_locking() ? &text().locking() : nullptr,
      .claim = claim(),
      .is_upsert = kind_ == Kind::Upsert,
      .earlier = choices_,
      .is_available = [this, order](const RowLock& lock) { return shared_.table().is_available(owner_, lock, order); },
      .bytes_max = limits_.preferred - std::min(limits_.preferred, log_.bytes())};
  recorder_.emplace(view.writer(), *schema_, shared_.rowids(), std::move(options), recording_);
}

bool RowTransaction::end_run(Gate::Turn& turn, View& view, std::optional<View::Went> went) {
  RQ_ASSERT(!recorder_);
  if (!skips_locked() && recording_.choices.size() > (choices_ ? choices_->size() : 0)) choices_ = recording_.choices;
  if (recording_.status != Recording::Status::Complete) {
    const bool could_continue = recording_.status == Recording::Status::TooLarge && limits_.preferred < limits_.most;
    return repeat(could_continue ? Need::ExclusiveIfPossible : Need::Exclusive);
  }
  if (!went || (has_old_view_ && went != View::Went::Well)) return repeat(Need::Rows);
  if (machine_.is_setting()) return log_.add_setting(statement_), true;
  wanted_ = {kSharedDatabase};
  wanted_.insert(wanted_.end(), recording_.locks.begin(), recording_.locks.end());
  const Result<bool> has_parents = add_locks_of_foreign_keys(view, *went);
  if (!has_parents) return machine_.abort(has_parents.error()), false;
  // SQLite only counts violations, so the deletion of an older orphan could hide this one.
  const bool commits = went == View::Went::Commit;
  if (commits && !*has_parents && view.writer().foreign_keys())
    return reject(SQLITE_CONSTRAINT_FOREIGNKEY, "FOREIGN KEY constraint failed");

  using Attempt = LockTable::Attempt;
  const bool waits = text().locking().wait() == Locking::WAIT;
  const auto order = waits ? LockTable::Order::AfterWaiters : LockTable::Order::BeforeWaiters;
  const Attempt attempt = commits ? shared_.try_lock_to_commit(owner_, wanted_, {.written = machine_.used().written})
                          : wanted_.size() > 1 ? shared_.table().try_lock(owner_, wanted_, order)
                                               : Attempt::Granted;
  if (attempt == Attempt::Granted) return accept(turn, view, *went), true;
  if (attempt == Attempt::Blocked && text().locking().wait() == Locking::NOWAIT)
    return reject(SQLITE_BUSY, "database is locked: another transaction holds a row of this query (NOWAIT)");
  if (skips_locked()) wait_only_for_other_locks();
  if (text().locking().wait() == Locking::NOWAIT) wanted_ = {kSharedDatabase};
  return repeat(Need::Rows);
}

// If another transaction has one of its rows by now, the next run chooses others. Otherwise, a claim needs a further
// lock, such as that of a unique key, and waits for it.
void RowTransaction::wait_only_for_other_locks() {
  std::unordered_set<std::uint64_t> chosen;
  for (const executor::RowChoice& row : recording_.choices) chosen.insert(static_cast<std::uint64_t>(row.value));
  const auto is_taken = [this](std::uint64_t key) {
    return !shared_.table().is_available(owner_, {key, RowLock::kUpdate}, LockTable::Order::BeforeWaiters);
  };
  if (std::ranges::any_of(chosen, is_taken)) wanted_ = {kSharedDatabase};
  std::erase_if(wanted_, [&chosen](const RowLock& lock) { return chosen.contains(lock.key); });
}

// A child that has caused a failure is locked, because another transaction may be deleting it.
Result<bool> RowTransaction::add_locks_of_foreign_keys(View& view, View::Went went) {
  const bool at_commit = kind_ == Kind::Commit;
  bool has_parents = true;
  if (went == View::Went::Lost) return has_parents;
  for (const KeyCheck& check : at_commit ? log_.deferred_checks() : std::span<const KeyCheck>(recording_.checks)) {
    if (check.key->is_deferred != at_commit || (check.finds == KeyCheck::Finds::Child && went != View::Went::Failed))
      continue;
    RQ_TRY(const bool found, check.lock_other_row(view.writer(), wanted_));
    has_parents = has_parents && found;
  }
  return has_parents;
}

void RowTransaction::accept(Gate::Turn& turn, View& view, View::Went went) {
  // A single write takes row locks, such as that of its parent, only if its own table is held.
  for (const auto* const parent : recording_.locked_parents) turn.hold_unread(parent->child_tables);
  const bool lasts = went != View::Went::Failed || view.steps().size() > steps_before_;  // as with OR FAIL
  total_ = {total_.texts + 1, total_.bytes + statement_.ByteSizeLong()};
  const std::size_t savepoints = view.steps().names.size();
  if (kind_ == Kind::RollbackTo && went == View::Went::Well) {
    held_ = std::min(held_, savepoints_.at(savepoints - 1));
    log_.roll_back_to(savepoints - 1);
  }
  held_ = shared_.table().end_statement(owner_, held_, std::span(wanted_).first(lasts ? wanted_.size() : 1),
                                        inserted_into_ ? LockTable::Next::MayResume : LockTable::Next::Begins);
  savepoints_.resize(savepoints, held_);
  choices_ = skips_locked() || !recording_.choices.empty() ? Choices(recording_.choices) : std::nullopt;
  log_.add(view, text(), lasts ? std::exchange(recording_, {}) : Recording());
  if (went == View::Went::Commit) log_.replace_steps(view);
}

}  // namespace rq::transaction
