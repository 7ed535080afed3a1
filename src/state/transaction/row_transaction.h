// RowTransaction: the part of an interactive transaction that uses row locks (docs/design/0037-row-locks.md). It
// decides whether the run of a statement counts, or what the statement must lock before it runs again.
//
// The owner of the Machine calls it in the states that are named below, and it sends the machine its events. Whenever
// the machine has no snapshot, the owner must give up its view.
//
// Threads: one at a time, except for owner(). Crash behavior: it stores nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "executor/row_log.h"
#include "transaction/machine.h"
#include "transaction/row_locks.h"

namespace rq::transaction {

class RowTransaction {
 public:
  using View = executor::PrivateView;
  using Choices = std::optional<std::vector<executor::RowChoice>>;
  struct Limits {                      // of executor::RowLog::bytes()
    std::size_t preferred = 8U << 20;  // beyond this, it takes the exclusive lock, unless that would be a deadlock
    std::size_t restored = 64U << 20;  // summed over all its views; the same, or with table locks it takes those
    std::size_t most = 256U << 20;     // beyond this, it does in any case
  };

  RowTransaction(RowLocks& shared, Machine& machine, const Limits& limits);
  ~RowTransaction();
  RowTransaction(const RowTransaction&) = delete;
  RowTransaction& operator=(const RowTransaction&) = delete;

  // Locking, before Gate::Turn::take(). From now on the gate releases the locks.
  void share(Gate::Turn& turn);
  // Dispatching. `replayed`: its choices in the transaction that this one replays.
  void begin_statement(const pb::Request& statement, Choices replayed);
  // LockingRows. `wake` is called once, after the event, on any thread.
  void wait(Gate::Turn& turn, std::function<void()> wake);
  // OpeningView and Moving, with a view that has just begun. `mark` and `term` were taken before its snapshot.
  Result<> restore(View& view, const Gate::Mark& mark, Term term, const View::Limits& limits);

  // The next five only while Machine::locks_rows().
  void compiled(sql::TableUse use);             // Compiling, instead of Machine::compiled()
  bool reject(int code, std::string why);       // instead of Machine::reject() within a statement; returns false
  void begin_run(View& view);                   // Executing
  void stop_recording() { recorder_.reset(); }  // immediately after the view has run the statement
  // `went`: nullopt if the run was abandoned. True: the run counts, and the owner calls Machine::executed().
  bool end_run(Gate::Turn& turn, View& view, std::optional<View::Went> went);

  [[nodiscard]] const pb::Request& statement() const { return statement_; }
  [[nodiscard]] bool has_locking_clause() const { return text().has_locking(); }
  [[nodiscard]] const Choices& choices() const { return choices_; }  // of the statement that has just counted
  [[nodiscard]] bool has_old_view() const { return has_old_view_; }  // the same
  [[nodiscard]] std::size_t bytes() const { return log_.bytes(); }
  struct Total {
    std::size_t texts = 0, bytes = 0;
  };
  [[nodiscard]] const Total& in_earlier_views() const { return in_earlier_views_; }  // the statements that have counted
  [[nodiscard]] std::optional<ExclusiveUses::Reason> wants_exclusive_lock() const;   // in LockingRows
  [[nodiscard]] LockTable::Owner owner() const { return owner_; }

 private:
  enum class Need : std::uint8_t { Rows, ExclusiveIfPossible, Exclusive };
  // What a statement locks beside its rows: nothing, its tables against changes, or those instead of a locking clause.
  enum class Tables : std::uint8_t { None, Read, Write };
  enum class Kind : std::uint8_t {
    Other,
    PlainInsert,  // without a query, so it depends only on the rows and keys that it locks
    Savepoint,    // or its release
    Upsert,
    ClaimingUpdate,
    ClaimingDelete,
    RollbackTo,
    Commit,
    Unsupported,
  };

  static Kind kind_of(const pb::Statement& statement);
  [[nodiscard]] const pb::Statement& text() const { return statement_.statements(0); }
  [[nodiscard]] bool has_row_locks() const { return held_ > 1; }
  [[nodiscard]] bool has_caught_up_too_often() const { return restored_bytes_ > limits_.restored; }
  [[nodiscard]] bool skips_locked() const;
  [[nodiscard]] int claim() const;  // as in executor::RowRecorder::Options
  [[nodiscard]] bool is_supported(const sql::TableUse& use) const;
  std::vector<RowLock> table_locks() const;
  LockTable::Attempt try_lock(Gate::Turn& turn, View::Went went);
  void wait_only_for_other_locks();
  void woken(const LockTable::Wakeup& wakeup);
  bool repeat(Need need);
  Result<bool> add_locks_of_foreign_keys(View& view, View::Went went);
  void accept(Gate::Turn& turn, View& view, View::Went went);

  RowLocks& shared_;
  Machine& machine_;
  Limits limits_;
  const LockTable::Owner owner_;
  bool is_shared_ = false, has_table_locks_ = false, is_serial_schema_ = false;
  std::shared_ptr<const executor::RowSchema> schema_;  // the last one that allowed row locks
  Term term_;
  executor::RowLog log_;
  Total total_, in_earlier_views_;
  std::size_t restored_bytes_ = 0;
  std::size_t held_ = 0;                 // LockTable::end_statement(); the first lock is kSharedDatabase
  std::vector<std::size_t> savepoints_;  // held_ at each
  // The tables of the last plain inserts. The LockTable knows every change of them that their view lacks.
  std::optional<sql::TableUse> inserted_into_;

  // Of the statement in progress.
  pb::Request statement_;
  Kind kind_ = Kind::Other;
  Need need_ = Need::Rows;
  Tables tables_ = Tables::None;
  bool has_old_view_ = false;
  std::vector<RowLock> wanted_;
  Choices choices_;
  std::size_t steps_before_ = 0;
  executor::Recording recording_;
  std::optional<executor::RowRecorder> recorder_;
};

}  // namespace rq::transaction
