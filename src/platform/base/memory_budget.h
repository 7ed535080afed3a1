// MemoryBudget: accounts for the memory that requests, their statements and their results take in this process.
//
// It allocates nothing. Whoever is about to use much memory reserves it first, and the Reservation returns it. Requests
// of up to kUnreservedBytes need no Use::Work, so they never wait.
//
// Shares of the process's memory limit (smaller below 448 MiB); the rest is for caches, the log and the writer:
//   - 1/16 for Use::Buffer: data that can go to disk instead (a result, a body that is still arriving). It never waits;
//     spill when try_resize() fails.
//   - 1/16 for small reservations of Use::Work, the memory that a request cannot do without. They may borrow from the
//     next share while nobody waits for it.
//   - 9/16 for large reservations of Use::Work. One that is alone may have 12/16.
// Waiters of each size class are served in order. A limited number of try_resize() calls may overtake a large one.
// To rule out deadlock, never wait while holding Use::Work.
//
// The other uses bound what is harmless once, but not for each of many connections or databases. Each has a maximum of
// its own, and never waits. What they take together beyond one share is not available to large reservations of Work.
//
// Threads: any. A Reservation or Waiter is used by one thread at a time, and must not outlive its budget.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <mutex>
#include <utility>

#include "base/clock.h"
#include "base/result.h"

namespace rq {

inline constexpr std::size_t kUnreservedBytes = std::size_t{64} << 10;

// Peak memory of a request on the leader, from its arrival until it is applied: the body, the parsed message, the log
// entry and the copies for the peers and SQLite. `items`: its statements and parameters, if they were counted.
std::size_t request_cost(std::size_t body_bytes, std::size_t items = 0);

class MemoryBudget {
 public:
  enum class Use : std::uint8_t {
    Work,
    Buffer,
    SmallRequest,  // 1/8: the heads and bodies of requests that need no Work
    ReadAhead,     // 1/32: large buffers for reading from connections
    Allowance,     // 1/8, but at least 48 MiB: the first MiBs of read statements
    Transaction,   // largest(): the statements of open transactions, at the cost of their commit
    Writer,        // largest(): SQLite's memory on the writers of all databases
  };

  class Reservation {
   public:
    Reservation() = default;                                                     // of no budget: it cannot grow
    Reservation(MemoryBudget& budget, Use use) : budget_(&budget), use_(use) {}  // of 0 bytes; takes no lock
    Reservation(Reservation&& other) noexcept
        : budget_(other.budget_), bytes_(std::exchange(other.bytes_, 0)), use_(other.use_) {}
    Reservation& operator=(Reservation&& other) noexcept;
    ~Reservation() { release(); }

    std::size_t bytes() const { return bytes_; }
    Use use() const { return use_; }
    // False: the memory is not available now, and nothing has changed. Shrinking always succeeds.
    [[nodiscard]] bool try_resize(std::size_t bytes);
    [[nodiscard]] bool try_grow(std::size_t more) { return try_resize(bytes_ + more); }
    // Not of Use::Work. For bytes that exist in any case: it may exceed the maximum, and makes others fail earlier.
    void force_resize(std::size_t bytes);
    void release() {
      if (bytes_ != 0) (void)try_resize(0);
    }

   private:
    friend class MemoryBudget;
    MemoryBudget* budget_ = nullptr;
    std::size_t bytes_ = 0;
    Use use_ = Use::Work;
  };

  // A place in the queue. Destroying it gives up the place; a callback that another thread has begun still runs.
  class Waiter {
   public:
    Waiter() = default;
    Waiter(Waiter&& other) noexcept : budget_(std::exchange(other.budget_, nullptr)), id_(other.id_) {}
    Waiter& operator=(Waiter&& other) noexcept;
    ~Waiter();

   private:
    friend class MemoryBudget;
    Waiter(MemoryBudget& budget, std::uint64_t id) : budget_(&budget), id_(id) {}
    MemoryBudget* budget_ = nullptr;
    std::uint64_t id_ = 0;
  };
  using Granted = std::function<void(Result<Reservation>)>;

  struct Stats {
    std::size_t limit = 0, capacity = 0, work = 0, buffers = 0, other = 0, peak = 0;  // bytes
    std::size_t waiting = 0;
    std::uint64_t waits = 0, refusals = 0;
  };

  explicit MemoryBudget(std::size_t limit) { set_limit(limit); }
  void set_limit(std::size_t limit);  // what the process may use; before anything is reserved

  // Reserves Use::Work. `done` is called once: within this call, or by whichever thread returns memory or calls
  // expire(). That thread may hold any lock, so `done` should only post the result to its own thread.
  // Errors: those of refuse().
  [[nodiscard]] Waiter wait(std::size_t bytes, SteadyTime deadline, Granted done);
  // Fails the waiters whose deadline has passed. For the process's budget, the HTTP server calls it twice a second.
  void expire(SteadyTime now);

  std::size_t largest() const;  // a reservation of Use::Work above it can never succeed
  // Counts a request that is turned away for lack of `bytes`, and returns the error for its client: Errc::TooLarge if
  // they exceed largest(), else Errc::Busy.
  Error refuse(std::size_t bytes);
  // The size for a cache or queue: `usual`, but at most 1/`fraction` of the limit.
  std::size_t scaled(std::size_t usual, std::size_t fraction) const;
  Stats stats() const;

 private:
  struct Queued {
    std::uint64_t id;
    std::size_t bytes;
    SteadyTime deadline;
    Granted done;
  };
  using Queue = std::list<Queued>;
  bool resize(Use use, std::size_t from, std::size_t to, bool force);
  void cancel(std::uint64_t id);
  std::size_t maximum(Use use) const;
  std::size_t& used(Use use) { return used_[static_cast<std::size_t>(use)]; }
  std::size_t other() const;
  bool is_small(std::size_t bytes) const;
  bool fits(std::size_t from, std::size_t to) const;
  bool may_overtake(std::size_t from, std::size_t to);
  void account(std::size_t from, std::size_t to);
  Queue admit();
  void grant(Queue admitted);

  std::size_t limit_ = 0, share_ = 0;
  mutable std::mutex mutex_;  // guards all below
  std::size_t small_ = 0, large_ = 0, peak_ = 0;
  std::array<std::size_t, static_cast<std::size_t>(Use::Writer) + 1> used_{};  // by use, except Work
  Queue small_queue_, large_queue_;
  unsigned overtaken_ = 0;  // times, the first of large_queue_
  std::uint64_t last_id_ = 0, waits_ = 0, refusals_ = 0;
};

// The budget of this process. It is practically unlimited until main() sets the limit.
MemoryBudget& process_budget();

}  // namespace rq
