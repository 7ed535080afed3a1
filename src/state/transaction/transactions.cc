// Invariants, under mutex_
//   1. Who is in open_ is told of his end once, and leaves it then.
#include "transaction/transactions.h"

#include <algorithm>
#include <utility>

#include "base/memory_budget.h"
#include "command/unit.h"
#include "sql/result_writer.h"
#include "sql/statement_facts.h"

namespace rq::transaction {
namespace {

constexpr auto kEndedKept = std::chrono::minutes(5);
constexpr std::size_t kEndedMax = 20'000;
constexpr std::chrono::milliseconds kViewsKept{10'000};
constexpr std::chrono::seconds kHandOverLasts{1};    // without others that write
constexpr std::chrono::milliseconds kQuietLook{10};  // while a hand-over waits for the end of a turn

constexpr std::string_view kUnknown =
    "unknown transaction: it has ended, the leader has changed, or it belongs to another user; this request was not "
    "executed";

constexpr std::string_view kAnswerLost =
    "the transaction was rolled back because a response was lost between nodes; retry the transaction";

constexpr std::string_view kRolledBack = "the transaction was rolled back by another request";

void refuse(TransactionCall& call, Error why) { call.finished(fail(without_effect(std::move(why)))); }

// The response to a COMMIT or ROLLBACK that did not have to run.
void acknowledge(TransactionCall& call, sql::EncoderChoice encoders, std::uint64_t raft_index = 0) {
  command::Outcome outcome{.raft_index = raft_index};
  sql::ResultWriter(outcome, sql::format_of(call.request, encoders)).nothing({});
  call.finished(std::move(outcome));
}

// What became of a transaction, asked in the log.
class Question final : public executor::SqlWaiter {
 public:
  Question(std::shared_ptr<TransactionCall> call, sql::EncoderChoice encoders)
      : call_(std::move(call)), encoders_(encoders) {}
  void applied(command::Outcome&& outcome) override {
    const command::Fate fate = command::fate_of(outcome);
    const bool asked = call_->asks || is_commit(call_->request);
    if (fate == command::Fate::Forgotten) return call_->finished(fail(Errc::TransactionLost, outcome.error));
    if (fate != command::Fate::Done)
      return refuse(*call_, {Errc::TransactionLost, asked ? outcome.error : std::string(kUnknown)});
    if (asked) return acknowledge(*call_, encoders_, outcome.raft_index);
    call_->finished(fail({Errc::TransactionLost,
                          "done at index " + std::to_string(outcome.raft_index) +
                              "; the transaction had already been committed, and this request was not executed",
                          WriteEffect::Committed}));
  }
  void failed(const Error& error) override { call_->finished(fail(error)); }

 private:
  const std::shared_ptr<TransactionCall> call_;
  const sql::EncoderChoice encoders_;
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
      ground_{.replica = around_.replica,
              .pool = around_.pool,
              .gate = around_.gate,
              .committer = *committer_,
              .views = views_,
              .wal_limit = wal_limit_,
              .clock = around_.clock,
              .encoders = around_.encoders,
              .rng = rng_,
              .statements = around_.statements,
              .counts = counts_,
              .current_as_of = current_as_of_,
              .limits = options_.limits,
              .write_timeout = options_.write_timeout,
              .settings = around_.settings,
              .refuses = around_.refuses,
              .refuses_turns = [this] { return refuses_turns(); },
              .refuses_writes = around_.refuses_writes,
              .soon = [this](std::function<void()> work) { do_soon(std::move(work)); },
              .propose = around_.propose,
              .ran = around_.ran} {
  loop_.wake();
}

void Transactions::run(std::shared_ptr<TransactionCall> call) {
  if (std::optional<Error> refusal = around_.refuses()) return refuse(*call, *std::move(refusal));
  if (!around_.replica.is_leader())
    return refuse(*call, {around_.replica.leader() ? Errc::NotLeader : Errc::LeaderNotFound, {}});
  const std::string key = call->ticket.key(call->user);
  if (call->asks) return ask(std::move(call), key);
  if (call->opens != TransactionCall::Opens::None) return open(call, key);
  std::shared_ptr<OpenTransaction> transaction;
  std::optional<Error> why;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end())
      transaction = found->second;
    else if (const auto ended = ended_.find(key); ended != ended_.end())
      why = ended->second.why;
  }
  if (why) return refuse(*call, *std::move(why));
  // Only the log knows whether it was committed: the client may have missed that response, and be sending it again.
  if (!transaction) return ask(std::move(call), key);
  // A client that has given up on a request must still be able to roll back.
  if (is_rollback(call->request) && transaction->facts().state != TransactionFacts::State::Idle &&
      transaction->end({Errc::TransactionLost, std::string(kRolledBack)}))
    return acknowledge(*call, around_.encoders);
  transaction->run(std::move(call));
}

// Put into the log the question has one answer for ever: if the COMMIT isn't there by then, it has no effect any more.
void Transactions::ask(std::shared_ptr<TransactionCall> call, const std::string& key) {
  std::shared_ptr<OpenTransaction> transaction;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end()) transaction = found->second;
  }
  if (transaction) transaction->end({Errc::TransactionLost, std::string(kAnswerLost)});
  const Index since = call->ticket.since;
  const SteadyTime begun = call->begun;
  around_.propose(executor::PrivateView::question(key, since), begun,
                  std::make_shared<Question>(std::move(call), around_.encoders));
}

void Transactions::open(const std::shared_ptr<TransactionCall>& call, const std::string& key) {
  const auto transaction = std::make_shared<OpenTransaction>(
      ground_, *call, [this, key](const std::optional<Error>& why) { over(key, why); });
  std::optional<Error> refusal;
  {
    const std::lock_guard lock(mutex_);
    if (stopping_)
      refusal = Error{Errc::NotOpen, {}};
    else if (open_.size() >= options_.open_max)
      refusal = Error{Errc::Busy, "too many transactions are open; retry later"};
    else if (ended_.contains(key) || !open_.emplace(key, transaction).second)
      refusal = Error{Errc::TransactionLost, std::string(kUnknown)};  // it came twice
  }
  if (refusal) return refuse(*call, *std::move(refusal));
  ++counts_.opened;
  transaction->run(call);
}

void Transactions::over(const std::string& key, const std::optional<Error>& why) {
  const SteadyTime now = around_.clock.now();
  std::shared_ptr<OpenTransaction> gone;
  const std::lock_guard lock(mutex_);
  const auto found = open_.find(key);
  if (found == open_.end()) return;
  gone = std::move(found->second);
  open_.erase(found);
  // Else nothing has happened, and the same request may come again.
  if (why && !command::ends_transaction(why->code)) return;
  ended_[key] = {now, why};
  ended_order_.emplace_back(now, key);
  while (ended_order_.size() > kEndedMax || ended_order_.front().first + kEndedKept < now) {
    ended_.erase(ended_order_.front().second);
    ended_order_.pop_front();
  }
}

// ---- ends

void Transactions::end_all(const Error& why) {
  std::vector<std::shared_ptr<OpenTransaction>> all;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [key, transaction] : open_) all.push_back(transaction);
  }
  for (const auto& transaction : all) transaction->end(why);
  around_.gate.end_all(why);  // behind it: who waits there finds out why
}

void Transactions::leadership_ended() {
  {
    const std::lock_guard lock(mutex_);
    no_turns_until_ = {};
  }
  end_all(
      {Errc::TransactionLost, "the transaction was rolled back because the leader has changed; retry the transaction"});
}

void Transactions::when_none_writes(std::chrono::nanoseconds within, std::function<void()> then) {
  const SteadyTime now = around_.clock.now();
  std::function<void()> earlier;
  {
    const std::lock_guard lock(mutex_);
    earlier = std::exchange(hand_over_, std::move(then));
    hand_over_at_ = now + within;
    no_turns_until_ = now + within + kHandOverLasts;
  }
  if (earlier) earlier();
  look_at_hand_over(now);
  tick_soon();
}

std::optional<Error> Transactions::refuses_turns() {
  if (std::optional<Error> refusal = around_.refuses_writes()) return refusal;
  const std::lock_guard lock(mutex_);
  if (no_turns_until_ == SteadyTime() || around_.clock.now() >= no_turns_until_) return std::nullopt;
  return Error{Errc::Busy, "a leadership transfer is in progress; retry the transaction"};
}

void Transactions::look_at_hand_over(SteadyTime now) {
  const Gate::Stats gate = around_.gate.stats();
  const bool quiet = !gate.taken && gate.waiting_turns == 0;
  std::function<void()> due;
  {
    const std::lock_guard lock(mutex_);
    if (!hand_over_) return;
    // A COMMIT has left the gate while it still waits for its place in the log, which a transfer would refuse it.
    const bool writers = std::ranges::any_of(
        open_, [](const auto& entry) { return entry.second->is_committing() || entry.second->writes_concurrently(); });
    if ((quiet && !writers) || now >= hand_over_at_) {
      due = std::exchange(hand_over_, nullptr);
      no_turns_until_ = now + kHandOverLasts;
    }
  }
  if (due) due();
}

void Transactions::stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopping_, true)) return;
  }
  loop_.request_stop();
  const Error why{Errc::TransactionLost,
                  "the transaction was rolled back because the leader is shutting down; retry the transaction"};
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
    if (hand_over_) rest.push_back(std::exchange(hand_over_, nullptr));
  }
  for (const auto& work : rest) work();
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
  around_.gate.tick();
  const SteadyTime now = around_.clock.now();
  SteadyTime next = around_.gate.next_deadline();
  std::vector<std::shared_ptr<OpenTransaction>> late, in_time;
  bool handing_over = false;
  {
    const std::lock_guard lock(mutex_);
    handing_over = hand_over_ != nullptr;
    for (const auto& [key, transaction] : open_) {
      const SteadyTime end = transaction->until();
      (end <= now ? late : in_time).push_back(transaction);
      if (end > now) next = std::min(next, end);
    }
  }
  for (const auto& transaction : late) transaction->end({Errc::TransactionTimeout, kTooLong});
  for (const auto& transaction : in_time) transaction->end_if_revoked();
  next = std::min(next, now + look_at_wal(now, in_time));
  look_at_hand_over(now);
  views_.drop_unused(now - kViewsKept);
  around_.pool.drop_unused(now - kViewsKept);
  return handing_over ? std::min(next, now + kQuietLook) : next;
}

// ---- the WAL

// Returns when to look again: within a quarter of a second.
std::chrono::nanoseconds Transactions::look_at_wal(SteadyTime now,
                                                   const std::vector<std::shared_ptr<OpenTransaction>>& open) {
  const WalLimit::Verdict verdict =
      wal_limit_.look({.now = now,
                       .wal_bytes = around_.wal_bytes(),
                       .transactions_read = std::ranges::any_of(open, &OpenTransaction::reads),
                       .oldest_read = around_.pool.stats().oldest_use});
  for (const auto& transaction : open) {
    if (!verdict.roll_back_long_transactions || !transaction->reads()) continue;
    if (now - transaction->opened() < options_.wal_patience) continue;
    transaction->end({Errc::TransactionTimeout,
                      "the transaction was rolled back: the write-ahead log grew too large while it was open"});
  }
  return verdict.look_again;
}

std::vector<TransactionFacts> Transactions::list() const {
  std::vector<std::shared_ptr<OpenTransaction>> all;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [key, transaction] : open_) all.push_back(transaction);
  }
  std::vector<TransactionFacts> facts;
  for (const auto& transaction : all) facts.push_back(transaction->facts());
  return facts;
}

bool Transactions::cancel(const std::string& key) {
  std::shared_ptr<OpenTransaction> transaction;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = open_.find(key); found != open_.end()) transaction = found->second;
  }
  return transaction && transaction->end({Errc::TransactionLost, "the transaction was canceled and rolled back"});
}

Transactions::Stats Transactions::stats() const {
  Stats stats{.opened = counts_.opened,
              .committed = counts_.committed,
              .rolled_back = counts_.rolled_back,
              .timed_out = counts_.timed_out,
              .lost = counts_.lost,
              .busy = counts_.busy,
              .moved = counts_.moved,
              .refused = counts_.refused,
              .conflicts = counts_.conflicts,
              .fallbacks = counts_.fallbacks,
              .gate = around_.gate.stats(),
              .committer = committer_->stats()};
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
