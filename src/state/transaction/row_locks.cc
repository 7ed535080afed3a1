#include "transaction/row_locks.h"

#include <unordered_set>

#include "base/assert.h"
#include "base/log.h"
#include "executor/settings.h"

namespace rq::transaction {

void add_table_locks(std::vector<RowLock>& locks, const sql::TableSet& tables, RowLock::Modes modes) {
  for (const std::string& name : tables.names()) locks.push_back({executor::RowSchema::id_of(name), modes});
}

ExclusiveUses::Handle RowLocks::note_exclusive_lock(const ledger::Registers& settings, const Gate::Mark& now,
                                                    ExclusiveUses::Reason reason, std::string user,
                                                    const pb::Request& request) {
  if (!executor::row_locks(settings) || has_obstacle(now)) return nullptr;
  return exclusive_uses_.begin(reason, std::move(user), request);
}

// Any other table may be new, or have its sequence reset.
void RowLocks::schema_changed(const sql::TableSet& in_use) {
  if (in_use.is_all()) return;
  std::unordered_set<std::uint64_t> kept;
  for (const std::string& name : in_use.names()) kept.insert(executor::RowSchema::id_of(name));
  rowids_.reset(kept);
}

Result<std::shared_ptr<const executor::RowSchema>> RowLocks::schema_of(executor::PrivateView& view,
                                                                       const Gate::Mark& mark) {
  if (!executor::row_locks(view.settings())) return nullptr;
  const Lock lock(schema_mutex_);
  const bool allows_triggers = executor::RowSchema::allows_triggers(view.settings());
  if (!schema_ || layout_ != view.layout() || allows_triggers_ != allows_triggers) {
    RQ_TRY(schema_, executor::RowSchema::read(view.writer()));
    layout_ = view.layout();
    allows_triggers_ = allows_triggers;
    if (!schema_->obstacle().empty())
      log::warn("store", "transactions take the write lock instead of row locks, because of " + schema_->obstacle());
  }
  if (schema_->obstacle().empty()) return schema_;
  const Lock obstacle_lock(obstacle_mutex_);
  obstacle_ = schema_->obstacle();
  obstacle_at_ = mark.all_written;
  return nullptr;
}

std::string RowLocks::obstacle(const Gate::Mark& now) const {
  const Lock lock(obstacle_mutex_);
  return obstacle_at_ == now.all_written ? obstacle_ : std::string();
}

void RowLocks::leadership_ended() {
  rowids_.reset();
  const Lock lock(obstacle_mutex_);
  obstacle_.clear();
}

LockTable::Attempt RowLocks::try_lock_to_commit(LockTable::Owner owner, std::vector<RowLock>& wanted,
                                                const sql::TableUse& use) {
  RQ_ASSERT(!use.used.is_all() && !use.written.is_all());
  const LockTable::Attempt rows = table_.try_lock(owner, wanted, LockTable::Order::AfterWaiters);
  if (rows != LockTable::Attempt::Granted) return rows;
  add_table_locks(wanted, use.used, RowLock::kProbe);
  add_table_locks(wanted, use.written, RowLock::kChange);
  return table_.try_lock(owner, wanted, LockTable::Order::AfterWaiters);
}

}  // namespace rq::transaction
