// The header that tells a client what its failed request did to the database (docs/reference/errors.md).
#pragma once

#include <string>
#include <string_view>

#include "base/error.h"

namespace rq::http {

inline constexpr std::string_view kEffectHeader = "X-Rqlite-Effect";

// A complete header line.
inline std::string effect_header(WriteEffect effect) {
  return std::string(kEffectHeader).append(": ").append(effect_name(effect)).append("\r\n");
}

}  // namespace rq::http
