// GET /metrics (docs/reference/metrics.md names every family). Asks what it shows; nothing is kept between two calls
// but when the process began.
//
// The page of a database besides `main` labels every sample with its name, and has no facts of the process.
//
// The page is made on a thread of `workers`: it reads a few files and asks SQLite for its sizes.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/workers.h"
#include "database/node.h"
#include "health/cluster.h"
#include "http/api.h"
#include "http/server.h"
#include "ops/viewer.h"
#include "replica/replica.h"

namespace rq::ops {

struct MetricsSources {
  const database::Node& node;
  http::Api& api;
  const http::Server& server;
  Workers& workers;
  Metrics& counters;
  std::string commit;
  WallTime started;
  std::function<health::Cluster()> cluster;  // with this node's present status; null: no series come from it
};

// What `sources` names must outlive the API's server.
void add_metrics_page(const MetricsSources& sources);

// `view`: of the replica, fresh; nullopt: the store isn't open, its families are left out.
std::string metrics_text(const MetricsSources& sources, const std::optional<replica::View>& view, const Viewer& viewer);

// The name of a counter of /debug/vars at /metrics, without `_total`: rqlite_vars_MAP_KEY. Whether it only grows.
std::string counter_name(std::string_view map, std::string_view key);
bool only_grows(std::string_view map, std::string_view key);

}  // namespace rq::ops
