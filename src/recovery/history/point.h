// Points in the history of a database: as users type them, and as they are reported. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"

namespace rq::history {

// The state after a log entry. The time is the leader's when it created the entry, in milliseconds since 1970. An entry
// without a time of its own has that of the entry before it.
struct Mark {
  Index index;
  std::int64_t time_ms = 0;
  bool operator==(const Mark&) const = default;
};

struct Point {
  enum class Kind : std::uint8_t { Latest, Time, Index };
  Kind kind = Kind::Latest;
  Index index;               // of Kind::Index: the state after this entry
  std::int64_t time_ms = 0;  // of Kind::Time: the state before the first later entry

  static Point at(Index index) { return {.kind = Kind::Index, .index = index}; }
  static Point at_time(std::int64_t time_ms) { return {.kind = Kind::Time, .index = {}, .time_ms = time_ms}; }
  bool operator==(const Point&) const = default;
};

// Errc::BadRequest: the detail names the cause and the valid forms.
Result<Point> parse_point(std::string_view text, WallTime now);

std::string time_text(std::int64_t time_ms);  // RFC 3339 in UTC, always with milliseconds
std::string describe(const Mark& mark);       // "index 8812 (2026-03-01T12:00:00.000Z)"
std::string describe(const Point& point);
std::string to_json(const Mark& mark);

}  // namespace rq::history
