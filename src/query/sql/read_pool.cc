#include "sql/read_pool.h"

#include <algorithm>

#include "base/contain.h"

namespace rq::sql {
namespace {
constexpr auto kLongRead = std::chrono::milliseconds(50);
constexpr const char* kNoConnection = "all read connections are in use; retry later";
}  // namespace

PinnedRead::~PinnedRead() {
  if (!reader_) return;
  reader_->end_snapshot();
  pool_->give_back(std::move(reader_), user_);
}

bool PinnedRead::outdated() const {
  const std::lock_guard lock(pool_->mutex_);
  return reader_->file_generation() != pool_->exchanges_;
}

bool ReadPool::free(const std::string& user) const { return !draining_ && has_connection(user); }

bool ReadPool::has_connection(const std::string& user) const { return !exchanging_ && connections_.admits(user); }

Result<std::unique_ptr<Reader>> ReadPool::take_reader(Lock& lock, const std::string& user) {
  connections_.add(user);
  std::unique_ptr<Reader> reader;
  if (!idle_.empty()) {
    reader = std::move(idle_.back().reader);
    idle_.pop_back();
    in_use_.push_back({reader.get(), exchanges_, options_.reader.clock->now()});
    return reader;
  }
  in_use_.push_back({nullptr, exchanges_, options_.reader.clock->now()});  // counts as a reader while it is opened
  ReaderOptions options = options_.reader;
  options.file_generation = exchanges_;
  lock.unlock();
  Result<std::unique_ptr<Reader>> opened = Reader::open(options);
  lock.lock();
  const auto place = std::ranges::find(in_use_, static_cast<Reader*>(nullptr), &InUse::reader);
  if (opened) {
    place->reader = opened->get();
    if (exchanging_) freed_.notify_all();
  } else {
    connections_.remove(user);
    in_use_.erase(place);
    freed_.notify_all();
    ready_.notify_one();
  }
  return opened;
}

void ReadPool::give_back(std::unique_ptr<Reader> reader, const std::string& user) {
  std::unique_ptr<Reader> surplus;
  {
    const std::lock_guard lock(mutex_);
    const auto place = std::ranges::find(in_use_, reader.get(), &InUse::reader);
    const bool current = place->exchanges == exchanges_;
    in_use_.erase(place);
    connections_.remove(user);
    if (current && !stopping_)
      idle_.push_back({std::move(reader), options_.reader.clock->now()});
    else
      surplus = std::move(reader);
    freed_.notify_all();
    if (!queues_.empty()) ready_.notify_one();
  }
}

void ReadPool::begin_exchange() {
  std::deque<Idle> closed;  // outside the lock
  std::unique_lock lock(mutex_);
  exchanging_ = true;
  ++exchanges_;
  closed.swap(idle_);
  // One that is just being opened would show either file.
  freed_.wait(
      lock, [this] { return std::ranges::none_of(in_use_, [](const auto& used) { return used.reader == nullptr; }); });
}

void ReadPool::end_exchange() {
  const std::lock_guard lock(mutex_);
  exchanging_ = false;
  ready_.notify_all();
}

bool ReadPool::drain(std::chrono::milliseconds within) {
  std::unique_lock lock(mutex_);
  // Who has read for so long goes on reading: waiting for it would be in vain.
  const SteadyTime long_ago = options_.reader.clock->now() - kLongRead;
  if (std::ranges::any_of(in_use_, [&](const InUse& used) { return used.since < long_ago; })) return false;
  draining_ = true;
  return freed_.wait_for(lock, within, [this] { return in_use_.empty(); });
}

void ReadPool::admit() {
  const std::lock_guard lock(mutex_);
  draining_ = false;
  ready_.notify_all();
}

void ReadPool::wake_one(const std::string& user) {
  const bool is_shared = working_.has_others(user) || waiting_.has_others(user);
  const unsigned useful = options_.threads_max * (is_shared ? FairShares::kOverdraft : 1);
  if (sleeping_ != 0 && working_.admits(user)) ready_.notify_one();
  if (sleeping_ >= waiting_.total() || running_ >= useful) return;
  if (threads_.post([this] { keep_running("read", [this] { run(); }); })) ++running_;
}

// A job that is refused is destroyed after the lock, because it may give a connection back.
Result<> ReadPool::enqueue(Waiting waiting, const std::string& user) {
  std::list<Waiting> one;
  const bool is_pinned = one.emplace_back(std::move(waiting)).pinned != nullptr;
  const std::lock_guard lock(mutex_);
  if (stopping_) return fail(Errc::NotOpen);
  if (!waiting_.admits(user)) return fail(overloaded("too many reads wait"));
  if (!is_pinned && !free(user)) ++waits_;
  waiting_.add(user);
  std::list<Waiting>& jobs = is_pinned ? queues_[user].pinned : queues_[user].others;
  jobs.splice(jobs.end(), one);
  wake_one(user);
  return {};
}

Result<> ReadPool::submit(Job job, const std::string& user) { return enqueue({.job = std::move(job)}, user); }

Result<> ReadPool::submit_to_keep(KeepingJob job, const std::string& user) {
  return enqueue({.keeps = std::move(job)}, user);
}

Result<PinnedRead> ReadPool::pin(const PinnedRead* replaces) {
  if (replaces == nullptr) return pin_for({});
  std::unique_lock lock(mutex_);
  if (stopping_) return fail(Errc::NotOpen);
  if (!has_connection(replaces->user())) return fail(Errc::Busy, kNoConnection);
  return pin(lock, replaces->user());
}

Result<PinnedRead> ReadPool::pin_for(const std::string& user) {
  std::unique_lock lock(mutex_);
  if (stopping_) return fail(Errc::NotOpen);
  if (!free(user)) return fail(Errc::Busy, kNoConnection);  // the apply thread waits for no reader
  return pin(lock, user);
}

Result<PinnedRead> ReadPool::pin_urgently() {
  std::unique_lock lock(mutex_);
  if (stopping_) return fail(Errc::NotOpen);
  if (exchanging_) return fail(Errc::Busy, "the database is being replaced; retry later");
  return pin(lock, {});
}

Result<PinnedRead> ReadPool::pin(Lock& lock, const std::string& user) {
  RQ_TRY(std::unique_ptr<Reader> reader, take_reader(lock, user));
  lock.unlock();
  if (const Result<> begun = reader->begin_snapshot(); !begun) {
    give_back(std::move(reader), user);
    return fail(begun.error());
  }
  return PinnedRead(*this, std::move(reader), user);
}

Result<> ReadPool::submit_pinned(std::shared_ptr<PinnedRead> pinned, std::function<void(Reader&)> job,
                                 const std::string* user) {
  const std::string name = user != nullptr ? *user : pinned->user();
  return enqueue({.pinned = [pinned = std::move(pinned), job = std::move(job)] { job(pinned->reader()); }}, name);
}

ReadPool::Queues::iterator ReadPool::next_queue() {
  auto next = queues_.upper_bound(served_last_);
  for (std::size_t tried = 0; tried < queues_.size(); ++tried, ++next) {
    if (next == queues_.end()) next = queues_.begin();
    const auto& [user, queue] = *next;
    if (stopping_ || (working_.admits(user) && (!queue.pinned.empty() || free(user)))) return next;
  }
  return queues_.end();
}

// What waits when the pool stops is told so, but for those who have their connection: they are answered.
void ReadPool::run() {
  constexpr auto kThreadKept = std::chrono::seconds(2);  // while it is idle
  std::unique_lock lock(mutex_);
  while (true) {
    ++sleeping_;
    ready_.wait_for(lock, kThreadKept, [this] { return stopping_ || next_queue() != queues_.end(); });
    --sleeping_;
    if (queues_.empty()) break;
    if (const auto next = next_queue(); next != queues_.end()) run_first(next, lock);
  }
  --running_;
}

void ReadPool::run_first(Queues::iterator queue, Lock& lock) {
  const std::string user = served_last_ = queue->first;
  working_.add(user);
  waiting_.remove(user);
  auto& [pinned, others] = queue->second;
  std::list<Waiting>& jobs = pinned.empty() ? others : pinned;
  Waiting waiting = std::move(jobs.front());
  jobs.pop_front();
  if (pinned.empty() && others.empty()) queues_.erase(queue);
  // The end of one user's work can let several others start.
  if (working_.has_others(user) && next_queue() != queues_.end()) ready_.notify_one();
  (void)contained("read", [&] {
    if (waiting.pinned) return lock.unlock(), waiting.pinned();
    auto reader = stopping_ ? Result<std::unique_ptr<Reader>>(fail(Errc::NotOpen)) : take_reader(lock, user);
    lock.unlock();
    run(std::move(waiting), std::move(reader), user);
  });
  if (lock.owns_lock()) lock.unlock();  // after an exception
  waiting = {};
  lock.lock();
  working_.remove(user);
}

void ReadPool::run(Waiting&& waiting, Result<std::unique_ptr<Reader>>&& reader, const std::string& user) {
  if (KeepingJob keeps = std::move(waiting.keeps)) {
    Result<std::shared_ptr<PinnedRead>> kept = reader ? std::make_shared<PinnedRead>(*this, *std::move(reader), user)
                                                      : Result<std::shared_ptr<PinnedRead>>(fail(reader.error()));
    (void)contained("read", [&] { keeps(std::move(kept)); });
    return;
  }
  Job job = std::move(waiting.job);
  (void)contained("read", [&] { reader ? job(reader->get(), nullptr) : job(nullptr, &reader.error()); });
  job = nullptr;
  if (reader) give_back(*std::move(reader), user);
}

void ReadPool::keep_spares(Spares spares) {
  const std::lock_guard lock(mutex_);
  spares_ = spares;
}

void ReadPool::drop_unused(SteadyTime since, std::size_t keep) {
  std::vector<Idle> closed;
  const std::lock_guard lock(mutex_);
  while (idle_.size() > keep && idle_.front().since < since && !spares_.includes(idle_.size(), idle_.front().since)) {
    closed.push_back(std::move(idle_.front()));
    idle_.pop_front();
  }
}

void ReadPool::interrupt_readers() {
  for (const InUse& used : in_use_)
    if (used.reader != nullptr) used.reader->interrupt();
}

void ReadPool::interrupt() {
  const std::lock_guard lock(mutex_);
  interrupt_readers();
}

void ReadPool::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    interrupt_readers();
    ready_.notify_all();
  }
  threads_.stop();
  const std::lock_guard lock(mutex_);
  idle_.clear();
}

ReadPool::Stats ReadPool::stats() const {
  const std::lock_guard lock(mutex_);
  return {.connections = idle_.size() + in_use_.size(),
          .busy = in_use_.size(),
          .waiting = waiting_.total(),
          .waits = waits_,
          .oldest_use = in_use_.empty() ? SteadyTime::max() : in_use_.front().since};
}

}  // namespace rq::sql
