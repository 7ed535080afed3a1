// RowLocks: what the transactions and single writes of one database share while it has PRAGMA row_locks
// (docs/design/0037-row-locks.md). It must outlive every Gate::Pass.
//
// The LockTable decides between these parties, also where it locks a table or the database. The Gate, whose sharers
// they are, decides between them and all other writers: serial transactions, and writes that take no row locks.
//
// Threads: any. Crash behavior: it stores nothing.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "executor/private_view.h"
#include "executor/row_schema.h"
#include "executor/rowid_counters.h"
#include "transaction/exclusive_uses.h"
#include "transaction/gate.h"
#include "transaction/lock_table.h"

namespace rq::transaction {

// Each statement has this lock on the database. A transaction that cannot use row locks takes the second instead.
inline constexpr RowLock kSharedDatabase{.key = 0, .modes = RowLock::kShare};
inline constexpr RowLock kExclusiveDatabase{.key = 0, .modes = RowLock::kUpdate};

void add_table_locks(std::vector<RowLock>& locks, const sql::TableSet& tables, RowLock::Modes modes);

class RowLocks {
 public:
  explicit RowLocks(const Clock& clock) : rowids_(clock) {}

  LockTable& table() { return table_; }
  executor::RowidCounters& rowids() { return rowids_; }
  const ExclusiveUses& exclusive_uses() const { return exclusive_uses_; }
  // Null, and not counted, if row locks are off or the schema has an obstacle: the write lock is then the usual one.
  [[nodiscard]] ExclusiveUses::Handle note_exclusive_lock(const ledger::Registers& settings, const Gate::Mark& now,
                                                          ExclusiveUses::Reason reason, std::string user,
                                                          const pb::Request& request);
  void schema_changed(const sql::TableSet& in_use);  // as in Gate::Log

  // Of a view without changes; `mark` was taken before its snapshot. Null: row locks are off, or it has an obstacle.
  Result<std::shared_ptr<const executor::RowSchema>> schema_of(executor::PrivateView& view, const Gate::Mark& mark);
  // Whether the schema is known to have one, so that transactions need not try.
  [[nodiscard]] bool has_obstacle(const Gate::Mark& now) const { return !obstacle(now).empty(); }
  [[nodiscard]] std::string obstacle(const Gate::Mark& now) const;  // empty: none is known
  void leadership_ended();                                          // does not wait for SQLite

  // Before a proposal: if `wanted` is granted, adds and tries the locks that keep the tables of `use.used` as they are
  // until then, and that announce a change of `use.written`. A wait for rows must not delay other commits.
  LockTable::Attempt try_lock_to_commit(LockTable::Owner owner, std::vector<RowLock>& wanted, const sql::TableUse& use);

 private:
  LockTable table_;
  executor::RowidCounters rowids_;
  ExclusiveUses exclusive_uses_;
  Mutex schema_mutex_;  // held while the schema is read
  std::shared_ptr<const executor::RowSchema> schema_ RQ_GUARDED_BY(schema_mutex_);
  executor::PrivateView::Layout layout_ RQ_GUARDED_BY(schema_mutex_);  // of schema_
  bool allows_triggers_ RQ_GUARDED_BY(schema_mutex_) = false;          // the same
  mutable Mutex obstacle_mutex_;
  std::string obstacle_ RQ_GUARDED_BY(obstacle_mutex_);
  std::uint64_t obstacle_at_ RQ_GUARDED_BY(obstacle_mutex_) = 0;
};

}  // namespace rq::transaction
