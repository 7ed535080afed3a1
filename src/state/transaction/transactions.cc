// Invariants, under mutex_
//   1. Who is in open_ is told of his end once, and leaves it then.
#include "transaction/transactions.h"

#include <algorithm>
#include <utility>

#include "base/json_reader.h"
#include "base/memory_budget.h"
#include "base/random_bytes.h"
#include "command/unit.h"
#include "executor/once.h"
#include "sql/result_writer.h"
#include "sql/statement_facts.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

constexpr auto kEndedKept = std::chrono::minutes(5);
constexpr std::size_t kEndedMax = 20'000;
constexpr auto kTrialTime = std::chrono::seconds(1);  // commits to its tables can wait for a trial run

constexpr std::string_view kUnknown =
    "unknown transaction: it has ended, the leader has changed, or it belongs to another user; this request was not "
    "executed";

constexpr std::string_view kAnswerLost =
    "the transaction was rolled back because a response was lost between nodes; retry the transaction";

constexpr std::string_view kRolledBack = "the transaction was rolled back by another request";

constexpr std::string_view kOutOfOrder =
    "the transaction was rolled back because a request arrived twice or out of order; retry the transaction";

constexpr std::string_view kOtherTerm = "the transaction ID belongs to another Raft term; retry with a new one";

constexpr std::string_view kDatabaseReplaced =
    "the transaction has ended, and its database was replaced; this request was not executed";

void refuse(TransactionCall& call, Error why) { call.finished(fail(without_effect(std::move(why)))); }

// A COMMIT may be the resend of one whose record is gone, so only the log may call it rolled back.
std::optional<Error> unless_it_commits(const TransactionCall& call, std::string_view why) {
  if (has_commit(call.request)) return std::nullopt;
  return command::rolled_back(Cause::Disconnect, std::string(why));
}

// The response to a COMMIT or ROLLBACK that did not have to run.
void acknowledge(TransactionCall& call, sql::EncoderChoice encoders, std::uint64_t raft_index = 0) {
  command::Outcome outcome{.raft_index = raft_index};
  sql::ResultWriter(outcome, sql::format_of(call.request, encoders)).nothing({});
  call.finished(std::move(outcome));
}

// What became of a transaction, asked in the log.
class Question final : public executor::SqlWaiter {
 public:
  Question(std::shared_ptr<TransactionCall> call, const Surroundings& around, std::optional<Error> why)
      : call_(std::move(call)), around_(around), why_(std::move(why)) {}
  void applied(command::Outcome&& outcome) override {
    around_.gate.extend_reservation();  // a replay may follow
    const command::Fate fate = command::fate_of(outcome);
    const bool asked = call_->asks || is_commit(call_->request);
    if (fate != command::Fate::Done && why_) return refuse(*call_, *why_);
    // A driver sends no statement after its COMMIT, so this one has only been idle for long.
    if (fate == command::Fate::Forgotten && call_->options.step != 0 && !has_commit(call_->request))
      return refuse(*call_, command::rolled_back(Cause::Disconnect, std::string(kUnknown)));
    if (fate == command::Fate::Forgotten) return call_->finished(fail(Errc::TransactionLost, outcome.error));
    if (fate != command::Fate::Done && executor::spans_load(call_->request, around_.settings())) {
      if (!asked && !has_commit(call_->request))
        return refuse(*call_, command::rolled_back(Cause::Unspecified, std::string(kDatabaseReplaced)));
      return call_->finished(fail(Errc::TransactionLost, command::kReplaced));
    }
    if (fate != command::Fate::Done) {
      Error why = never_done(outcome);
      if (!asked && why.cause != Cause::Canceled) why.detail = kUnknown;
      return refuse(*call_, std::move(why));
    }
    const JsonDocument recorded(outcome.results);  // empty before executor::kRecordedRowids
    if (const auto rowid = recorded["last_insert_id"].as<std::int64_t>()) call_->counters.last_insert_rowid = *rowid;
    if (asked) return acknowledge(*call_, around_.encoders, outcome.raft_index);
    call_->finished(fail({Errc::TransactionLost,
                          "done at index " + std::to_string(outcome.raft_index) +
                              "; the transaction had already been committed, and this request was not executed",
                          WriteEffect::Committed}));
  }
  void failed(const Error& error) override { call_->finished(fail(error)); }

 private:
  const std::shared_ptr<TransactionCall> call_;
  const Surroundings& around_;
  const std::optional<Error> why_;
};

}  // namespace

Transactions::Transactions(const TransactionOptions& options, Surroundings around)
    : options_(options), around_(std::move(around)),
      views_({.clock = &around_.clock,
              .cache_kib = static_cast<std::int64_t>(process_budget().scaled(4U << 20, 1024) >> 10),
              .changed_bytes_max = options.changed_bytes,
              .encoders = around_.encoders,
              .record_bytes = around_.record_bytes}),
      wal_limit_(options.wal_bytes, options.wal_patience,
                 [this](const std::function<void()>& done) {
                   around_.replica.on_apply_thread([checkpoint = around_.checkpoint, done] {
                     (void)checkpoint();  // the executor's own next attempt logs an error
                     done();
                   });
                 }),
      committer_host_({.replica = around_.replica,
                       .pool = around_.pool,
                       .views = views_,
                       .settings = around_.settings,
                       .refuses = around_.refuses,
                       .refuses_writes = around_.refuses_writes,
                       .propose = around_.propose_batch}),
      committer_(std::make_shared<Committer>(around_.gate, around_.clock, committer_host_,
                                             Committer::Limits{.validation = options.turn})),
      ground_{around_,
              options_,
              *committer_,
              views_,
              wal_limit_,
              abandoned_writes_,
              [this](std::function<void()> work) { do_soon(std::move(work)); }} {
  loop_.wake();
}

void Transactions::run(std::shared_ptr<TransactionCall> call) {
  if (std::optional<Error> refusal = around_.refuses()) return refuse(*call, *std::move(refusal));
  if (!around_.replica.is_leader())
    return refuse(*call, {around_.replica.leader() ? Errc::NotLeader : Errc::LeaderNotFound, {}});
  const std::string key = call->ticket.key(call->user);
  if (call->request.session().replay()) around_.gate.extend_reservation();
  if (call->asks) return ask(std::move(call), key);
  if (call->opens != TransactionCall::Opens::None) return open(call, key);
  std::shared_ptr<OpenTransaction> transaction;
  Ended ended;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end())
      transaction = found->second;
    else if (const auto remembered = ended_.find(key); remembered != ended_.end())
      ended = remembered->second;
  }
  if (const std::uint32_t step = call->request.session().disconnected_at(); step != 0) {
    if (transaction) transaction->end_if_disconnected_at(step);
    return acknowledge(*call, around_.encoders);
  }
  if (!transaction) return report_end(std::move(call), key, std::move(ended));
  // A client that has given up on a request must still be able to roll back, even if it never got the ticket.
  if (is_rollback(call->request) &&
      (transaction->facts().state != TransactionFacts::State::Idle || call->ticket.since != transaction->since()) &&
      transaction->end(command::rolled_back(Cause::Disconnect, std::string(kRolledBack))))
    return acknowledge(*call, around_.encoders);
  if (!transaction->run(call)) refuse_duplicate(call, key, kOutOfOrder);
}

// If this is the response that the client gets, the transaction must not keep its locks. But a proxy can also deliver a
// request after its client has sent it again and continued.
void Transactions::refuse_duplicate(const std::shared_ptr<TransactionCall>& call, const std::string& key,
                                    std::string_view text) {
  std::optional<Error> why = unless_it_commits(*call, text);
  std::unique_lock lock(mutex_);
  const auto found = open_.find(key);
  const bool is_superseded = why && found != open_.end() && found->second->supersedes(*call);
  lock.unlock();
  is_superseded ? refuse(*call, *std::move(why)) : ask(call, key, std::move(why));
}

// Unless this node has rolled it back, only the log knows whether it was committed. So it is with an ID that the client
// has chosen, because a late copy of its BEGIN can have opened a second transaction.
void Transactions::report_end(std::shared_ptr<TransactionCall> call, const std::string& key, Ended ended) {
  if (ended.why && !ended.replayable) return refuse(*call, *std::move(ended.why));
  const bool is_same = ended.since == call->ticket.since;
  if (!is_same && has_commit(call->request)) ended.why.reset();
  // With the cause Failover, a driver would replay what its application has rolled back.
  if (ended.rolled_back_by_client && is_same)
    ended.why = command::rolled_back(is_rollback(call->request) ? Cause::Disconnect : Cause::Unspecified,
                                     std::string(is_commit(call->request) ? command::kNeverDone : kUnknown));
  ask(std::move(call), key, std::move(ended.why));
}

// Put into the log the question has one answer for ever: if the COMMIT isn't there by then, it has no effect any more.
void Transactions::ask(std::shared_ptr<TransactionCall> call, const std::string& key, std::optional<Error> why) {
  std::shared_ptr<OpenTransaction> transaction;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end())
      transaction = found->second;
    else if (!ended_.contains(key))
      remember(key, {});  // the request that opens it may still arrive
  }
  if (transaction) transaction->end(command::rolled_back(Cause::Disconnect, std::string(kAnswerLost)));
  around_.gate.extend_reservation();
  const Index since = call->ticket.since;
  const SteadyTime begun = call->begun;
  around_.propose(executor::PrivateView::question(key, since), begun,
                  std::make_shared<Question>(std::move(call), around_, std::move(why)));
}

void Transactions::open(const std::shared_ptr<TransactionCall>& call, const std::string& key) {
  if (call->options.term && call->options.term != around_.replica.term())
    return refuse(*call, command::rolled_back(Cause::Failover, std::string(kOtherTerm)));
  const auto transaction = std::make_shared<OpenTransaction>(
      ground_, *call,
      [this, key, since = call->ticket.since](const std::optional<Error>& why) { over(key, since, why); });
  std::optional<Error> refusal;
  bool is_new = false;
  {
    const std::lock_guard lock(mutex_);
    if (stopping_)
      refusal = Error{Errc::NotOpen, {}};
    else if (!pause_.expired())
      refusal = Error{Errc::TransferInProgress, {}};
    else if (!transaction->queues() && !ground_.slots.take(transaction.get(), call->user))
      refusal = overloaded("too many transactions are open; retry later");
    else
      is_new = !ended_.contains(key) && open_.emplace(key, transaction).second;
  }
  if (refusal) return refuse(*call, *std::move(refusal));
  if (!is_new) return refuse_duplicate(call, key, kUnknown);  // it came twice, or too late
  ++ground_.counts.opened;
  if (!transaction->run(call)) ask(call, key);
}

void Transactions::over(const std::string& key, Index since, const std::optional<Error>& why) {
  // Otherwise the next leader would report a failover, and a driver would replay the transaction.
  if (why && why->cause == Cause::Canceled) {
    pb::Request record = executor::PrivateView::question(key, since);
    record.mutable_unit()->set_canceled(true);
    around_.propose(std::move(record), around_.clock.now(), nullptr);
  }
  std::shared_ptr<OpenTransaction> gone;
  const std::lock_guard lock(mutex_);
  const auto found = open_.find(key);
  if (found == open_.end()) return;
  gone = std::move(found->second);
  open_.erase(found);
  if (open_.empty() && !drains_.empty()) loop_.wake();
  // Else nothing has happened, and the same request may come again.
  if (!why || command::ends_transaction(why->code))
    remember(key, {.why = why,
                   .since = since,
                   .replayable = gone->replayable(),
                   .rolled_back_by_client = gone->rolled_back_by_client()});
}

void Transactions::remember(const std::string& key, Ended ended) {
  const SteadyTime now = around_.clock.now();
  ended_[key] = std::move(ended);
  ended_order_.emplace_back(now, key);
  while (ended_order_.size() > kEndedMax || ended_order_.front().first + kEndedKept < now) {
    ended_.erase(ended_order_.front().second);
    ended_order_.pop_front();
  }
}

void Transactions::with_trial_view(const std::function<void(const TrialWrite::Snapshot*)>& use) {
  wal_limit_.admit(WalLimit::Reader::Other, [this, use] { open_trial_view(use); });
}

void Transactions::open_trial_view(const std::function<void(const TrialWrite::Snapshot*)>& use) {
  const Result<> queued = around_.pool.submit_to_keep([this, use](Result<std::shared_ptr<sql::PinnedRead>> reader) {
    if (!reader) return use(nullptr);
    Workspace workspace(ground_, {});
    workspace.set_reader(*std::move(reader));
    if (!workspace.open_view(Mode::Immediate)) return use(nullptr);
    const TrialWrite::Snapshot snapshot{.view = *workspace.view(),
                                        .mark = workspace.mark(),
                                        .term = workspace.term(),
                                        .context = {unix_ms(around_.clock.wall()), random_bytes16(ground_.rng)},
                                        .limits = {.deadline = around_.clock.now() + kTrialTime}};
    use(&snapshot);
  });
  if (!queued) use(nullptr);
}

// ---- ends

std::vector<std::shared_ptr<OpenTransaction>> Transactions::all() const {
  std::vector<std::shared_ptr<OpenTransaction>> all;
  const std::lock_guard lock(mutex_);
  all.reserve(open_.size());
  for (const auto& [key, transaction] : open_) all.push_back(transaction);
  return all;
}

void Transactions::end_all(const Error& why) {
  for (const auto& transaction : all()) transaction->end(why);
  around_.gate.end_all(why);  // behind it: who waits there finds out why
}

void Transactions::leadership_ended() {
  end_all(leader_changed());
  around_.row_locks.leadership_ended();
}

void Transactions::drain(Drained then) {
  const bool can_finish = !around_.refuses();
  const SteadyTime now = around_.clock.now();
  {
    const std::lock_guard lock(mutex_);
    std::shared_ptr<void> pause = pause_.lock();
    if (!pause) pause_ = pause = std::make_shared<bool>();
    if (drains_.empty()) drain_until_ = now + options_.drain;
    if (!can_finish) drain_until_ = now;
    drains_.emplace_back([then = std::move(then), pause = std::move(pause)] { then(pause); });
  }
  end_drains(now);
  tick_soon();
}

void Transactions::transfer_leadership(RaftId to, std::chrono::nanoseconds timeout, replica::ConfDone done) {
  drain([this, to, timeout, done = std::move(done)](const std::shared_ptr<void>& pause) {
    around_.replica.transfer(to, around_.clock.now() + timeout,
                             [pause, done](const Result<>& result) { done(result); });
  });
}

void Transactions::end_drains(SteadyTime now) {
  std::vector<std::function<void()>> due;
  {
    const std::lock_guard lock(mutex_);
    if (open_.empty() || stopping_ || now >= drain_until_) due.swap(drains_);
  }
  for (const auto& then : due) then();
}

std::size_t Transactions::count_via(RaftId member, std::chrono::nanoseconds min_age, Leftovers leftovers) {
  const SteadyTime opened_by = around_.clock.now() - min_age;
  std::vector<std::shared_ptr<OpenTransaction>> found = all();
  std::erase_if(found, [&](const auto& one) { return !one->came_through(member) || one->opened() > opened_by; });
  if (leftovers == Leftovers::RollBack)
    for (const auto& transaction : found)
      transaction->end(command::rolled_back(
          Cause::Disconnect,
          "the transaction was rolled back because its client's node has shut down; retry the transaction"));
  return found.size();
}

void Transactions::release_lock_via(RaftId member) {
  for (const auto& transaction : all())
    if (transaction->replayable() && transaction->came_through(member) && transaction->has_turn())
      transaction->end(command::rolled_back(
          Cause::Disconnect,
          "the transaction was rolled back because its client's node does not respond; retry the transaction"));
}

void Transactions::stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopping_, true)) return;
  }
  loop_.request_stop();
  const Error why = command::rolled_back(
      Cause::Failover, "the transaction was rolled back because the leader is shutting down; retry the transaction");
  committer_->stop(why);
  end_all(why);
  committer_host_.stop();
  loop_.stop();
  wal_limit_.stop();
  // What was to be done soon is done here: whoever comes later does it himself.
  std::vector<std::function<void()>> rest;
  {
    const std::lock_guard lock(mutex_);
    rest.swap(soon_);
  }
  for (const auto& work : rest) work();
  end_drains(around_.clock.now());
}

// ---- the loop

void Transactions::do_soon(std::function<void()> work) {
  {
    const std::lock_guard lock(mutex_);
    if (!stopping_) {
      soon_.push_back(std::move(work));
      return loop_.wake();
    }
  }
  work();
}

void Transactions::tick_soon() { loop_.wake(); }

Pause Transactions::pass() {
  std::vector<std::function<void()>> soon;
  {
    const std::lock_guard lock(mutex_);
    soon.swap(soon_);
  }
  for (const auto& work : soon) work();
  const SteadyTime next = look();
  return next - around_.clock.now();
}

SteadyTime Transactions::look() {
  const SteadyTime now = around_.clock.now();
  SteadyTime next = SteadyTime::max();
  {
    const std::lock_guard lock(mutex_);
    if (!drains_.empty()) next = std::min(next, drain_until_);
  }
  const std::vector<std::shared_ptr<OpenTransaction>> open = all();
  for (const auto& transaction : open) next = std::min(next, transaction->check(now));
  around_.row_locks.table().update_priorities(now);
  around_.gate.tick();  // after them, so that no waiter is refused because of a holder that has expired
  next = std::min(next, around_.gate.next_deadline());
  const bool any_reads = std::ranges::any_of(open, &OpenTransaction::keeps_snapshot);
  const SteadyTime oldest = std::min(around_.pool.stats().oldest_use, around_.oldest_snapshot());
  const WalLimit::Verdict wal = wal_limit_.look({.now = now,
                                                 .wal_bytes = around_.wal_bytes(),
                                                 .transactions_read = any_reads,
                                                 .oldest_read = oldest});
  if (wal.release_snapshots)
    for (const auto& transaction : open) transaction->release_snapshot_if_idle();
  if (wal.roll_back_long_transactions)
    for (const auto& transaction : open) transaction->end_for_wal_limit(now);
  next = std::min(next, now + wal.look_again);  // within a quarter of a second
  end_drains(now);
  views_.drop_unused(around_.pool);
  return next;
}

std::vector<TransactionFacts> Transactions::list() const {
  std::vector<TransactionFacts> facts;
  for (const auto& transaction : all()) facts.push_back(transaction->facts());
  return facts;
}

bool Transactions::cancel(const std::string& key) {
  std::shared_ptr<OpenTransaction> transaction;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end()) transaction = found->second;
  }
  return transaction && transaction->end(command::rolled_back(Cause::Canceled, command::kWasCanceled));
}

Transactions::Stats Transactions::stats() const {
  Stats stats{.opened = ground_.counts.opened,
              .committed = ground_.counts.committed,
              .rolled_back = ground_.counts.rolled_back,
              .timed_out = ground_.counts.timed_out,
              .lost = ground_.counts.lost,
              .busy = ground_.counts.busy,
              .moved = ground_.counts.moved,
              .refused = ground_.counts.refused,
              .conflicts = ground_.counts.conflicts,
              .fallbacks = ground_.counts.fallbacks,
              .gate = around_.gate.stats(),
              .committer = committer_->stats(),
              .row_locks = around_.row_locks.table().stats()};
  const SteadyTime now = around_.clock.now();
  const std::lock_guard lock(mutex_);
  stats.open = open_.size();
  for (const auto& [key, transaction] : open_) {
    if (transaction->reads()) ++stats.reading;
    stats.oldest = std::max<std::chrono::nanoseconds>(stats.oldest, now - transaction->opened());
  }
  return stats;
}

}  // namespace rq::transaction
