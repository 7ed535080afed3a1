// The names of databases (docs/develop/databases.md). Pure.
#pragma once

#include <algorithm>
#include <string_view>

namespace rq {

inline constexpr std::string_view kMainDatabase = "main";

// [a-z][a-z0-9-]{0,62}
inline bool is_database_name(std::string_view name) {
  const auto letter = [](char c) { return c >= 'a' && c <= 'z'; };
  const auto allowed = [&](char c) { return letter(c) || (c >= '0' && c <= '9') || c == '-'; };
  return !name.empty() && name.size() <= 63 && letter(name.front()) && std::ranges::all_of(name, allowed);
}

// A name, or the beginning of one followed by *.
inline bool is_database_pattern(std::string_view pattern) {
  return pattern == "*" || is_database_name(pattern.substr(0, pattern.size() - (pattern.ends_with('*') ? 1 : 0)));
}

inline bool matches_database(std::string_view pattern, std::string_view name) {
  return pattern.ends_with('*') ? name.starts_with(pattern.substr(0, pattern.size() - 1)) : pattern == name;
}

// libSQL's JavaScript client turns the URL /d/shop into /d/v2/pipeline, and its namespace `default` means `main`.
inline bool is_reserved_database_name(std::string_view name) {
  return name == "default" || name == "v3-protobuf" ||
         (name.size() == 2 && name[0] == 'v' && name[1] >= '1' && name[1] <= '9');
}

}  // namespace rq
