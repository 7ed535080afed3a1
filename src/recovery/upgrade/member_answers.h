// What a member of a cluster of ours answers to nodes that still have rqlite's data: who is in this cluster, and
// whether there is a place for them.
#pragma once

#include <cstdint>

#include "database/node.h"

namespace rq::upgrade {

// Once, when the store is open. `cluster_id` as in node.json: the log may have none yet.
void answer_as_member(database::Node& node, std::uint64_t cluster_id, Rng& rng);

}  // namespace rq::upgrade
