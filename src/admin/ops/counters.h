// GET /debug/vars (docs/reference/status.md#debugvars), and what else is looked up when somebody asks.
#pragma once

#include <string>
#include <vector>

#include "base/metrics.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::ops {

// `command_line`: the words that the process was started with. The others outlive the API's server.
void add_debug_vars(http::Api& api, Metrics& metrics, const database::Node& node,
                    std::vector<std::string> command_line);

// Counters whose truth is kept elsewhere: log, database, peers.
void refresh_counters(Metrics& metrics, const database::Node& node);

// The members of Go's runtime.MemStats, with what malloc and the kernel say; those of its collector are 0.
std::string memstats_json();

}  // namespace rq::ops
