// What the coordinator does unasked: it completes or abandons creations, completes drops and recoveries, and replaces
// nodes that have gone. Each step follows from the catalog and the reports alone, so a new coordinator continues
// wherever the last one stopped. Pure.
#pragma once

#include <chrono>
#include <cstdint>

#include "catalog/reports.h"

namespace rq::catalog {

inline constexpr std::chrono::seconds kFoundingTimeout{15}, kCreationTimeout{60};
// For nodes beyond a quorum to join a new group; for an election after a recovery.
inline constexpr std::chrono::seconds kPatience{5};

// The next version of the catalog, or `catalog` itself. `random` makes the numbers of recoveries differ among
// databases.
Catalog next_catalog(const Catalog& catalog, const Observed& observed, std::uint64_t random);

// Whether a database lacks a copy that is about to be placed on the node.
bool is_awaited(const Catalog& catalog, const Observed& observed, const NodeId& node);

// Whether no database depends on the node any more.
bool has_left(const Catalog& catalog, const Observed& observed, const NodeId& node);

// Steps that request_rules.h takes too.
void note_cluster(Catalog& catalog, const Observed& observed);
void begin_recovery(Entry& entry);
// Whether a node has a copy from a recovery that the catalog has lost with the quorum of `main`.
bool has_newer_copy(const Observed& observed, const Entry& entry);
void forget(Catalog& catalog, DatabaseId id);
Catalog numbered(const Catalog& before, Catalog after);  // sets the version and Entry::changed, if anything changed

}  // namespace rq::catalog
