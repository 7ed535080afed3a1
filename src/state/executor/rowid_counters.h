// RowidCounters: gives different rowids to transactions that cannot see each other's rows
// (docs/design/0037-row-locks.md#ids). Uniqueness does not depend on it, because each new row is also locked.
//
// Threads: any. Crash behavior: it stores nothing.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <unordered_map>
#include <unordered_set>

#include "base/clock.h"

namespace rq::executor {

class RowidCounters {
 public:
  explicit RowidCounters(const Clock& clock) : clock_(clock) {}

  // `lowest`: SQLite's choice.
  std::int64_t next(std::uint64_t table, std::int64_t lowest) {
    const std::lock_guard lock(mutex_);
    Counter& counter = counters_[table];
    if (std::max(lowest, counter.last) > INT64_MAX - (2 * kSkipped * kGapSizes)) return lowest;
    const bool skips = !counter.has_issued && clock_.now() < skips_until_;
    counter = {.last = std::max(lowest + (skips ? gap_ : 0), counter.last + 1), .has_issued = true};
    return counter.last;
  }

  void never_issue(std::uint64_t table, std::int64_t rowid) {
    const std::lock_guard lock(mutex_);
    std::int64_t& last = counters_[table].last;
    last = std::max(last, rowid);
  }

  // `kept`: the tables that open transactions use.
  void reset(const std::unordered_set<std::uint64_t>& kept = {}) {
    const std::lock_guard lock(mutex_);
    if (clock_.now() >= skips_until_)
      std::erase_if(counters_, [&](const auto& one) { return !kept.contains(one.first); });
    for (auto& [table, counter] : counters_)
      if (!kept.contains(table)) counter.last = INT64_MIN;  // each table gets only one gap
  }

  // After an election: leaves a gap for the rowids that late replays will bring. Its size depends on the term,
  // because those rowids can themselves follow the gap of the previous leader.
  void expect_replays(std::uint64_t term) {
    const std::lock_guard lock(mutex_);
    counters_.clear();
    gap_ = kSkipped * (1 + static_cast<std::int64_t>(term % kGapSizes));
    skips_until_ = clock_.now() + kReplayTime;
  }

 private:
  static constexpr std::int64_t kSkipped = 1000, kGapSizes = 4;
  static constexpr std::chrono::minutes kReplayTime{1};
  struct Counter {
    std::int64_t last = INT64_MIN;
    bool has_issued = false;
  };

  const Clock& clock_;
  std::mutex mutex_;  // guards the rest
  std::unordered_map<std::uint64_t, Counter> counters_;
  std::int64_t gap_ = 0;
  SteadyTime skips_until_ = SteadyTime::min();
};

}  // namespace rq::executor
