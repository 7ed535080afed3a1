// Values of the current row, and numbers as JSON: shared by the encoders.
#pragma once

#include <sqlite3.h>

#include <array>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/go_text.h"

namespace rq::sql {

inline std::string_view bytes_of(sqlite3_stmt* statement, int column) {
  const void* data = sqlite3_column_blob(statement, column);
  if (data == nullptr) return "";  // empty, or out of memory: then the next step fails
  return {static_cast<const char*>(data), static_cast<std::size_t>(sqlite3_column_bytes(statement, column))};
}

inline std::string_view text_of(sqlite3_stmt* statement, int column) {
  const auto* data = sqlite3_column_text(statement, column);
  if (data == nullptr) return "";  // as above
  return {reinterpret_cast<const char*>(data), static_cast<std::size_t>(sqlite3_column_bytes(statement, column))};
}

inline void append_integer(std::string& out, std::int64_t value) {
  std::array<char, 24> text;
  const char* const end = std::to_chars(text.data(), text.data() + text.size(), value).ptr;
  out.append(text.data(), static_cast<std::size_t>(end - text.data()));
}

// Always with a decimal point or an exponent, so that it cannot be taken for an integer.
inline void append_real(std::string& out, double number) {
  if (std::isinf(number)) {
    out += number > 0 ? "1e999" : "-1e999";  // JSON parsers read this as infinity
    return;
  }
  const std::size_t begin = out.size();
  append_json_double(out, number);
  if (out.find_first_of(".e", begin) == std::string::npos) out += ".0";
}

}  // namespace rq::sql
