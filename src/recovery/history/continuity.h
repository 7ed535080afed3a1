// How the timelines of an archive follow each other: what a cluster has left behind, which states were never archived,
// and which clusters were restored from which. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "history/rules.h"

namespace rq::history {

// The data that the archive had before this cluster, and that the cluster does not continue: the last restorable
// timeline of each other lineage.
std::vector<const Timeline*> abandoned_timelines(const Catalog& catalog, std::uint64_t cluster);

// The last restorable state of the timelines that the same cluster wrote before this one.
std::optional<Mark> end_before(const Catalog& catalog, const Timeline& timeline);
// The last two restorable states with others between them that were never archived. `before`: from end_before().
// Omits the usual moment between a load and its base.
std::optional<Range> last_gap(Timeline timeline, std::optional<Mark> before);

// The cluster of this timeline, preceded by those from which it was restored, and followed by those that were restored
// or started anew after its end. A drill, which overlaps its source in time, is not a successor.
std::vector<std::uint64_t> line_of_clusters(const Catalog& catalog, const Timeline& timeline);

}  // namespace rq::history
