// Invariants, of each pool
//   1. `claimed_` workers have been woken or started and have not yet looked at `ready_`.
//   2. If `ready_` has more tasks than that, no worker is idle, and the timer thread will add one within kPatience.
//   3. Only the timer thread starts workers, because a thread inherits the priority of its creator. The timer thread
//      itself is started by the first task of the process, when no thread has a low priority yet.
#include "base/scheduler.h"

#include <algorithm>
#include <array>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/contain.h"
#include "base/thread_name.h"

namespace rq {
namespace {

constexpr auto kPatience = std::chrono::milliseconds(1);
constexpr auto kIdleMax = std::chrono::seconds(5);
constexpr auto kDelayMax = std::chrono::hours(24 * 365 * 100);  // adding it to the time does not overflow

SteadyTime steady_now() { return std::chrono::steady_clock::now(); }

struct Task {
  std::string name;
  std::function<void()> run;
};

class Threads {
 public:
  class Pool final : public Scheduler {
   public:
    Pool(Threads& threads, bool yields) : threads_(threads), yields_(yields) {}
    Ticket run_after(const char* name, Pause delay, std::function<void()> task) override {
      return threads_.add(*this, delay, {name, std::move(task)});
    }
    void cancel(const Ticket& ticket) override { threads_.remove(ticket); }

   private:
    friend class Threads;
    struct Idle {
      std::condition_variable changed;
      bool woken = false;
    };
    Threads& threads_;
    const bool yields_;
    std::deque<Task> ready_;
    std::vector<Idle*> idle_;  // the last is woken first, so that the others can exit
    std::size_t workers_ = 0, claimed_ = 0;
    SteadyTime add_at_ = SteadyTime::max();  // when a worker is added if tasks still wait
  };

  static Threads& instance() {
    static auto* const threads = new Threads();
    return *threads;
  }
  std::array<Pool, 2> pools{Pool(*this, false), Pool(*this, true)};

 private:
  Scheduler::Ticket add(Pool& pool, Pause delay, Task task) {
    const std::lock_guard lock(mutex_);
    if (!started_) std::thread([this] { run_or_crash("timers", [this] { run_timers(); }); }).detach();
    started_ = true;
    Scheduler::Ticket ticket;
    if (delay > Pause::zero()) {
      ticket = {steady_now() + std::min<Pause>(delay, kDelayMax), ++last_number_};
      timers_.emplace(ticket, std::pair(&pool, std::move(task)));
    } else {
      make_ready(pool, std::move(task));
    }
    if (next_deadline() < wakes_at_) changed_.notify_one();
    return ticket;
  }

  void remove(const Scheduler::Ticket& ticket) {
    Timers::node_type removed;  // destroyed without the lock
    const std::lock_guard lock(mutex_);
    removed = timers_.extract(ticket);
  }

  static void make_ready(Pool& pool, Task task) {
    pool.ready_.push_back(std::move(task));
    if (pool.idle_.empty()) {
      pool.add_at_ = std::min(pool.add_at_, steady_now() + (pool.workers_ == 0 ? Pause::zero() : kPatience));
      return;
    }
    ++pool.claimed_;
    pool.idle_.back()->woken = true;
    pool.idle_.back()->changed.notify_one();
    pool.idle_.pop_back();
  }

  [[nodiscard]] SteadyTime next_deadline() const {
    return std::min(
        {timers_.empty() ? SteadyTime::max() : timers_.begin()->first.due, pools[0].add_at_, pools[1].add_at_});
  }

  [[noreturn]] void run_timers() {
    name_this_thread("timers");
    for (std::unique_lock lock(mutex_);; changed_.wait_until(lock, wakes_at_)) {
      const SteadyTime now = steady_now();
      while (!timers_.empty() && timers_.begin()->first.due <= now) {
        auto [pool, task] = std::move(timers_.extract(timers_.begin()).mapped());
        make_ready(*pool, std::move(task));
      }
      for (Pool& pool : pools)
        if (pool.add_at_ <= now) add_worker(pool, now);
      wakes_at_ = next_deadline();
    }
  }

  // If the system refuses a thread, this is repeated, and the existing workers get to the task in time.
  void add_worker(Pool& pool, SteadyTime now) {
    const auto start = [&] { std::thread([this, &pool] { work(pool); }).detach(); };
    if (pool.ready_.size() > pool.claimed_ && contained("timers", start)) {
      ++pool.workers_;
      ++pool.claimed_;
    }
    pool.add_at_ = pool.ready_.size() > pool.claimed_ ? now + kPatience : SteadyTime::max();
  }

  void work(Pool& pool) {
    if (pool.yields_) yield_to_requests();
    Pool::Idle idle;
    std::unique_lock lock(mutex_);
    do {
      --pool.claimed_;
      while (!pool.ready_.empty()) {
        Task task = std::move(pool.ready_.front());
        pool.ready_.pop_front();
        lock.unlock();
        name_this_thread(task.name.c_str());
        std::exchange(task.run, nullptr)();
        name_this_thread("idle");
        lock.lock();
      }
      idle.woken = false;
      pool.idle_.push_back(&idle);
    } while (idle.changed.wait_for(lock, kIdleMax, [&idle] { return idle.woken; }));
    std::erase(pool.idle_, &idle);
    --pool.workers_;
  }

  using Timers = std::map<Scheduler::Ticket, std::pair<Pool*, Task>>;
  std::mutex mutex_;  // guards the pools and the members below
  std::condition_variable changed_;
  Timers timers_;
  std::uint64_t last_number_ = 0;
  bool started_ = false;
  SteadyTime wakes_at_ = SteadyTime::max();  // the timer thread
};

}  // namespace

Scheduler& shared_threads() { return Threads::instance().pools[0]; }

Scheduler& low_priority_threads() { return Threads::instance().pools[1]; }

}  // namespace rq
