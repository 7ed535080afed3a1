// A time as people type it: the one grammar of points in the history and of periods. It depends only on the local time
// zone. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace rq::text {

// A time ago, or at least one of a day and a time of day.
struct Moment {
  std::optional<std::chrono::nanoseconds> ago;
  std::string day;                        // today, yesterday, YYYY-MM-DD, or empty
  std::optional<int> second, utc_offset;  // of the day, and in seconds
  int millisecond = 0;
  bool may_be_length = false;  // 15m or "last hour", unlike -15m or "15m ago"
  bool may_be_range = false;   // its offset could be a second time of day, as in 09:00-10:00
};

// `text` is in lower case.
std::optional<Moment> parse_moment(const std::string& text);

// Unix seconds. By default, the day is that of `now` and the zone is local. nullopt: there is no such date.
std::optional<std::int64_t> unix_time_of(const Moment& moment, std::int64_t now, int days_later = 0);

}  // namespace rq::text
