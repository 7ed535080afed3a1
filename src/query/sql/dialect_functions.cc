// What the Python dialects need for PostgreSQL's meaning (docs/develop/sql.md#case-microseconds-and-errors).
#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>

#include "base/go_text.h"
#include "base/utf8.h"
#include "sql/case_tables.h"
#include "sql/functions.h"

namespace rq::sql {
namespace {

int in_other_case(std::span<const CaseRun> runs, int code) {
  const auto run = std::ranges::lower_bound(runs, code, {}, &CaseRun::last);
  return run != runs.end() && code >= run->first && (code - run->first) % run->step == 0 ? code + run->offset : code;
}

// Bytes that are not valid UTF-8 stay as they are.
template <const auto& Runs>
void change_case(const FunctionCall& call) {
  if (call.is_null(0)) return;
  std::string_view rest = call.text(0);
  std::string out;
  out.reserve(rest.size());
  while (!rest.empty()) {
    const auto lead = static_cast<unsigned char>(rest.front());
    const auto [code, size] = code_point(rest);
    if (size == 1 || !is_utf8(rest.substr(0, size))) {
      out += static_cast<char>(lead >= Runs[0].first && lead <= Runs[0].last ? lead + Runs[0].offset : lead);
      rest.remove_prefix(1);
      continue;
    }
    append_code_point(out, static_cast<char32_t>(in_other_case(Runs, static_cast<int>(code))));
    rest.remove_prefix(size);
  }
  call.return_text(out);
}

using Instant = std::chrono::sys_time<std::chrono::microseconds>;

std::optional<Instant> parse_instant(std::string_view text) {
  static const RE2 form(R"((\d{4})-(\d\d)-(\d\d)(?:[ T]([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,6})\d*)?)?)"
                        R"( ?(?:Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)?)?)");
  enum Group : std::uint8_t { Year = 1, Month, Day, Hour, Minute, Second, Fraction, Sign, ZoneHour, ZoneMinute, Count };
  std::array<re2::StringPiece, Count> groups;
  if (!form.Match({text.data(), text.size()}, 0, text.size(), RE2::ANCHOR_BOTH, groups.data(), Count))
    return std::nullopt;
  const auto number = [&groups](Group group, std::size_t digits = 2) {
    int value = 0;
    for (std::size_t i = 0; i < digits; ++i)
      value = (10 * value) + (i < groups[group].size() ? groups[group][i] - '0' : 0);
    return value;
  };
  const std::chrono::year_month_day date = std::chrono::year(number(Year, 4)) / number(Month) / number(Day);
  if (!date.ok()) return std::nullopt;
  const int zone_minutes = (groups[Sign] == "-" ? -1 : 1) * ((60 * number(ZoneHour)) + number(ZoneMinute));
  return std::chrono::sys_days(date) + std::chrono::minutes((60 * number(Hour)) + number(Minute) - zone_minutes) +
         std::chrono::seconds(number(Second)) + std::chrono::microseconds(number(Fraction, 6));
}

void unixepoch_us(const FunctionCall& call) {
  if (call.is_null(0)) return;
  const std::optional<Instant> instant = parse_instant(call.text(0));
  if (!instant) return call.return_error("unixepoch_us() needs a date or time such as 2024-05-01 10:20:30.25");
  sqlite3_result_int64(call.context, instant->time_since_epoch().count());
}

void datetime_us(const FunctionCall& call) {
  constexpr std::chrono::sys_days kBegin = std::chrono::year(1) / 1 / 1, kEnd = std::chrono::year(10000) / 1 / 1;
  if (call.is_null(0)) return;
  const bool is_integer = sqlite3_value_type(call.arguments[0]) == SQLITE_INTEGER;
  const Instant instant{std::chrono::microseconds(sqlite3_value_int64(call.arguments[0]))};
  if (!is_integer || instant < kBegin || instant >= kEnd)
    return call.return_error("datetime_us() needs an integer that is a time in the years 1 to 9999");
  const auto midnight = std::chrono::floor<std::chrono::days>(instant);
  const std::chrono::year_month_day date(midnight);
  const std::chrono::hh_mm_ss time(instant - midnight);
  std::array<char, 80> text{};
  (void)std::snprintf(text.data(), text.size(), "%04d-%02u-%02u %02d:%02d:%02d.%06d", static_cast<int>(date.year()),
                      static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                      static_cast<int>(time.hours().count()), static_cast<int>(time.minutes().count()),
                      static_cast<int>(time.seconds().count()), static_cast<int>(time.subseconds().count()));
  call.return_text(text.data());
}

// The prefix keeps a user's text from passing for one of the errors that clients recognize by their text.
void raise_error(const FunctionCall& call) {
  constexpr std::size_t kBytesMax = 1000;
  const std::string_view text = call.text(0);
  std::size_t bytes = std::min(text.size(), kBytesMax);
  while (bytes > 0 && bytes < text.size() && (text[bytes] & 0xc0) == 0x80) --bytes;
  call.return_error("raised: " + std::string(text.substr(0, bytes)));
}

constexpr std::array kDialectFunctions = {
    Function{"unicode_lower", 1, 1, change_case<kToLower>},
    Function{"unicode_upper", 1, 1, change_case<kToUpper>},
    Function{"unixepoch_us", 1, 1, unixepoch_us},
    Function{"datetime_us", 1, 1, datetime_us},
    Function{"raise_error", 1, 1, raise_error},
};

}  // namespace

std::span<const Function> dialect_functions() { return kDialectFunctions; }

}  // namespace rq::sql
