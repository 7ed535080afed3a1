// Renders a node's status (health/health.proto) as the series rqlite_database_*, rqlite_history_* and rqlite_finding*,
// and as the blocks `database` and `databases` of /status. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/json_tree.h"
#include "health/findings.h"
#include "ops/exposition.h"
#include "ops/viewer.h"

namespace rq::ops {

struct DatabaseFamily {
  std::string_view name;  // after rqlite_database_, without _total
  bool counter = false;
  std::string_view help;
  std::optional<std::int64_t> (*value)(const health::Database&) = nullptr;  // none: no sample
};
// All but `state`, which has a second label, and the histogram.
const std::vector<DatabaseFamily>& database_families();

// Nothing if the cluster has only `main`. A family without samples is left out.
void put_database_metrics(Exposition& out, const health::Node& node, const Viewer& viewer);
void put_history_metrics(Exposition& out, const health::Database& database);
void put_finding_metrics(Exposition& out, const health::Findings& findings);

void put_summary(JsonTree& tree, const health::Database& database);
void put_summary(JsonTree& tree, const health::Node& node);

}  // namespace rq::ops
