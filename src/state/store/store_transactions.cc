// Connects interactive transactions (transaction/transactions.h) to the store's log, readers and statistics.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/log.h"
#include "executor/settings.h"
#include "executor/supervised_run.h"
#include "sql/edition.h"
#include "sql/statement_facts.h"
#include "store/store.h"
#include "transaction/transactions.h"

namespace rq::store {
namespace {

constexpr std::chrono::nanoseconds kWaitMax = std::chrono::years(1);  // so that a deadline cannot overflow

Error client_has_left() { return {Errc::Busy, "the write was withdrawn, because its client has disconnected"}; }

}  // namespace

void SqlJob::begin_lock_wait(SteadyTime now) {
  // Only a driver knows that an attempt is its first. Other clients with an idempotency key, such as the write queue,
  // would take a cancellation for an unknown outcome, and send the write again.
  if (!request.has_once() || options.numbered) listed_->begin_lock_wait();
  // If the time has passed already, as in the trial of a large load, no lock was the cause.
  if (options.forward_timeout > now - begun) forwarded_until_ = begun + std::min(options.forward_timeout, kWaitMax);
}

std::optional<Error> SqlJob::why_withdrawn() const {
  if (progress_.canceled())
    return Error{Errc::Timeout, std::string(executor::stopped_text(raft::Stop::Reason::Cancel))};
  const SteadyTime now = store_->clock_.now();
  if (now >= row_wait_until_) {
    return Error{.code = Errc::Busy,
                 .detail =
                     "timed out waiting for a row lock, which another transaction holds; retry later "
                     "(PRAGMA busy_timeout sets the limit)",
                 .cause = Cause::Locked};
  }
  if (now >= forwarded_until_ || ((options.numbered || options.cancel_key != 0) && canceled()))
    return client_has_left();
  return std::nullopt;
}

bool SqlJob::end_lock_wait(transaction::Gate::Pass pass) {
  listed_->end_lock_wait();  // first, so that a cancellation either counts or is refused
  if (std::optional<Error> why = why_withdrawn(); why || !pass) {
    pass.leave();
    finish(fail(why.value_or(client_has_left())));
    return false;
  }
  listed_->waits_for(sql::Statements::Waits::Log);
  pass_ = std::move(pass);
  return true;
}

void Store::expect_replay(std::chrono::nanoseconds time) {
  constexpr auto kRecently = std::chrono::seconds(10);
  constexpr auto kTimeToReconnect = std::chrono::milliseconds(10);
  if (clock_.now() >= executor_->replayable_unit_at() + kRecently) return;
  // With the write lock, the one replay keeps other writes away by itself.
  const std::chrono::milliseconds extension_max = std::chrono::seconds(has_row_locks() ? 3 : 0);
  // All clients reconnect at once, and no replay may get through until their TLS handshakes are done.
  const auto handshakes = std::min(executor_->open_transactions() * kTimeToReconnect, extension_max);
  gate_.reserve(time + handshakes, extension_max - handshakes, /*for_sharers=*/handshakes.count() != 0);
}

void Store::expect_replayed_rowids() {
  if (clock_.now() < executor_->replayable_unit_at() + std::chrono::minutes(1))
    row_locks_->rowids().expect_replays(replica_->term().value);
}

bool Store::has_row_locks() const { return executor::row_locks(settings()); }

// It gives up before the gate could roll back a transaction with row locks. The keeper tries again a minute later.
void Store::propose_maintenance(const pb::Proposal& proposal, std::shared_ptr<executor::SqlWaiter> waiter) {
  if (!has_row_locks()) return propose_anything(proposal, std::move(waiter));
  const auto kind = static_cast<executor::Maintenance>(proposal.request().maintenance());
  if (kind == executor::Maintenance::Optimize && executor::has_table_locks(settings()))
    return propose_anything(proposal, std::move(waiter), nullptr, sql::TableLocks());
  const auto brief = std::min<std::chrono::nanoseconds>(options_.transactions.turn / 4, std::chrono::seconds(1));
  const transaction::Transactions::Stats open = transactions_->stats();
  if (open.gate.sharers != 0 && open.oldest > brief)
    return log::debug("store", "postponed automatic maintenance, because a transaction with row locks is open");
  propose_anything(proposal, std::move(waiter), [this, until = clock_.now() + brief] { return clock_.now() >= until; });
}

// The name of a PRAGMA that SQLite would ignore under the present feature version, or null.
const char* Store::unsupported_setting(const pb::Request& request) const {
  const std::uint32_t version = executor::apply_rules(settings());
  if (version >= executor::kEditions) return nullptr;
  for (const pb::Statement& statement : request.statements()) {
    sql::StatementScanner scanner(statement.sql());
    for (sql::StatementFacts facts; scanner.next(facts);) {
      if (sql::sets_edition(facts)) return sql::kEditionPragma;
      if (version < executor::kRowLocks && sql::same_name(facts.pragma_name, sql::kRowLocksPragma))
        return sql::kRowLocksPragma;
    }
  }
  return nullptr;
}

transaction::ExclusiveUses::Handle Store::note_exclusive_lock(transaction::ExclusiveUses::Reason reason,
                                                              std::string user, const pb::Request& request) {
  return row_locks_->note_exclusive_lock(settings(), gate_.mark(), reason, std::move(user), request);
}

transaction::Gate::Detours Store::detours_of(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                                             const transaction::Gate::Mark& compiled, bool may_share) {
  using transaction::ExclusiveUses;
  if (!has_row_locks()) return {};
  if (uses.written.is_all()) {
    may_share = may_share && transaction::TrialWrite::is_possible(job->request, uses);
    const bool has_scope = !uses.locks_all_tables() && executor::has_table_locks(settings());
    if (!may_share && !has_scope && !job->exclusive_use_)
      job->exclusive_use_ = note_exclusive_lock(ExclusiveUses::reason_of(job->request), job->user, job->request);
  }
  transaction::Gate::Detours detours;
  if (may_share) detours.share = [=, this](const sql::TableUse& same) { write_with_row_locks(job, same, compiled); };
  if (uses.scope || !uses.written.is_all()) detours.recompile = [this, job] { find_tables(job); };
  return detours;
}

void Store::write_with_row_locks(const std::shared_ptr<SqlJob>& job, const sql::TableUse& uses,
                                 const transaction::Gate::Mark& compiled) {
  using transaction::TrialWrite;
  if (const std::chrono::milliseconds limit(job->request.session().busy_timeout_ms()); limit.count() != 0)
    job->row_wait_until_ = clock_.now() + limit;
  const auto give_up = [=, this] { wait_at_gate(job, uses, compiled, /*may_share=*/false); };
  if (!TrialWrite::is_possible(job->request, uses)) return give_up();
  const auto with_view = std::bind_front(&transaction::Transactions::with_trial_view, transactions_.get());
  const auto withdrawn = [&job = *job] { return job.why_withdrawn().has_value(); };
  const auto propose = [this, job](const pb::Request& request, Term term, transaction::Gate::Pass pass) {
    if (job->end_lock_wait(std::move(pass))) hand_over(job, request, clock_.now(), term);
  };
  const TrialWrite::Host host{with_view, propose, give_up, withdrawn};
  std::make_shared<TrialWrite>(gate_, *row_locks_, job->request, uses, host)->start();
}

void Store::open_transactions() {
  const auto propose = [this](pb::Request request, SteadyTime begun, std::shared_ptr<executor::SqlWaiter> waiter) {
    auto proposal = admit(request, {.waiter = std::move(waiter), .facts = sql::examine(request), .begun = begun});
    pb::Request().Swap(&request);  // frees a large one before the log makes its copies
    if (proposal) admission_.add(*std::move(proposal));
  };
  const auto propose_batch = [this](std::vector<transaction::Committer::Unit> units) {
    std::vector<replica::Proposal> proposals;
    proposals.reserve(units.size());
    for (transaction::Committer::Unit& unit : units)  // they change only rows
      if (auto proposal = admit(unit.request, {.waiter = std::move(unit.waiter), .begun = clock_.now()}))
        proposals.push_back(*std::move(proposal));
    admission_.add_batch(std::move(proposals));
  };
  const auto ran = [this](const transaction::TransactionCall& call, const command::Outcome& outcome) {
    const std::chrono::nanoseconds took = clock_.now() - call.begun;
    count(call.request);
    statements_.ran(call.request, call.progress, outcome, took, call.user);
    slow_log_.took(call.request, call.progress, took, "transaction");
  };
  const auto checkpoint = [this] {
    // The executor has given up waiting for inline reads by now, and one of them would prevent the WAL's restart.
    (void)connections_->drain(std::chrono::milliseconds(20));
    Result<> done = executor_->checkpoint();
    connections_->admit();
    return done;
  };
  const auto disk_room = [this] { return disk_share_ ? disk_share_->last_room().here : 0; };
  transactions_ = std::make_unique<transaction::Transactions>(
      options_.transactions,
      transaction::Surroundings{.replica = *replica_,
                                .pool = connections_->pool(),
                                .gate = gate_,
                                .row_locks = *row_locks_,
                                .statements = statements_,
                                .clock = clock_,
                                .encoders = options_.encoders,
                                .settings = [this] { return settings(); },
                                .refuses = [this] { return serves_nothing(); },
                                .refuses_writes = [this] { return writes_refused(); },
                                .wal_bytes = [this] { return executor_->status().wal_bytes; },
                                .oldest_snapshot = [this] { return executor_->oldest_snapshot(); },
                                .record_bytes = [this] { return executor_->status().record_bytes; },
                                .disk_room = disk_room,
                                .checkpoint = checkpoint,
                                .propose = propose,
                                .propose_batch = propose_batch,
                                .ran = ran});
}

}  // namespace rq::store
