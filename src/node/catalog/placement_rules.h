// Which nodes should hold a database, and which should lead it. Every database counts the same, whatever its size or
// its load. Pure.
#pragma once

#include <map>

#include "catalog/reports.h"

namespace rq::catalog {

bool may_vote(const Observed& observed, const NodeId& node);  // a voter of `main`, or a live -database-host
bool has_room(const Catalog& catalog, const Observed& observed, const NodeId& node);

// Brings the entry's nodes in line with its `replicas` and with the members of `main`. A member that is down keeps its
// copies, and an entry keeps its voters rather than have none.
void place(const Catalog& catalog, const Observed& observed, Entry& entry);

// Moves one copy from the fullest node to the emptiest, if they differ by two, all nodes are up and no move is running.
void rebalance(Catalog& catalog, const Observed& observed, const Status& status);

NodeId first_leader(const Catalog& catalog, const Status& status, const Entry& entry);  // one of its voters is live

// Leadership transfers after which no leader has a follower that leads two databases fewer.
std::map<DatabaseId, NodeId> spread_leaders(const Catalog& catalog, const Observed& observed);

}  // namespace rq::catalog
