// Durations as users write them in flags and configuration files. Pure.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "base/go_text.h"

namespace rq {

// Everything that parse_go_duration() accepts, and a leading number of 24-hour days: "1d", "1.5d", "1d12h".
inline std::optional<std::chrono::nanoseconds> parse_duration_with_days(std::string_view text) {
  using std::chrono::nanoseconds;
  const std::size_t unit = text.find('d');
  if (unit == std::string_view::npos) return parse_go_duration(text);
  const bool negative = text.starts_with('-');
  const std::size_t sign = negative || text.starts_with('+') ? 1 : 0;
  const std::string_view days = text.substr(sign, unit - sign), tail = text.substr(unit + 1);
  if (days.find_first_not_of("0123456789.") != std::string_view::npos) return std::nullopt;
  if (tail == "0" || tail.find_first_of("+-") != std::string_view::npos) return std::nullopt;
  const std::optional<nanoseconds> hour_per_day = parse_go_duration(std::string(days) + "h");
  const std::optional<nanoseconds> rest = tail.empty() ? nanoseconds(0) : parse_go_duration(tail);
  if (!hour_per_day || !rest || *hour_per_day > (nanoseconds::max() - *rest) / 24) return std::nullopt;
  const nanoseconds total = *hour_per_day * 24 + *rest;
  return negative ? -total : total;
}

}  // namespace rq
