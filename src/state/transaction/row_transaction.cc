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
#include "executor/settings.h"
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
  if (sql::same_name(facts.pragma_name, "defer_foreign_keys")) return Kind::Unsupported;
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
  tables_ = has_table_locks_ && has_caught_up_too_often() && !machine_.is_control() ? Tables::Read : Tables::None;
  recording_ = {};
  wanted_ = {kSharedDatabase};
  choices_ = std::move(replayed);
}

bool RowTransaction::skips_locked() const {
  return text().locking().wait() == Locking::SKIP_LOCKED && tables_ != Tables::Write;
}

int RowTransaction::claim() const {
  if (has_table_locks_) return 0;
  return kind_ == Kind::ClaimingUpdate ? SQLITE_UPDATE : kind_ == Kind::ClaimingDelete ? SQLITE_DELETE : 0;
}

std::optional<ExclusiveUses::Reason> RowTransaction::wants_exclusive_lock() const {
  if (need_ == Need::Rows) return std::nullopt;
  const bool is_large = need_ == Need::ExclusiveIfPossible || recording_.status == Recording::Status::TooLarge;
  return is_large ? ExclusiveUses::Reason::Size : ExclusiveUses::reason_of(statement_);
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
                        .is_optional = need_ == Need::ExclusiveIfPossible || tables_ == Tables::Read,
                        .is_wide = has_table_locks_ && (need_ != Need::Rows || tables_ != Tables::None),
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
  } else if (need_ == Need::ExclusiveIfPossible || tables_ == Tables::Read) {
    if (tables_ == Tables::Read) tables_ = Tables::None, restored_bytes_ = 0;
    if (need_ == Need::ExclusiveIfPossible) limits_.preferred = limits_.most;
    if (!has_table_locks_) limits_.restored = SIZE_MAX;
    wanted_ = {kSharedDatabase};
    repeat(Need::Rows);
  } else {
    machine_.abort(deadlock(text().sql(), wakeup.other_sql));
  }
}

bool RowTransaction::repeat(Need need) {
  need_ = need;
  if (need != Need::Rows) wanted_ = {kExclusiveDatabase};
  if (need != Need::Rows && tables_ == Tables::Read) tables_ = Tables::None;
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
  has_table_locks_ = executor::has_table_locks(view.settings());
  RQ_TRY(auto schema, shared_.schema_of(view, mark));
  is_serial_schema_ = !schema;
  if (schema && schema != schema_) {
    log_.follow(*schema);
    schema_ = std::move(schema);
  }
  restored_bytes_ += log_.bytes();
  return log_.restore(view, Purpose::RowLocks, limits);
}

bool RowTransaction::is_supported(const sql::TableUse& use) const {
  if (kind_ == Kind::Unsupported) return false;
  if (machine_.is_setting()) return machine_.is_initial_setting();
  if (is_serial_schema_ || use.written.is_all()) return false;
  if (!text().has_locking()) return true;
  if (has_table_locks_) return tables_ != Tables::Write || !use.used.is_all();
  return !text().locking().is_complex() && (use.written.empty() || claim() != 0);
}

void RowTransaction::compiled(sql::TableUse use) {
  const int clauses = text().locking().clauses_size();
  if (has_table_locks_ && text().has_locking() && (clauses == 0 || clauses > RQ_CLAUSES_MAX)) tables_ = Tables::Write;
  if (!is_supported(use)) return void(repeat(Need::Exclusive));
  if (!has_table_locks_ && has_caught_up_too_often() && !machine_.is_control())
    return void(repeat(Need::ExclusiveIfPossible));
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
      .locking = text().has_locking() && tables_ != Tables::Write ? &text().locking() : nullptr,
      .claim = claim(),
      .locks_subqueries = has_table_locks_,
      .is_upsert = kind_ == Kind::Upsert,
      .earlier = choices_,
      .is_available = [this, order](const RowLock& lock) { return shared_.table().is_available(owner_, lock, order); },
      .bytes_max = limits_.preferred - std::min(limits_.preferred, log_.bytes())};
  recorder_.emplace(view.writer(), *schema_, shared_.rowids(), std::move(options), recording_);
}

bool RowTransaction::end_run(Gate::Turn& turn, View& view, std::optional<View::Went> went) {
  RQ_ASSERT(!recorder_);
  if (!skips_locked() && recording_.choices.size() > (choices_ ? choices_->size() : 0)) choices_ = recording_.choices;
  if (!went) return repeat(Need::Rows);  // the recorder's own queries may have been interrupted too
  if (recording_.status == Recording::Status::Unlockable && has_table_locks_) {
    tables_ = Tables::Write;
    return repeat(Need::Rows);
  }
  if (recording_.status != Recording::Status::Complete) {
    const bool could_continue = recording_.status == Recording::Status::TooLarge && limits_.preferred < limits_.most;
    return repeat(could_continue ? Need::ExclusiveIfPossible : Need::Exclusive);
  }
  if (recording_.has_searching_trigger) inserted_into_.reset();
  if (has_old_view_ && (went != View::Went::Well || !inserted_into_)) return repeat(Need::Rows);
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
  const Attempt attempt = try_lock(turn, *went);
  if (attempt == Attempt::Granted) return accept(turn, view, *went), true;
  if (attempt == Attempt::Blocked && text().locking().wait() == Locking::NOWAIT)
    return reject(SQLITE_BUSY, "database is locked: another transaction holds a row of this query (NOWAIT)");
  if (skips_locked()) wait_only_for_other_locks();
  if (text().locking().wait() == Locking::NOWAIT) wanted_ = {kSharedDatabase};
  return repeat(Need::Rows);
}

// A statement that locks no row needs no share of its tables.
std::vector<RowLock> RowTransaction::table_locks() const {
  std::vector<RowLock> locks;
  if (!has_table_locks_ || (recording_.locks.empty() && tables_ == Tables::None)) return locks;
  const sql::TableUse use = machine_.tables();
  add_table_locks(locks, use.used,
                  tables_ == Tables::Write  ? RowLock::kWriteTable
                  : tables_ == Tables::Read ? RowLock::kReadTable
                                            : RowLock::kReferToTable);
  add_table_locks(locks, text().has_locking() ? use.used : use.written, RowLock::kChangeTable);
  return locks;
}

LockTable::Attempt RowTransaction::try_lock(Gate::Turn& turn, View::Went went) {
  using enum LockTable::Attempt;
  using Order = LockTable::Order;
  if (went == View::Went::Commit) {
    const auto attempt = shared_.try_lock_to_commit(owner_, wanted_, {.written = machine_.used().written});
    if (attempt != Granted || turn.begin_commit()) return attempt;
    wanted_ = {kSharedDatabase};
    return Stale;
  }
  const std::vector<RowLock> tables = table_locks();
  wanted_.insert(wanted_.end(), tables.begin(), tables.end());
  if (wanted_.size() == 1) return Granted;
  // Workers must not starve a statement that waits for their table.
  if (const auto attempt = skips_locked() ? shared_.table().try_lock(owner_, tables, Order::AfterWaiters) : Granted;
      attempt != Granted)
    return attempt;
  const bool waits = !skips_locked() && text().locking().wait() != Locking::NOWAIT;
  return shared_.table().try_lock(owner_, wanted_, waits ? Order::AfterWaiters : Order::BeforeWaiters);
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
    if (check.key == nullptr || check.key->is_deferred != at_commit) continue;
    if (check.finds == KeyCheck::Finds::Child && went != View::Went::Failed) continue;
    RQ_TRY(const bool found, check.lock_other_rows(view.writer(), wanted_));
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
