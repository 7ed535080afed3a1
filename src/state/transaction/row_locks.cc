#include "transaction/row_locks.h"

#include "base/assert.h"
#include "base/log.h"
#include "executor/settings.h"

namespace rq::transaction {

Result<std::shared_ptr<const executor::RowSchema>> RowLocks::schema_of(executor::PrivateView& view,
                                                                       const Gate::Mark& mark) {
  if (!executor::row_locks(view.settings())) return nullptr;
  const std::lock_guard lock(schema_mutex_);
  if (mark.all_written > all_written_) {  // a table may be new, or its sequence reset
    all_written_ = mark.all_written;
    rowids_.reset();
  }
  if (!schema_ || layout_ != view.layout()) {
    RQ_TRY(schema_, executor::RowSchema::read(view.writer()));
    layout_ = view.layout();
    if (!schema_->obstacle().empty())
      log::warn("store", "transactions take the write lock instead of row locks, because of " + schema_->obstacle());
  }
  if (schema_->obstacle().empty()) return schema_;
  const std::lock_guard obstacle_lock(obstacle_mutex_);
  obstacle_ = schema_->obstacle();
  obstacle_at_ = mark.all_written;
  return nullptr;
}

std::string RowLocks::obstacle(const Gate::Mark& now) const {
  const std::lock_guard lock(obstacle_mutex_);
  return obstacle_at_ == now.all_written ? obstacle_ : std::string();
}

void RowLocks::leadership_ended() {
  rowids_.reset();
  const std::lock_guard lock(obstacle_mutex_);
  obstacle_.clear();
}

LockTable::Attempt RowLocks::try_lock_to_commit(LockTable::Owner owner, std::vector<RowLock>& wanted,
                                                const sql::TableUse& use) {
  RQ_ASSERT(!use.used.is_all() && !use.written.is_all());
  const LockTable::Attempt rows = table_.try_lock(owner, wanted, LockTable::Order::AfterWaiters);
  if (rows != LockTable::Attempt::Granted) return rows;
  for (const std::string& name : use.used.names())
    wanted.push_back({executor::RowSchema::id_of(name), RowLock::kProbe});
  for (const std::string& name : use.written.names())
    wanted.push_back({executor::RowSchema::id_of(name), RowLock::kChange});
  return table_.try_lock(owner, wanted, LockTable::Order::AfterWaiters);
}

}  // namespace rq::transaction
