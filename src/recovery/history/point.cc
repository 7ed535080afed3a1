#include "history/point.h"

#include <array>
#include <cstdio>
#include <optional>

#include "base/letters.h"
#include "base/strings.h"
#include "text/moment.h"

namespace rq::history {
namespace {

constexpr std::string_view kForms =
    "a point is `latest`, a time with a zone (2026-03-01T14:30:00Z, 15:30+01:00, yesterday 2pm UTC), a time ago (-15m, "
    "2 hours ago), a log index (8812), or before:8812";
constexpr std::string_view kBefore = "before:", kSpaces = " \t\r\n";
constexpr std::size_t kShownMax = 80;
constexpr std::int64_t kDaySeconds = 86'400;

// `typed` is in lower case. The detail of an error is the cause alone. A point can replace the data, and is read on
// machines in different zones, so it must not be open to interpretation.
Result<Point> parse_time(std::string_view typed, WallTime now) {
  const std::optional<text::Moment> moment = text::parse_moment(std::string(typed));
  if (!moment || (moment->may_be_range && moment->day.empty())) return fail(Errc::BadRequest);
  if (moment->may_be_length) return fail(Errc::BadRequest, "it is a length of time; append `ago`");
  if (moment->ago) return Point::at_time(unix_ms(now - *moment->ago));
  const std::int64_t present = unix_ms(now) / 1000;
  const std::optional<std::int64_t> time = text::unix_time_of(*moment, present);
  if (!time) return fail(Errc::BadRequest, "there is no such date");
  if (!moment->second) return fail(Errc::BadRequest, "it has no time of day and no time zone");
  if (!moment->utc_offset)
    return fail(Errc::BadRequest, "it has no time zone; append Z for UTC, or an offset such as +01:00");
  const bool is_yesterday = moment->day.empty() && *time > present;  // the latest occurrence of that time of day
  return Point::at_time(((*time - (is_yesterday ? kDaySeconds : 0)) * 1000) + moment->millisecond);
}

Result<Point> parse_form(std::string_view text, WallTime now) {
  if (text == "latest") return Point();
  const bool before = text.starts_with(kBefore);
  if (const auto index = to_number<std::uint64_t>(text.substr(before ? kBefore.size() : 0))) {
    if (*index == 0) return fail(Errc::BadRequest, "log indexes begin at 1");
    return Point::at(Index{*index - (before ? 1 : 0)});
  }
  return parse_time(text, now);
}

}  // namespace

Result<Point> parse_point(std::string_view text, WallTime now) {
  text = trimmed(text, kSpaces);
  // A capital M could mean months.
  const bool ambiguous = (text.starts_with('-') || text.ends_with("ago")) && text.find('M') != std::string_view::npos;
  Result<Point> point = ambiguous ? Result<Point>(fail(Errc::BadRequest)) : parse_form(lower_case(text), now);
  if (point) return point;
  const std::string& cause = point.error().detail;
  return fail(Errc::BadRequest, "invalid point \"" + std::string(text.substr(0, kShownMax)) +
                                    "\": " + (cause.empty() ? "" : cause + "; ") + std::string(kForms));
}

std::string time_text(std::int64_t time_ms) {
  using namespace std::chrono;  // NOLINT(google-build-using-namespace)
  const sys_time<milliseconds> time{milliseconds(time_ms)};
  const sys_days day = floor<days>(time);
  const year_month_day date(day);
  const hh_mm_ss clock(time - day);
  std::array<char, 64> text{};
  (void)std::snprintf(text.data(), text.size(), "%04d-%02u-%02uT%02d:%02d:%02d.%03dZ", static_cast<int>(date.year()),
                      static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                      static_cast<int>(clock.hours().count()), static_cast<int>(clock.minutes().count()),
                      static_cast<int>(clock.seconds().count()), static_cast<int>(clock.subseconds().count()));
  return text.data();
}

std::string describe(const Mark& mark) {
  return "index " + std::to_string(mark.index.value) + " (" + time_text(mark.time_ms) + ")";
}

std::string describe(const Point& point) {
  switch (point.kind) {
    case Point::Kind::Time:
      return time_text(point.time_ms);
    case Point::Kind::Index:
      return "index " + std::to_string(point.index.value);
    case Point::Kind::Latest:
      break;
  }
  return "the latest point";
}

std::string to_json(const Mark& mark) {
  return "{\"index\":" + std::to_string(mark.index.value) + R"(,"time":")" + time_text(mark.time_ms) + "\"}";
}

}  // namespace rq::history
