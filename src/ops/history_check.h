// doctor's findings about point-in-time recovery, from responses that doctor has collected. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ops/doctor.h"
#include "web/client.h"

namespace rq::ops {

struct HistoryStatus {
  std::string node;
  bool leader = false;
  // The body of GET /status?key=history, which is {} on a node without -history. Unset if it could not be read.
  std::optional<std::string> json;
};

// `nodes` begins with the examined node. `from_leader` is its response to GET /db/history, which is used only if the
// leader's status is unknown. Returns nothing if no node is known to archive.
std::vector<Finding> check_history(const std::vector<HistoryStatus>& nodes,
                                   const std::optional<web::Response>& from_leader);

// The `verify` block of a database's leader.
struct TestRestores {
  std::string error;
  std::int64_t last_success_unix = 0, last_duration_ms = 0;
};
Finding check_test_restores(const TestRestores& state);
Finding damage_finding(const std::string& what);

}  // namespace rq::ops
