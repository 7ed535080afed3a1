// Bytes as lower-case hexadecimal digits, two for each. Pure.
#pragma once

#include <string>
#include <string_view>

namespace rq {

inline std::string hex_of(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string out(2 * bytes.size(), '0');
  char* next = out.data();
  for (const char c : bytes) {
    *next++ = kDigits[static_cast<unsigned char>(c) >> 4U];
    *next++ = kDigits[static_cast<unsigned char>(c) & 15U];
  }
  return out;
}

}  // namespace rq
