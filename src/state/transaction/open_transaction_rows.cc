// The states that an OpenTransaction has only with row locks. RowTransaction makes their decisions.
#include "executor/settings.h"
#include "transaction/conflict.h"
#include "transaction/open_transaction.h"
#include "transaction/replayed_choices.h"

namespace rq::transaction {
namespace {

constexpr std::size_t kRowLogBytesWithTableLocks = 64U << 20;

}  // namespace

std::unique_ptr<RowTransaction> OpenTransaction::choose_row_locks(const TransactionCall& first) {
  const pb::Session& session = first.request.session();
  if (machine_.mode() != Mode::ReadCommitted || !session.may_lock_rows() || session.migration_timeout_ms() != 0 ||
      !executor::row_locks(ground_.settings()) || ground_.row_locks.has_obstacle(ground_.gate.mark()))
    return nullptr;
  RowTransaction::Limits limits{.most = std::min(RowTransaction::Limits().most, process_budget().largest() / 4)};
  if (executor::has_table_locks(ground_.settings())) {
    if ((sql::examine(first.request) & sql::kMoreThanRows) != 0) return nullptr;  // a migration needs no exclusive lock
    limits.preferred = kRowLogBytesWithTableLocks;
  }
  return std::make_unique<RowTransaction>(ground_.row_locks, machine_, limits);
}

void OpenTransaction::note_exclusive_lock(ExclusiveUses::Reason reason) {
  if (exclusive_use_) return;
  exclusive_use_ = ground_.row_locks.note_exclusive_lock(ground_.settings(), ground_.gate.mark(), reason, user_,
                                                         call_->request);
}

bool OpenTransaction::lock_rows() {
  const std::optional<ExclusiveUses::Reason> reason = row_locks_->wants_exclusive_lock();
  reason ? note_exclusive_lock(*reason) : exclusive_use_.reset();
  if (allowance_.row_wait.count() > 0) row_wait_until_ = ground_.clock.now() + allowance_.row_wait;
  return wait([this] {
    row_locks_->wait(*turn_, [self = shared_from_this()] {
      self->row_wait_until_ = SteadyTime::max();
      self->wake();
    });
  });
}

bool OpenTransaction::restore_view() {
  if (thread_ == Thread::Network && row_locks_->bytes() > kShortRowLogBytes) return leave_network_thread();
  if (const Result<> restored = workspace_.restore_view(*row_locks_, view_limits()); !restored)
    return abort(restored.error());
  ground_.counts.moved += row_locks_->bytes() != 0 ? 1 : 0;
  machine_.state() == State::Moving ? machine_.moved(std::nullopt) : machine_.view_opened();
  return true;
}

// Between two requests. The next statement applies the transaction's changes to a new view.
void OpenTransaction::release_snapshot() {
  if (!machine_.locks_rows() || !machine_.has_snapshot()) return;
  machine_.release_snapshot();
  workspace_.release();
}

// Before it waits for its client or for tables. In the second case, another thread may be changing the machine.
bool OpenTransaction::must_share_view() {
  return locks_rows_ && workspace_.view() != nullptr && !workspace_.keep_view(*row_locks_);
}

// If either the machine or the workspace has given up the snapshot, the other follows.
void OpenTransaction::follow_snapshot() {
  if (machine_.is_in_statement() && machine_.has_snapshot() && !workspace_.reader()) machine_.repeat();
  if (!machine_.has_snapshot()) workspace_.release();
}

// The mutex keeps the next request away.
void OpenTransaction::release_snapshot_if_idle() {
  const Lock lock(mutex_);
  if (!call_ && life_ == Life::Open && locks_rows_) release_snapshot();
}

executor::PrivateView::Context OpenTransaction::begin_run() {
  if (machine_.locks_rows()) row_locks_->begin_run(*workspace_.view());
  return new_context();
}

// False: the run does not count.
bool OpenTransaction::end_run(executor::PrivateView::Went went) {
  const bool counts = row_locks_->end_run(*turn_, *workspace_.view(), went);
  is_short_ = is_short_ && row_locks_->bytes() <= kShortRowLogBytes;
  if (!counts) statement_ = row_locks_->statement();
  if (counts && row_locks_->choices() && !call_->request.session().seed().empty())
    append_choices(outcome_.row_choices, new_context().seed, row_locks_->choices());
  return counts;
}

bool OpenTransaction::confirm_end() {
  return wait([this] {
    auto confirmed = [self = shared_from_this()](const Result<Index>& index) {
      const bool leads = index || index.error().cause == Cause::NotApplied;
      self->ground_.counts.committed += leads ? 1 : 0;
      leads ? self->machine_.confirmed() : self->machine_.abort(leader_changed());
      self->wake();
    };
    ground_.replica.confirm_query(std::move(confirmed), ground_.clock.now() + call_->options.linearizable_timeout);
  });
}

}  // namespace rq::transaction
