// Adds up the entries of the activity record, and ranks and words the causes of a slow period. Pure.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "activity/console.pb.h"

namespace rq::activity {

inline constexpr std::int64_t kMinuteMs = 60'000, kHourMs = 60 * kMinuteMs;
inline constexpr std::uint64_t kSlowSyncUs = 10'000;  // also of a commit
inline constexpr std::uint64_t kLongUs = 1'000'000;
inline constexpr int kExpensesKept = 20;  // of a minute, and of a diagnosis
inline constexpr int kExpensesSummed = 200;

inline std::int64_t minute_of(std::int64_t time_ms) { return time_ms / kMinuteMs * kMinuteMs; }
inline std::uint64_t whole_us(std::chrono::nanoseconds time) { return static_cast<std::uint64_t>(time.count() / 1000); }
std::string rounded_time(std::uint64_t microseconds);

// An estimate of the time that clients have lost, by which everything is ranked.
std::uint64_t cost_us(const pb::Expense& expense);
inline std::pair<bool, std::uint64_t> rank_of(const pb::Expense& one) { return {one.is_problem(), cost_us(one)}; }
bool is_selective_scan(const pb::Expense& expense);  // it needs few of the many rows that it reads

// Expenses with the same kind, user and statements become one.
void add_expense(pb::Workload& sum, const pb::Expense& more);
void add_outage(pb::Workload& sum, const pb::Outage& more);  // extends the last one if it can
void add_workload(pb::Workload& sum, const pb::Workload& more, int expenses_max);
void keep_worst(pb::Workload& workload, int expenses_max);  // and sorts them
// A slow statement can also be a long write or a lock holder. Only its worst expense remains a problem.
void count_problems_once(pb::Workload& workload);

// Several members have records of a leader. Returns the most complete one of each node.
std::vector<pb::Workload> best_copies(const std::vector<pb::Workload>& copies);

struct Diagnosis {
  pb::Expense expense;
  std::string kind, summary, advice;
};
Diagnosis diagnose_statement(const pb::Expense& one);
std::vector<Diagnosis> diagnose(const std::vector<pb::Workload>& workloads);  // the worst first

}  // namespace rq::activity
