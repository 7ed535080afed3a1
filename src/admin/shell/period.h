// A past period as people type it for .slow (docs/operate/monitoring.md). It depends only on the local time zone.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::shell {

struct Period {
  std::int64_t from = 0, to = 0;  // Unix seconds
};

// Errc::BadRequest: the detail has examples of the valid forms.
Result<Period> parse_period(std::string_view typed, std::int64_t now);

std::string local_time_text(std::int64_t unix_seconds, const char* format);  // as strftime(3)

}  // namespace rq::shell
