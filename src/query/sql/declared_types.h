// What a column's declared type, in lower case, means for its values in the JSON of rqlite v10
// (docs/reference/http.md#values). Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace rq::sql {

// How a column's values are shown; follows from its declared type.
enum class Show : std::uint8_t { Plain, Date, Boolean };

// Whether BLOBs are shown as text.
inline bool is_text_like(std::string_view type) {
  if (type.empty() || type == "text" || type == "json") return true;
  static constexpr std::array<std::string_view, 6> kPrefixes = {"varchar",          "varying character", "nchar",
                                                                "native character", "nvarchar",          "clob"};
  return std::ranges::any_of(kPrefixes, [&](std::string_view prefix) { return type.starts_with(prefix); });
}

inline Show show_of(std::string_view type) {
  if (type == "date" || type == "datetime" || type == "timestamp") return Show::Date;
  return type == "boolean" ? Show::Boolean : Show::Plain;
}

}  // namespace rq::sql
