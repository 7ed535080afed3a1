// GET /findings (docs/reference/findings.md), and which findings a caller may see there and on other pages.
#pragma once

#include <functional>
#include <string_view>

#include "health/findings.h"
#include "http/api.h"
#include "ops/viewer.h"

namespace rq::ops {

// The pages of `main` show the whole cluster, and those of another `database` only that and the nodes. `with_ok`: also
// what was checked and is in order.
health::Findings findings_for(health::Findings findings, const Viewer& viewer, std::string_view database,
                              bool with_ok = false);

// Collects the statuses of all members now, and calls its argument once, on any thread.
using Survey = std::function<void(std::function<void(const Result<health::Cluster>&)>)>;
void add_findings_page(http::Api& api, Survey survey);

}  // namespace rq::ops
