// The Retry-After header of a response (RFC 9110 section 10.2.3). Pure.
#pragma once

#include <chrono>

#include "base/clock.h"
#include "web/client.h"

namespace rq::web {

// How long to wait; 0 if the header is missing, malformed or in the past. A date is compared with the response's Date
// header if it has one, so that the two clocks need not agree, and otherwise with `now`.
std::chrono::seconds retry_after(const Response& response, WallTime now);

}  // namespace rq::web
