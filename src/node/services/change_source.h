// What the two ways of publishing changes (cdc.cc, changes.cc) both need to know about this node. Any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "base/result.h"
#include "sql/captured_tables.h"

namespace rq::store {
class Store;
}

namespace rq::services {

// The `history` that consumers see: it tells this cluster's indexes from those of any other, such as the one whose
// backup it was restored from. It is the same on all members, of any version, for as long as the cluster exists. For
// that reason it stays 0 in a cluster that was bootstrapped before apply rules 5, until that is recovered.
// None: this node is not a member of a cluster yet.
std::optional<std::uint32_t> public_history(const store::Store& store);

// Reads this node's schema on a thread of the read pool. `done` is called once and must not block.
using UncapturedTables = Result<std::vector<sql::UncapturedTable>>;
void find_uncaptured_tables(store::Store& store, const std::function<void(UncapturedTables)>& done);

}  // namespace rq::services
