// Decides which causes of the activity record are problems, as opposed to ordinary work. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "activity/diagnosis_rules.h"

namespace rq::activity {

// Sets `is_problem` and `timeline` in one minute of one node. Each minute is judged alone, so that a long period
// neither hides an incident nor adds ordinary work up to one.
void judge_minute(pb::Workload& minute);

struct Verdict {
  std::string text;
  std::vector<Diagnosis> causes;  // the problems and then the others, each by cost
  std::int64_t step_ms = kMinuteMs;
  std::vector<std::uint64_t> lost_us, ordinary_us;  // for each step of the period
};
struct Reporters {
  int with_outages = 0;  // nodes whose release records them
  int silent = 0;
};
// `workloads`: one for each node.
Verdict verdict_of(std::vector<pb::Workload> workloads, const pb::Period& period, Reporters reporters);

}  // namespace rq::activity
