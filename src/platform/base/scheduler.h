// Scheduler: runs tasks after a delay. Loop and Workers are built on it, so background work owns no threads.
//
// The process has one pool of threads for each priority. A task may block for any time: while other tasks wait, one
// thread is added per millisecond. A thread exits when it has been idle for a few seconds.
//
// Threads: any. A task never runs inside a call of the scheduler.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>

namespace rq {

using Pause = std::chrono::nanoseconds;

class Scheduler {
 public:
  struct Ticket {
    std::chrono::steady_clock::time_point due;
    std::uint64_t number = 0;
    auto operator<=>(const Ticket&) const = default;
  };
  // `task` must not throw. Tasks that are due may run at the same time. The thread is called `name` meanwhile.
  virtual Ticket run_after(const char* name, Pause delay, std::function<void()> task) = 0;
  virtual void cancel(const Ticket& ticket) = 0;  // a task that is already due may still run

 protected:
  ~Scheduler() = default;
};

// These are never destroyed.
Scheduler& shared_threads();
Scheduler& low_priority_threads();  // for long work that must leave the processors to requests

}  // namespace rq
