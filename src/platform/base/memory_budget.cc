// Invariants, in shares
//   1. large_ <= 9, or <= 12 if it is a single reservation; small_ + large_ <= max(9, large_) + 1. The other
//      uses stay within their maximum(), except for force_resize().
//   2. The first waiter of each queue does not fit: whoever frees memory or removes a waiter calls admit().
//   3. While a large reservation waits, small ones do not grow beyond their own share.
//   4. Callbacks are called and destroyed without the lock.
#include "base/memory_budget.h"

#include <algorithm>
#include <numeric>
#include <string>

#include "base/assert.h"
#include "base/contain.h"

namespace rq {
namespace {

constexpr std::size_t kShares = 16, kLargeShares = 9, kSingleShares = 12, kBudgetShares = kSingleShares + 2;
constexpr std::size_t kBaseBytes = std::size_t{56} << 20;  // code and caches, which even the smallest node needs
constexpr std::size_t kSmallPerShare = 4;  // the largest small reservation fits into a share so many times
constexpr unsigned kOvertakesMax = 8;
constexpr std::size_t kCopiesOfBody = 5, kBytesPerItem = 320;  // measured: docs/reference/limits.md#memory

std::string mebibytes(std::size_t bytes) { return std::to_string(bytes >> 20) + " MiB"; }

}  // namespace

std::size_t request_cost(std::size_t body_bytes, std::size_t items) {
  return kCopiesOfBody * body_bytes + kBytesPerItem * items;
}

MemoryBudget& process_budget() {
  static auto* const budget = new MemoryBudget(SIZE_MAX / 4);  // never destroyed: detached threads may still use it
  return *budget;
}

MemoryBudget::Reservation& MemoryBudget::Reservation::operator=(Reservation&& other) noexcept {
  if (this == &other) return *this;
  release();
  budget_ = other.budget_;
  bytes_ = std::exchange(other.bytes_, 0);
  use_ = other.use_;
  return *this;
}

bool MemoryBudget::Reservation::try_resize(std::size_t bytes) {
  if (bytes == bytes_) return true;
  if (budget_ == nullptr || !budget_->resize(use_, bytes_, bytes, false)) return false;
  bytes_ = bytes;
  return true;
}

void MemoryBudget::Reservation::force_resize(std::size_t bytes) {
  RQ_ASSERT(use_ != Use::Work);
  if (bytes != bytes_) budget_->resize(use_, std::exchange(bytes_, bytes), bytes, true);
}

MemoryBudget::Waiter& MemoryBudget::Waiter::operator=(Waiter&& other) noexcept {
  Waiter taken(std::move(other));
  std::swap(budget_, taken.budget_);
  std::swap(id_, taken.id_);
  return *this;
}

MemoryBudget::Waiter::~Waiter() {
  if (budget_ != nullptr) budget_->cancel(id_);
}

void MemoryBudget::set_limit(std::size_t limit) {
  limit_ = limit;
  share_ = std::min(limit / kShares, (limit - std::min(kBaseBytes, limit / 2)) / kBudgetShares);
}

std::size_t MemoryBudget::largest() const { return kSingleShares * share_; }

std::size_t MemoryBudget::scaled(std::size_t usual, std::size_t fraction) const {
  return std::min(usual, limit_ / fraction);
}

std::size_t MemoryBudget::maximum(Use use) const {
  switch (use) {
    case Use::Buffer:
      return share_;
    case Use::SmallRequest:
      return limit_ / 8;
    case Use::Allowance:  // on a small node, enough for the reads and the transactions of one database
      return std::max(limit_ / 8, std::size_t{48} << 20);
    case Use::ReadAhead:
      return limit_ / 32;
    case Use::Work:
    case Use::Transaction:
    case Use::Writer:
      break;
  }
  return largest();
}

std::size_t MemoryBudget::other() const {
  return std::accumulate(used_.begin(), used_.end(), std::size_t{0}) - used_[static_cast<std::size_t>(Use::Buffer)];
}

bool MemoryBudget::is_small(std::size_t bytes) const { return bytes <= share_ / kSmallPerShare; }

// Whether a reservation of Use::Work may grow from one size to the other.
bool MemoryBudget::fits(std::size_t from, std::size_t to) const {
  if (to > largest()) return false;
  const std::size_t small = small_ - (is_small(from) ? from : 0);
  const std::size_t large = large_ - (is_small(from) ? 0 : from);
  if (is_small(to))
    return small + to <= share_ || (large_queue_.empty() && small + to + large <= (kLargeShares + 1) * share_);
  if (large + to + other() > largest() + share_) return false;
  if (large == 0 && small <= share_) return true;
  return large + to + std::max(small, share_) <= (kLargeShares + 1) * share_;
}

// A running statement cannot wait, and should not fail only because something is queued. What is large already may
// grow in any case: it ends or fails by itself.
bool MemoryBudget::may_overtake(std::size_t from, std::size_t to) {
  if (is_small(to)) return from != 0 || small_queue_.empty();
  if (!is_small(from) || large_queue_.empty()) return true;
  if (overtaken_ == kOvertakesMax) return false;
  ++overtaken_;
  return true;
}

void MemoryBudget::account(std::size_t from, std::size_t to) {
  (is_small(from) ? small_ : large_) -= from;
  (is_small(to) ? small_ : large_) += to;
  RQ_ASSERT(large_ <= largest());
  RQ_ASSERT(small_ + large_ <= largest() + share_);
  peak_ = std::max(peak_, small_ + large_ + used(Use::Buffer));
}

bool MemoryBudget::resize(Use use, std::size_t from, std::size_t to, bool force) {
  std::unique_lock lock(mutex_);
  if (use == Use::Work) {
    if (to > from && !(fits(from, to) && may_overtake(from, to))) return false;
    account(from, to);
  } else {
    if (to > from && !force && (to > maximum(use) || used(use) - from + to > maximum(use))) return false;
    used(use) = used(use) - from + to;
    peak_ = std::max(peak_, small_ + large_ + used(Use::Buffer));
    if (to > from) return true;  // no waiter fits better than before
  }
  Queue admitted = admit();
  lock.unlock();
  grant(std::move(admitted));
  return true;
}

// Takes the waiters that fit now off their queues, and accounts for them.
MemoryBudget::Queue MemoryBudget::admit() {
  Queue admitted;
  for (Queue* queue : {&large_queue_, &small_queue_}) {
    while (!queue->empty() && fits(0, queue->front().bytes)) {
      account(0, queue->front().bytes);
      admitted.splice(admitted.end(), *queue, queue->begin());
      if (queue == &large_queue_) overtaken_ = 0;
    }
  }
  if (large_queue_.empty()) overtaken_ = 0;
  return admitted;
}

void MemoryBudget::grant(Queue admitted) {
  for (Queued& one : admitted) {
    Reservation reservation(*this, Use::Work);
    reservation.bytes_ = one.bytes;
    (void)contained("memory", [&] { one.done(std::move(reservation)); });  // destructors get here
  }
}

MemoryBudget::Waiter MemoryBudget::wait(std::size_t bytes, SteadyTime deadline, Granted done) {
  if (bytes > largest()) {
    done(fail(refuse(bytes)));
    return {};
  }
  std::unique_lock lock(mutex_);
  const std::uint64_t id = ++last_id_;
  (is_small(bytes) ? small_queue_ : large_queue_).push_back({id, bytes, deadline, std::move(done)});
  Queue admitted = admit();
  if (admitted.empty()) ++waits_;
  lock.unlock();
  grant(std::move(admitted));
  return {*this, id};
}

void MemoryBudget::cancel(std::uint64_t id) {
  Queue canceled;
  std::unique_lock lock(mutex_);
  for (Queue* queue : {&large_queue_, &small_queue_})
    if (const auto found = std::ranges::find(*queue, id, &Queued::id); found != queue->end())
      canceled.splice(canceled.end(), *queue, found);
  Queue admitted = admit();
  lock.unlock();
  grant(std::move(admitted));
}

void MemoryBudget::expire(SteadyTime now) {
  Queue expired;
  std::unique_lock lock(mutex_);
  for (Queue* queue : {&large_queue_, &small_queue_}) {
    for (auto next = queue->begin(); next != queue->end();) {
      const auto one = next++;
      if (one->deadline <= now) expired.splice(expired.end(), *queue, one);
    }
  }
  Queue admitted = admit();
  lock.unlock();
  grant(std::move(admitted));
  for (Queued& one : expired) one.done(fail(refuse(one.bytes)));
}

Error MemoryBudget::refuse(std::size_t bytes) {
  {
    const std::lock_guard lock(mutex_);
    ++refusals_;
  }
  if (bytes <= largest())
    return overloaded("not enough memory: other large requests are in progress; nothing was executed, retry later");
  // A body that is still arriving is refused as soon as it crosses the limit, so its real cost is unknown.
  const std::string allowed = mebibytes(largest());
  const std::string needed = mebibytes(bytes) == allowed ? "" : "at least " + mebibytes(bytes) + ", ";
  return {Errc::TooLarge, "request is too large for the memory of this node: it needs " + needed + "more than the " +
                              allowed + " that one request may use of the limit of " + mebibytes(limit_) +
                              "; split the request, or give the node more memory"};
}

MemoryBudget::Stats MemoryBudget::stats() const {
  const std::lock_guard lock(mutex_);
  return {.limit = limit_,
          .capacity = kBudgetShares * share_,
          .work = small_ + large_,
          .buffers = used_[static_cast<std::size_t>(Use::Buffer)],
          .other = other(),
          .peak = peak_,
          .waiting = small_queue_.size() + large_queue_.size(),
          .waits = waits_,
          .refusals = refusals_};
}

}  // namespace rq
