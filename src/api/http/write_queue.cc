#include "http/write_queue.h"

#include <algorithm>
#include <future>

#include "base/contain.h"
#include "base/digest.h"
#include "base/log.h"

namespace rq::http {
namespace {

constexpr auto kLook = std::chrono::milliseconds(50);
constexpr auto kRetryEvery = std::chrono::seconds(1);
constexpr auto kSpaceRetryMax = std::chrono::minutes(5);
constexpr auto kStopWithoutLeader = std::chrono::seconds(2);  // an election takes less
constexpr auto kLogStopEvery = std::chrono::seconds(2);
constexpr std::size_t kBatchBytes = 1u << 20;
constexpr auto kUnknownFor = std::chrono::minutes(5);
constexpr std::size_t kCallersKnown = 1000;

bool same_caller(const Credentials& one, const Credentials& other) {
  return one.username == other.username && one.password == other.password;
}

}  // namespace

// One batch as the backend sees it.
class WriteQueue::BatchCall final : public SqlCall {
 public:
  void done(SqlReply&& reply) override { promise.set_value(std::move(reply)); }
  bool canceled() const override { return false; }
  std::promise<SqlReply> promise;
};

WriteQueue::WriteQueue(const QueueOptions& options, Backend& backend, Clock& clock, Metrics& metrics)
    : options_(options), backend_(backend), clock_(clock), metrics_(metrics),
      sequence_(clock.wall().time_since_epoch().count()), id_(options.name + " " + std::to_string(sequence_)) {}

WriteQueue::~WriteQueue() { stop(std::chrono::milliseconds(0)); }

Result<std::int64_t> WriteQueue::add(google::protobuf::RepeatedPtrField<pb::Statement>& statements,
                                     const Credentials& credentials, const Done& done,
                                     MemoryBudget::Reservation* memory) {
  Item item{.credentials = credentials, .since = clock_.now()};
  for (const pb::Statement& statement : statements) {
    item.bytes += statement.ByteSizeLong();
    item.alone |= options_.alone && options_.alone(statement.sql());
  }
  if (item.bytes > options_.bytes_max) return fail(Errc::TooLarge, "request too large for the write queue");
  const std::lock_guard lock(mutex_);
  if (stopping_) return fail(Errc::NotOpen);
  if (items_.size() >= options_.capacity || bytes_ + item.bytes > options_.bytes_max)
    return fail(Errc::Busy, "write queue is full");
  if (const Aside* aside = aside_of(credentials);
      aside != nullptr &&
      (aside->items.size() >= options_.capacity || aside->bytes + item.bytes > options_.bytes_max / 4))
    return fail(Errc::Busy, "write queue is full: the leader does not recognize user " + credentials.username);
  item.statements = std::move(statements);
  if (memory != nullptr && memory->bytes() != 0)
    item.memory = std::make_shared<MemoryBudget::Reservation>(std::move(*memory));
  item.done = done;
  item.sequence = ++sequence_;
  bytes_ += item.bytes;
  metrics_.counter("queue", "objects_rx").add(item.statements.size());
  items_.push_back(std::move(item));
  // The loop pauses by the first item's time; only a new first, a full batch or a checkpoint need wake it.
  if (items_.size() == 1 || items_.size() >= options_.batch_size || items_.back().statements.empty())
    loop_.wake();
  return items_.back().sequence;
}

std::size_t WriteQueue::waiting() const {
  const std::lock_guard lock(mutex_);
  return items_.size();
}

std::int64_t WriteQueue::written_sequence() const {
  const std::lock_guard lock(mutex_);
  return written_;
}

std::vector<WriteQueue::Item> WriteQueue::form_batch(std::deque<Item>& from, std::size_t& bytes) const {
  std::vector<Item> batch;
  std::size_t size = 0;
  const std::uint64_t sent = from.empty() ? 0 : from.front().once.batch();
  while (!from.empty() && (sent != 0 || batch.size() < options_.batch_size)) {
    const Item& next = from.front();
    if (next.once.batch() != sent) break;
    const bool same = batch.empty() || same_caller(next.credentials, batch.front().credentials);
    if (sent == 0 && !batch.empty() && (!same || next.alone || batch.back().alone || size + next.bytes > kBatchBytes))
      break;
    size += next.bytes;
    batch.push_back(std::move(from.front()));
    from.pop_front();
  }
  bytes -= size;
  return batch;
}

std::vector<WriteQueue::Item> WriteQueue::take_batch(Pause& pause) {
  while (true) {
    const SteadyTime now = clock_.now();
    const auto next = std::ranges::min_element(aside_, {}, &Aside::again);
    if (next != aside_.end() && (stopping_ || now >= next->again)) return form_batch(next->items, next->bytes);
    const SteadyTime aside = next == aside_.end() ? SteadyTime::max() : next->again;
    if (items_.empty()) {
      pause = aside == SteadyTime::max() ? Loop::kUntilWoken : aside - now;
      return {};
    }
    const SteadyTime due = items_.front().since + std::chrono::duration_cast<SteadyTime::duration>(options_.timeout);
    const bool full = items_.size() >= options_.batch_size;
    const bool checkpoint = std::ranges::any_of(items_, [](const Item& item) { return item.statements.empty(); });
    if (!full && !checkpoint && !stopping_ && now < due) {
      pause = std::min(due, aside) - now;
      return {};
    }
    metrics_.counter("queue", full ? "num_flush" : "num_timeout").add();
    std::vector<Item> batch = form_batch(items_, bytes_);
    Aside* earlier = aside_of(batch.front().credentials);
    if (earlier == nullptr) return batch;
    for (Item& item : batch) {
      earlier->bytes += item.bytes;
      earlier->items.push_back(std::move(item));
    }
  }
}

WriteQueue::Aside* WriteQueue::aside_of(const Credentials& who) {
  const auto found = std::ranges::find_if(aside_, [&](const Aside& one) { return same_caller(one.who, who); });
  return found == aside_.end() ? nullptr : &*found;
}

bool WriteQueue::set_aside(const Credentials& who, std::vector<Item>& batch) {
  const SteadyTime now = clock_.now();
  Aside* aside = aside_of(who);
  if (aside == nullptr) aside = &aside_.emplace_back(Aside{.who = who, .items = {}, .until = now + kUnknownFor});
  for (; !batch.empty(); batch.pop_back()) {  // in front of what came since
    aside->bytes += batch.back().bytes;
    aside->items.push_front(std::move(batch.back()));
  }
  aside->again = now + kRetryEvery;
  if (!stopping_ && now < aside->until) {
    if (aside->items.empty()) known(who);  // all were told
    return true;
  }
  std::ranges::move(aside->items, std::back_inserter(batch));
  aside->items.clear();
  known(who);
  return false;
}

// Nothing of his is refused any more, or left: the rest goes at once.
void WriteQueue::known(const Credentials& who) {
  Aside* aside = aside_of(who);
  if (aside == nullptr) return;
  aside->again = {};
  if (aside->items.empty()) aside_.erase(aside_.begin() + (aside - aside_.data()));
}

Pause WriteQueue::pass() {
  std::unique_lock lock(mutex_);
  Pause until_due = Loop::kUntilWoken;
  while (true) {
    std::vector<Item> batch = take_batch(until_due);
    if (batch.empty()) break;
    const Credentials who = batch.front().credentials;
    Sent sent = Sent::Later;
    constexpr int kQuickRetries = 5;  // during a shutdown; each one is logged
    for (int quick = 0;;) {
      lock.unlock();
      const bool in_time = keep_waiting();
      const SteadyTime began = clock_.now();
      if (in_time) sent = send(batch);
      // An attempt that does not fit has blocked all other writes while it ran.
      const auto pause = std::clamp<std::chrono::nanoseconds>((waits_for_space_ ? 9 : 0) * (clock_.now() - began),
                                                              kRetryEvery, kSpaceRetryMax);
      lock.lock();
      if (!in_time || sent != Sent::Later) break;
      const bool stopping = stopping_;
      const bool soon = stopping && ++quick <= kQuickRetries;
      changed_.wait_for(lock, soon ? kLook : pause, [&] { return stopping_ != stopping; });
    }
    if (sent == Sent::Unknown) {
      if (set_aside(who, batch)) continue;
      dropped_ = dropped_ || stopping_;
      log::error(
          "http",
          std::to_string(batch.size()) + " queued write requests from user " + who.username +
              " were dropped because the leader does not recognize that user; use the same -auth file on all nodes");
      lock.unlock();
      for (Item& item : batch)
        if (item.done) item.done(fail({Errc::Unauthorized, {}, item.open ? WriteEffect::Unknown : WriteEffect::None}));
      lock.lock();
      continue;
    }
    known(who);
    if (batch.empty()) continue;  // its fate is open, and all were told
    if (sent != Sent::Yes) {
      const bool open = batch.front().open;
      dropped_ = true;
      log::error("http", std::to_string(batch.size()) + " queued write requests " +
                             (open ? "may not have been" : "were not") + " executed before shutdown");
      lock.unlock();
      give_up_waiting(batch, {Errc::NotOpen, {}, open ? WriteEffect::Unknown : WriteEffect::None});
      lock.lock();
      continue;
    }
    written_ = batch.back().sequence;
    lock.unlock();
    for (Item& item : batch)
      if (item.done) item.done(Applied{item.sequence, item.rolled_back});
    lock.lock();
  }
  drained_ = stopping_;
  changed_.notify_all();
  return until_due;
}

bool WriteQueue::keep_waiting() {
  SteadyTime stop_by;
  {
    const std::lock_guard lock(mutex_);
    if (!stopping_) return true;
    stop_by = stop_by_;
  }
  const SteadyTime now = clock_.now();
  if (backend_.has_leader()) leader_seen_ = now;
  gave_up_ = gave_up_ || now >= stop_by || now - leader_seen_ >= kStopWithoutLeader;
  if (!gave_up_ && now - logged_wait_ >= kLogStopEvery) {
    logged_wait_ = now;
    log::warn("http", "shutdown is waiting for queued writes to be committed; .activity in the shell shows any write "
                      "that blocks them");
  }
  return !gave_up_;
}

// After an exception nobody knows what became of it: who waits is told so, what was taken on is tried again.
WriteQueue::Sent WriteQueue::send(std::vector<Item>& batch) {
  Sent sent = Sent::Later;
  if (contained("queue", [&] { sent = send_once(batch); })) return sent;
  give_up_waiting(batch, {Errc::Internal, "the write failed with an internal error, and its outcome is unknown"});
  return batch.empty() ? Sent::Yes : Sent::Later;
}

// Batches of one caller are done one after the other: their key is the same, their numbers rise. A caller who is
// forgotten gets another key later.
const pb::Once& WriteQueue::once_of(std::vector<Item>& batch) {
  if (batch.front().once.batch() != 0) return batch.front().once;
  if (callers_.size() >= kCallersKnown) callers_.clear();
  const Credentials& who = batch.front().credentials;
  std::string& key = callers_[{who.username, who.password}];
  if (key.empty()) key = Digest::of(id_ + " " + std::to_string(batch.front().sequence));
  for (Item& item : batch) {
    item.once.set_key(key);
    item.once.set_batch(static_cast<std::uint64_t>(batch.back().sequence));
  }
  return batch.front().once;
}

WriteQueue::Sent WriteQueue::send_once(std::vector<Item>& batch) {
  auto call = std::make_shared<BatchCall>();
  call->request.set_kind(pb::Request::EXECUTE);
  call->request.set_transaction(options_.transaction);
  for (const Item& item : batch) call->request.mutable_statements()->MergeFrom(item.statements);
  const int statements = call->request.statements_size();
  if (statements == 0) return Sent::Yes;  // checkpoints only
  *call->request.mutable_once() = once_of(batch);
  call->routing.credentials = batch.front().credentials;
  auto future = call->promise.get_future();
  backend_.sql(call);
  while (future.wait_for(kLook) != std::future_status::ready) {
    if (keep_waiting()) continue;
    for (Item& item : batch) item.open = true;
    return Sent::Later;  // the process ends
  }
  const SqlReply reply = future.get();
  waits_for_space_ = reply.failure && reply.failure->code == Errc::NoSpace;
  metrics_.counter("http", "queued_executions_num_stmts_tx").add(statements);
  if (!reply.failure) {
    metrics_.counter("http", "queued_executions_ok").add();
    metrics_.counter("queue", "objects_tx").add(statements);
    note_rollback(reply, batch);
    return Sent::Yes;
  }
  const bool once = call->request.has_once();  // else some node doesn't know that yet
  const Errc code = reply.failure->code;
  const bool for_good = code == Errc::TooLarge || code == Errc::BadRequest || code == Errc::Unsupported;
  note_failure(reply, for_good);
  const bool was_open = batch.front().open;
  if (for_good) {  // else all behind it would wait for ever
    give_up_waiting(batch, was_open ? Error{code, reply.failure->detail} : *reply.failure);
    batch.clear();
    return Sent::Yes;
  }
  if (code == Errc::Unauthorized) {
    if (!was_open) give_up_waiting(batch, *reply.failure);
    return Sent::Unknown;
  }
  const bool had_no_effect = reply.failure->effect == WriteEffect::None;
  if (!had_no_effect && once)
    for (Item& item : batch) item.open = true;
  else if (!had_no_effect)
    give_up_waiting(batch, *reply.failure);
  return batch.empty() ? Sent::Yes : Sent::Later;
}

void WriteQueue::give_up_waiting(std::vector<Item>& batch, const Error& why) {
  std::erase_if(batch, [&](const Item& item) {
    if (!item.done || item.statements.empty()) return false;
    item.done(fail(why));
    return true;
  });
}

// SQLite's message is left out, because it can contain the values of the statements.
void WriteQueue::note_rollback(const SqlReply& reply, std::vector<Item>& batch) {
  const bool failed = reply.rendered_error || !reply.outcome.error.empty();
  const bool refused = failed && reply.outcome.error_effect == WriteEffect::None;
  if (!reply.outcome.rolled_back && !refused) return;
  // A request that has a batch of its own may have committed a part itself.
  const bool whole = refused || (options_.transaction && !batch.front().alone);
  for (Item& item : batch)
    if (!item.statements.empty()) item.rolled_back = whole ? WriteEffect::None : WriteEffect::Unknown;
  metrics_.counter("http", "queued_executions_rolled_back").add();
  log::error("http", "a batch of queued writes was rolled back because one of its statements failed, requests=" +
                         std::to_string(batch.size()));
}

void WriteQueue::note_failure(const SqlReply& reply, bool for_good) {
  metrics_.counter("http", "queued_executions_failed").add();
  const char* kind = "queued_executions_unknown_error";
  if (reply.failure->code == Errc::LeaderNotFound) kind = "queued_executions_no_leader";
  if (reply.failure->code == Errc::NotLeader) kind = "queued_executions_not_leader";
  if (reply.failure->code == Errc::LeadershipLost) kind = "queued_executions_leadership_lost";
  metrics_.counter("http", kind).add();
  if (for_good)
    log::error("http", "execute queue write refused, its statements are dropped: " + reply.failure->text());
  else
    log::warn("http", "execute queue write failed, will retry: " + reply.failure->text());
}

bool WriteQueue::stop(std::chrono::milliseconds within) {
  {
    std::unique_lock lock(mutex_);
    if (!stopping_) {
      stopping_ = true;
      leader_seen_ = logged_wait_ = clock_.now();
      stop_by_ = clock_.now() + within;
      changed_.notify_all();
      loop_.wake();
    }
    changed_.wait(lock, [this] { return drained_; });
  }
  loop_.stop();
  return !dropped_;
}

}  // namespace rq::http
