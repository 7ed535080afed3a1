// The findings about a cluster that has no backups, or that has not restored the ones of its predecessor. Pure.
#pragma once

#include "health/findings.h"

namespace rq::health {

void check_backups(Findings& out, const Cluster& cluster, const Group& main);
bool has_abandoned_timeline(const Cluster& cluster);

}  // namespace rq::health
