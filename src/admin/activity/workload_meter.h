// WorkloadMeter: measures what one database on this node spends its clients' time on. Statements and syncs are counted
// where they happen. Waits for locks are sampled, so they cost a request nothing.
//
// Threads: one at a time, which may block.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "activity/blame_rules.h"
#include "activity/console.pb.h"
#include "store/store.h"

namespace rq::activity {

class WorkloadMeter {
 public:
  WorkloadMeter(store::Store& store, const Clock& clock) : store_(store), clock_(clock) {}

  struct Seen {
    bool is_in_use = false;
    pb::Expense holder;  // the transaction with waiters that has held its lock for longest; its texts have values
  };
  Seen sample(std::chrono::nanoseconds interval);  // what it sees now counts for the whole interval
  pb::Workload take();                             // since the last call, without values

 private:
  struct Timed {
    std::uint64_t count = 0, time_us = 0;
    Timed advance(const Histogram& to);  // returns the difference
  };
  bool sample_log();
  bool sample_long_write(const LockWaits& waits, std::size_t queued, std::uint64_t interval_us);
  void add_statements();
  void add_indexes(pb::Expense& expense);

  store::Store& store_;  // outlives this, as does the clock
  const Clock& clock_;
  pb::Workload sum_;  // until take(), statements are shapes, and a plan is the SQL to explain
  std::map<std::string, std::uint64_t> held_us_;  // by TransactionFacts::key
  Timed syncs_, commits_;
  std::int64_t proposals_ = 0;
  // Of the current minute, by statement.
  std::map<std::string, Result<std::vector<std::string>>> advice_;
  std::chrono::nanoseconds advice_time_left_{0};
  SteadyTime advice_until_;
};

}  // namespace rq::activity
