// Finds the times in which a node had no leader, and combines those of all nodes into incidents. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "activity/diagnosis_rules.h"

namespace rq::activity {

// Watches one node. It ignores the time before a new cluster has its first leader.
class OutageWatch {
 public:
  struct Sample {
    std::int64_t time_ms = 0;
    bool has_leader = false;
    std::uint64_t term = 0;
    std::uint64_t waited_us = 0, failed = 0;  // of the requests that found no leader, since the process started
    std::int64_t silent_ms = 0;               // since a follower last heard its leader
  };
  void restarted(std::int64_t now_ms) { last_ = {.time_ms = now_ms}; }
  void sample(const Sample& now, pb::Workload& out);  // adds to its outages
  [[nodiscard]] bool is_watching() const { return last_.has_value(); }
  [[nodiscard]] bool lacks_leader() const { return last_ && !last_->has_leader; }

 private:
  std::optional<Sample> last_;
  std::int64_t ended_ms_ = 0;
};

// An incident is a time in which most of the `nodes` that report outages were down or had no leader. The outage of
// fewer nodes is an entry of its own, which costs only what their clients waited.
std::vector<Diagnosis> diagnose_outages(const std::vector<pb::Workload>& workloads, int nodes);

}  // namespace rq::activity
