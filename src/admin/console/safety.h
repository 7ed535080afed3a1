// GET /console/api/safety: the findings, and the facts behind the console's Overview page, from one survey of the
// members. A fact that no node has reported is absent. web/pages/overview/verdict.js describes the fields.
//
// The caller sees the same databases as in /findings, and the machines only if it may see the whole cluster.
#pragma once

#include "hosting/part.h"

namespace rq::console {

void add_safety(const hosting::Surroundings& around);

}  // namespace rq::console
