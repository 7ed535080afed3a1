// Which requests may be sent to another node after an attempt whose outcome is unknown. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "http/server.h"

namespace rq::relay {

enum class Retry : std::uint8_t {
  Never,
  Read,        // it has no effect
  Idempotent,  // a write that is applied at most once; unless a retry succeeds, the outcome stays unknown
};
Retry retry_of(const http::Request& request);

// Whether its route takes the body as a stream of any size.
bool is_upload(const http::Request& request);

}  // namespace rq::relay
