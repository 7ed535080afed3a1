// VirtualScheduler: runs tasks on the test's thread, in the order of a clock that moves only when the test says so.
#pragma once

#include <algorithm>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/scheduler.h"

namespace rq {

class VirtualScheduler final : public Scheduler, public Clock {
 public:
  Ticket run_after(const char* /*name*/, Pause delay, std::function<void()> task) override {
    const Ticket ticket{now_ + std::max(delay, Pause::zero()), ++last_number_};
    tasks_.emplace(ticket, std::move(task));
    return ticket;
  }
  void cancel(const Ticket& ticket) override { tasks_.erase(ticket); }
  [[nodiscard]] SteadyTime now() const override { return now_; }
  [[nodiscard]] WallTime wall() const override { return WallTime(now_.time_since_epoch()); }

  void advance(Pause time = {}) {
    const SteadyTime end = now_ + time;
    while (!tasks_.empty() && tasks_.begin()->first.due <= end) {
      const auto next = tasks_.extract(tasks_.begin());
      now_ = next.key().due;
      next.mapped()();
    }
    now_ = end;
  }
  [[nodiscard]] std::size_t pending() const { return tasks_.size(); }

 private:
  SteadyTime now_{std::chrono::hours(1)};
  std::uint64_t last_number_ = 0;
  std::map<Ticket, std::function<void()>> tasks_;
};

}  // namespace rq
