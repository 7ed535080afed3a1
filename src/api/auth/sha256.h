// SHA-256 of a few bytes, for the secret of each request. Pure.
#pragma once

#include <array>
#include <initializer_list>
#include <string_view>

namespace rq::auth {

using Digest = std::array<unsigned char, 32>;

Digest sha256(std::initializer_list<std::string_view> parts);  // of their concatenation

inline std::string_view bytes_of(const Digest& digest) {
  return {reinterpret_cast<const char*>(digest.data()), digest.size()};
}

}  // namespace rq::auth
