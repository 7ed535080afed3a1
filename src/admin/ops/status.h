// GET /status (docs/reference/status.md#status): the page, and its blocks about the process and this node. Whoever else
// has something to tell writes a block of its own into the same tree.
//
// The page is made anew for each request, on a thread of `workers`: sizes of files are those of this moment, and a disk
// that hangs holds nobody else up.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/json_tree.h"
#include "base/metrics.h"
#include "base/workers.h"
#include "config/options.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::ops {

inline constexpr std::string_view kTooMany = "too many requests wait for the disk";

// Adds the route. `write` puts the blocks into the tree. All that is given outlives the API's server.
void add_status_page(http::Api& api, Workers& workers, Metrics& metrics, std::function<void(JsonTree&)> write);

struct ProcessFacts {
  std::string version, commit, build_time, compiler, architecture;
  std::string executable;  // path
  WallTime started;
};
void put_process(JsonTree& tree, const ProcessFacts& facts, WallTime now);  // build, node, os, runtime
void put_network(JsonTree& tree);                                           // addresses of this machine

// cluster, mux, store and more; little of it before the store is open.
void put_node(JsonTree& tree, const config::Options& options, const database::Node& node);

}  // namespace rq::ops
