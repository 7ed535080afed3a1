// What the snapshot of an OpenTransaction must contain: all acknowledged writes, and the abandoned writes to the tables
// that it queries.
#include "transaction/open_transaction.h"

#include <sqlite3.h>

#include <utility>

#include "replica/holds.h"
#include "sql/changed_tables.h"

namespace rq::transaction {
namespace {

constexpr std::string_view kUnseenWrite =
    "database is locked: the snapshot of this transaction precedes a write to this table whose client has left; "
    "retry the transaction when that write has ended";

}  // namespace

// With the write lock, the gate makes each statement wait for all writes to its tables.
bool OpenTransaction::begin_statement() {
  if (turn_) return run_statement();
  if (reader_ && !has_unused_old_view()) return unseen_.empty() ? run_statement() : check_unseen_tables();
  unseen_ = {};
  if (ground_.replica.abandoned_writes().empty()) return run_statement();
  meeting_.arrange();
  step_ = &OpenTransaction::abandoned_writes_awaited;
  ground_.abandoned_writes.wait(call_->request, ground_.clock.now() + leadership_timeout_,
                                [self = shared_from_this()](const Result<sql::TableSet>& unseen) {
                                  self->asked_ = unseen ? Result<>() : fail(unseen.error());
                                  if (unseen) self->unseen_ = *unseen;
                                  self->answered();
                                });
  return meeting_.is_second();
}

bool OpenTransaction::abandoned_writes_awaited() { return asked_ ? run_statement() : give_up(asked_.error()); }

// The snapshot cannot move any more, and the query must not deny the write.
bool OpenTransaction::check_unseen_tables() {
  if (here_) return elsewhere(&OpenTransaction::check_unseen_tables);
  take_statement();
  const bool is_unseen = sql::queried_tables(reader_->reader().connection(), statement_).meets(unseen_);
  return is_unseen ? fail_statement(kUnseenWrite, SQLITE_BUSY) : run_statement();
}

// The answer may be as old as the transaction: what was acknowledged before it began is applied here then.
bool OpenTransaction::know_leadership() {
  step_ = &OpenTransaction::take_connection;
  asked_ = {};
  if (ground_.replica.leads_alone() || (is_current() && ground_.replica.may_serve_weak())) return true;
  Leadership before = Leadership::Open;
  meeting_.arrange();
  {
    const std::lock_guard lock(mutex_);
    if (leadership_ == Leadership::Known && ground_.replica.may_serve_weak()) return true;
    before = std::exchange(leadership_, Leadership::Awaited);
  }
  if (before != Leadership::Asked) ask_leadership();
  return meeting_.is_second();
}

// A transaction that may write waits for a pending schema change as long as it can. If it read the old schema, its
// first write would fail.
void OpenTransaction::ask_leadership() {
  replica::Replica& replica = ground_.replica;
  const SteadyTime asked = ground_.clock.now();
  auto confirmed = [self = shared_from_this(), &replica, asked, commit = replica.commit(),
                    term = replica.holds().leader_term()](Result<Index> index) {
    const bool only_lags = !index && index.error().cause == Cause::NotApplied && term &&
                           term == replica.applied_term() && term == replica.holds().leader_term();
    if (only_lags) index = replica.applied();
    if (index && *index >= commit) self->ground_.current_as_of = asked;  // for all that were open by then
    {
      const std::lock_guard lock(self->mutex_);
      // An error that nobody waits for is old news: it is asked once more.
      const Leadership after = index ? Leadership::Known : Leadership::Open;
      if (std::exchange(self->leadership_, after) != Leadership::Awaited) return;
    }
    self->asked_ = index ? Result<>() : fail(index.error());
    self->answered();
  };
  if (read_only_ || !ground_.gate.may_change_schema())
    return replica.confirm_query(std::move(confirmed), asked + leadership_timeout_);
  replica.read_index(std::move(confirmed), asked + leadership_timeout_);
}

}  // namespace rq::transaction
