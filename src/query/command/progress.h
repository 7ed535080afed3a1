// Progress: which statement of a request is running, and what each of them has cost so far. The code that runs the
// request reports to it; statistics, the slow log and the list of running statements read it. It never influences a
// result, except that a read can be canceled through it.
//
// A statement that runs again (an entry is repeated, a read moves to the pool) adds to its time.
// Threads: one at a time runs the request. statement(), running_since(), cancel() and canceled() from any.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "command/outcome.h"

namespace rq::command {

class Progress {
 public:
  struct Cost {
    bool ran = false;
    Tally tally;  // of its last run
    std::chrono::nanoseconds time{0};
  };

  // Ends the running statement, if any, and begins the one at this position of the request. Its result will be
  // appended to `outcome`.
  void begin(int statement, const Outcome& outcome, SteadyTime now) {
    end(outcome, now);
    elements_ = outcome.tallies.size();
    statement_.store(statement, std::memory_order_relaxed);
    since_.store(now, std::memory_order_relaxed);
  }
  // Ends the running statement, if any.
  void end(const Outcome& outcome, SteadyTime now) {
    const std::optional<SteadyTime> since = running_since();
    if (!since) return;
    since_.store(kIdle, std::memory_order_relaxed);
    const auto position = static_cast<std::size_t>(statement());
    if (position > rest_.size()) rest_.resize(position);
    Cost& cost = position == 0 ? first_ : rest_[position - 1];
    const std::size_t elements = outcome.tallies.size();
    cost = {true, elements > elements_ ? outcome.tallies[elements - 1] : Tally(), cost.time + (now - *since)};
  }

  Cost cost(int statement) const {
    const auto position = static_cast<std::size_t>(statement);
    return position == 0 ? first_ : position <= rest_.size() ? rest_[position - 1] : Cost();
  }

  int statement() const { return statement_.load(std::memory_order_relaxed); }  // the one that was begun last, or 0
  std::optional<SteadyTime> running_since() const {
    const SteadyTime since = since_.load(std::memory_order_relaxed);
    return since == kIdle ? std::nullopt : std::optional(since);
  }

  // Only this statement is affected, not those after it; kAll: the running one and all after it.
  static constexpr int kAll = -1;
  void cancel(int statement) { canceled_.store(statement, std::memory_order_relaxed); }
  bool canceled() const {
    const int which = canceled_.load(std::memory_order_relaxed);
    return which == kAll || which == statement();
  }

 private:
  static constexpr int kNone = -2;
  static constexpr SteadyTime kIdle = SteadyTime::max();

  std::atomic<int> statement_{0}, canceled_{kNone};
  std::atomic<SteadyTime> since_{kIdle};
  std::size_t elements_ = 0;  // of the outcome when the statement began
  Cost first_;                // most requests have one statement: no allocation
  std::vector<Cost> rest_;
};

// One run of a request that reports to a Progress, or to none. However the run ends, its last statement is ended.
class ProgressScope {
 public:
  ProgressScope(Progress* progress, const Outcome& outcome, const Clock& clock)
      : progress_(progress), outcome_(outcome), clock_(clock) {}
  ~ProgressScope() { end(); }
  ProgressScope(const ProgressScope&) = delete;
  ProgressScope& operator=(const ProgressScope&) = delete;

  void begin(int statement) const {
    if (progress_ != nullptr) progress_->begin(statement, outcome_, clock_.now());
  }
  void end() const {
    if (progress_ != nullptr && progress_->running_since()) progress_->end(outcome_, clock_.now());
  }

 private:
  Progress* const progress_;
  const Outcome& outcome_;
  const Clock& clock_;
};

}  // namespace rq::command
