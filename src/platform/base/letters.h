// Letters of ASCII, whatever the locale: for names in SQL, HTTP and settings, whose case doesn't count. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace rq {

constexpr char lower_letter(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; }

inline std::string lower_case(std::string_view text) {
  std::string out(text);
  std::ranges::transform(out, out.begin(), lower_letter);
  return out;
}

constexpr bool equal_but_case(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, {}, lower_letter, lower_letter);
}

}  // namespace rq
