// The part of diagnose() that is about databases. The same rules apply to `main` and to the others.
#pragma once

#include <cstdint>

#include "health/findings.h"

namespace rq::health {

void check_databases(Findings& out, const Cluster& cluster);

inline bool is_near(std::int64_t used, std::int64_t limit) { return limit > 0 && used >= limit - limit / 10; }

}  // namespace rq::health
