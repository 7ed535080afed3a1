// Code points in UTF-8. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

namespace rq {

// The first code point of a text that is not empty, and its size in bytes. A byte that begins none stands for itself.
// The other bytes are not validated; is_utf8() does that.
inline std::pair<char32_t, std::size_t> code_point(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text[0]);
  const std::size_t size = lead < 0xc0 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  if (size == 1 || size > text.size()) return {lead, 1};
  char32_t code = lead & (0x7fU >> size);
  for (const char byte : text.substr(1, size - 1)) code = (code << 6U) | (static_cast<unsigned char>(byte) & 0x3fU);
  return {code, size};
}

inline void append_code_point(std::string& text, char32_t code) {
  const int trailing = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  text += static_cast<char>(trailing == 0 ? code : (0xff80U >> trailing) | (code >> (6 * trailing)));
  for (int i = trailing - 1; i >= 0; --i) text += static_cast<char>(0x80U | ((code >> (6 * i)) & 0x3fU));
}

}  // namespace rq
