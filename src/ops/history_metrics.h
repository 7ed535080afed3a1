// The metrics of point-in-time recovery (docs/metrics.md), derived from the block `history` of /status. Pure.
#pragma once

#include "base/json_tree.h"
#include "ops/exposition.h"

namespace rq::ops {

// Writes nothing if `status` has no such block, as on a node without -history.
void put_history_metrics(Exposition& out, const JsonTree& status);

}  // namespace rq::ops
