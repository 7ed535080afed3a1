// Trimming, joining and parsing of strings, independent of the locale. Pure.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/assert.h"
#include "base/result.h"

namespace rq {

// Removes `characters` from both ends. The default is ASCII whitespace.
constexpr std::string_view trimmed(std::string_view text, std::string_view characters = " \t\n\v\f\r") {
  text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
  return text.substr(0, text.find_last_not_of(characters) + 1);
}

// Returns what precedes the first `separator`, or all of `text`, and removes that and the separator from `text`.
constexpr std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

// The items of a comma-separated list, trimmed of `characters`. Empty ones are skipped.
inline std::vector<std::string_view> list_items(std::string_view list, std::string_view characters) {
  std::vector<std::string_view> items;
  while (!list.empty())
    if (const std::string_view item = trimmed(take_until(list, ','), characters); !item.empty()) items.push_back(item);
  return items;
}

// The last position up to `at` that is not within a valid UTF-8 sequence. `at` is at least 3, and within `text`.
constexpr std::size_t character_boundary(std::string_view text, std::size_t at) {
  for (std::size_t back = 0; back < 4; ++back)
    if ((static_cast<unsigned char>(text[at - back]) & 0xc0) != 0x80) return at - back;
  return at;
}

// For messages. Empty strings at the start are skipped, so the result cannot always be split again.
template <class Strings>
std::string joined(const Strings& strings, std::string_view separator = ", ") {
  std::string out;
  for (const auto& text : strings) out.append(out.empty() ? "" : separator).append(text);
  return out;
}

// Doubles each `quote` within the text, as CSV and SQL do.
inline std::string enclosed(std::string_view text, char quote) {
  std::string out(1, quote);
  for (const char c : text) out.append(c == quote ? 2 : 1, c);
  return out + quote;
}

// "1 row", "2 rows"
inline std::string counted_text(std::uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

// nullopt unless all of `text` is one number that fits. The syntax is that of std::from_chars, without whitespace, "+"
// or "0x". An integer's base may follow, and is 10 by default.
template <class Number>
std::optional<Number> to_number(std::string_view text, auto... base) {
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base...);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

// The number that up to 8 bytes encode, with the most significant one first.
inline std::uint64_t big_endian(std::string_view bytes) {
  RQ_ASSERT(bytes.size() <= 8);
  std::uint64_t number = 0;
  for (const char byte : bytes) number = (number << 8U) | static_cast<unsigned char>(byte);
  return number;
}

struct PercentOptions {
  bool plus_is_space = false;  // as in a query string
  bool keep_invalid = false;   // a "%" without two hexadecimal digits is copied, and is not an error
};

// Errc::BadRequest for an invalid escape, with the message of Go's net/url.
inline Result<std::string> percent_decode(std::string_view text, PercentOptions options = {}) {
  if (std::ranges::none_of(text, [](char c) { return c == '%' || c == '+'; })) return std::string(text);
  std::string out;
  out.reserve(text.size());
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i] == '+' && options.plus_is_space ? ' ' : text[i];
    } else if (const auto byte = to_number<unsigned>(text.substr(i + 1, 2), 16); byte && i + 2 < text.size()) {
      out += static_cast<char>(*byte);
      i += 2;
    } else if (options.keep_invalid) {
      out += '%';
    } else {
      return fail(Errc::BadRequest, "invalid URL escape \"" + std::string(text.substr(i, 3)) + "\"");
    }
  }
  return out;
}

}  // namespace rq
