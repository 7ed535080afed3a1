#include "history/point.h"

#include <array>
#include <cstdio>
#include <optional>

#include "base/letters.h"
#include "base/strings.h"
#include "text/config_object.h"

namespace rq::history {
namespace {

constexpr std::string_view kForms =
    "a point is `latest`, a time with a zone (2026-03-01T14:30:00Z, 2026-03-01T15:30:00+01:00), a time ago (-15m, -2h, "
    "-1d), a log index (8812), or before:8812";
constexpr std::string_view kBefore = "before:", kDigits = "0123456789", kSpaces = " \t\r\n";
constexpr std::size_t kShownMax = 80;

// Consumes a text from left to right. After a mismatch, failed() stays true.
class Scanner {
 public:
  explicit Scanner(std::string_view text) : rest_(text) {}

  int number(std::size_t digits, int max) {
    const auto value = to_number<std::uint64_t>(rest_.substr(0, digits));
    failed_ |= rest_.size() < digits || !value || *value > static_cast<std::uint64_t>(max);
    if (failed_) return 0;
    rest_.remove_prefix(digits);
    return static_cast<int>(value.value_or(0));
  }
  int milliseconds() {
    const std::size_t digits = std::min(rest_.find_first_not_of(kDigits), rest_.size());
    failed_ |= digits == 0;
    std::string fraction(rest_.substr(0, digits));
    rest_.remove_prefix(digits);
    fraction.resize(3, '0');
    return static_cast<int>(to_number<std::uint64_t>(fraction).value_or(0));
  }
  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  void expect(std::string_view word) { failed_ |= !take(word); }
  bool at_end() const { return rest_.empty(); }
  bool failed() const { return failed_; }

 private:
  std::string_view rest_;
  bool failed_ = false;
};

// The offset from UTC. A space stands for the "+" that a query string has lost, unless it could stand for the ":"
// before the seconds.
std::chrono::minutes scan_zone(Scanner& in, bool after_seconds) {
  const bool space = in.take(" ");
  if (in.take("z") || in.take("utc")) return {};
  const bool west = in.take("-");
  if (!west && !in.take("+") && !(space && after_seconds)) in.expect("+");
  std::chrono::minutes offset = std::chrono::hours(in.number(2, 23));
  if (in.take(":") || !in.at_end()) offset += std::chrono::minutes(in.number(2, 59));
  return west ? -offset : offset;
}

// `text` is in lower case. The detail of an error is the cause alone.
Result<Point> parse_time(std::string_view text) {
  using namespace std::chrono;  // NOLINT(google-build-using-namespace)
  Scanner in(text);
  const year y(in.number(4, 9999));
  in.expect("-");
  const month m(static_cast<unsigned>(in.number(2, 99)));
  in.expect("-");
  const year_month_day date(y, m, day(static_cast<unsigned>(in.number(2, 99))));
  if (in.failed()) return fail(Errc::BadRequest);
  if (!date.ok()) return fail(Errc::BadRequest, "there is no such date");
  if (in.at_end()) return fail(Errc::BadRequest, "it has no time of day and no time zone");
  if (!in.take(" ")) in.expect("t");
  milliseconds time = hours(in.number(2, 23));
  in.expect(":");
  time += minutes(in.number(2, 59));
  const bool has_seconds = in.take(":");
  if (has_seconds) {
    time += seconds(in.number(2, 59));
    if (in.take(".") || in.take(",")) time += milliseconds(in.milliseconds());
  }
  if (!in.failed() && in.at_end())
    return fail(Errc::BadRequest, "it has no time zone; append Z for UTC, or an offset such as +01:00");
  time -= scan_zone(in, has_seconds);
  if (in.failed() || !in.at_end()) return fail(Errc::BadRequest);
  return Point::at_time((sys_days(date) + time).time_since_epoch().count());
}

Result<Point> parse_form(std::string_view text, WallTime now) {
  if (text == "latest") return Point();
  const bool before = text.starts_with(kBefore);
  if (const auto index = to_number<std::uint64_t>(text.substr(before ? kBefore.size() : 0))) {
    if (*index == 0) return fail(Errc::BadRequest, "log indexes begin at 1");
    return Point::at(Index{*index - (before ? 1 : 0)});
  }
  if (!text.starts_with('-')) return parse_time(text);
  const std::optional<std::chrono::nanoseconds> ago = text::parse_duration(text.substr(1));
  if (!ago || ago->count() < 0) return fail(Errc::BadRequest);
  return Point::at_time(unix_ms(now - *ago));
}

}  // namespace

Result<Point> parse_point(std::string_view text, WallTime now) {
  text = trimmed(text, kSpaces);
  // A capital M could mean months.
  const bool ambiguous = text.starts_with('-') && text.find('M') != std::string_view::npos;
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
