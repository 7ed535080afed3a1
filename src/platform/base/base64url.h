// Base64 in the form that survives in a URL: with - and _, without padding.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "base/go_text.h"

namespace rq {

inline std::string base64url(std::string_view bytes) {
  std::string out;
  append_base64(out, bytes);
  std::ranges::replace(out, '+', '-');
  std::ranges::replace(out, '/', '_');
  out.erase(out.find_last_not_of('=') + 1);
  return out;
}

}  // namespace rq
