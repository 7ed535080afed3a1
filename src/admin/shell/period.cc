#include "shell/period.h"

#include <re2/re2.h>

#include <array>
#include <chrono>
#include <ctime>
#include <optional>

#include "base/duration.h"
#include "base/letters.h"
#include "base/strings.h"

namespace rq::shell {
namespace {

constexpr std::int64_t kHourSeconds = 3600;
constexpr std::size_t kPeriodBytes = 100;

// One end of a period: a time ago, or at least one of a day and a time of day.
struct Moment {
  std::optional<std::int64_t> ago;
  std::string day;
  std::optional<int> second, utc_offset;
};

int digits_of(std::string_view text) { return to_number<int>(text).value_or(0); }

std::optional<std::int64_t> seconds_ago(std::string text) {
  if (text == "now") return 0;
  RE2::GlobalReplace(&text, "^(-|last |past |an? )| ago$| ", "");
  RE2::GlobalReplace(&text, "(?:(s)ec(?:ond)?|(m)in(?:ute)?|(h)(?:ou)?r|(d)ay)s?", R"(\1\2\3\4)");
  const auto time = parse_duration_with_days(text.size() == 1 ? "1" + text : text);
  if (!time || time->count() <= 0) return std::nullopt;
  return std::chrono::ceil<std::chrono::seconds>(*time).count();
}

std::optional<Moment> parse_moment(const std::string& text) {
  Moment out;
  out.ago = seconds_ago(text);
  if (out.ago) return out;
  std::string joint, hour, minute, second, half, zone, zone_hour, zone_minute;
  const RE2 form(R"((today|yesterday|\d{4}-\d\d-\d\d)?(?:(^|t| | at )([01]?\d|2[0-3])(?::([0-5]\d))"
                 R"((?::([0-5]\d)(?:\.\d+)?)?)? ?(am|pm)?)? ?(z|utc|[+-](0\d|1[0-4]):?([0-5]\d)?)?)");
  if (!RE2::FullMatch(text, form, &out.day, &joint, &hour, &minute, &second, &half, &zone, &zone_hour, &zone_minute))
    return std::nullopt;
  const bool is_west = zone.starts_with('-');
  if (is_west && joint != "t" && (second.empty() || out.day.empty())) return std::nullopt;  // 09:00-10:00 is a range
  if (!zone.empty()) out.utc_offset = ((digits_of(zone_hour) * 60) + digits_of(zone_minute)) * (is_west ? -60 : 60);
  if (hour.empty()) return out.day.empty() ? std::nullopt : std::optional(out);
  int hours = digits_of(hour);
  if (half.empty() ? minute.empty() : hours > 12) return std::nullopt;
  if (!half.empty()) hours = (hours % 12) + (half == "pm" ? 12 : 0);
  out.second = (hours * 3600) + (digits_of(minute) * 60) + digits_of(second);
  return out;
}

// Negative: there is no such date.
std::int64_t unix_time_of(const Moment& moment, std::int64_t now, int days_later) {
  if (moment.ago) return now - *moment.ago;
  const std::time_t today = now + moment.utc_offset.value_or(0);
  std::tm parts{};
  (moment.utc_offset ? ::gmtime_r : ::localtime_r)(&today, &parts);
  if (int year = 0, month = 0; RE2::FullMatch(moment.day, R"((\d+)-(\d+)-(\d+))", &year, &month, &parts.tm_mday)) {
    if (!(std::chrono::year(year) / month / parts.tm_mday).ok()) return -kHourSeconds;
    parts.tm_year = year - 1900;
    parts.tm_mon = month - 1;
  }
  const int second = moment.second.value_or(0);
  parts.tm_mday += days_later - (moment.day == "yesterday" ? 1 : 0);
  parts.tm_hour = second / 3600;
  parts.tm_min = second / 60 % 60;
  parts.tm_sec = second % 60;
  parts.tm_isdst = -1;
  return moment.utc_offset ? ::timegm(&parts) - *moment.utc_offset : std::mktime(&parts);
}

// A time of day without a day is its latest occurrence, and the end is the first occurrence after the start.
Period period_between(Moment from, Moment to, std::int64_t now) {
  if (!from.utc_offset) from.utc_offset = to.utc_offset;
  if (!to.utc_offset) to.utc_offset = from.utc_offset;
  const int shift = from.day.empty() && unix_time_of(from, now, 0) > now ? -1 : 0;
  const std::int64_t start = unix_time_of(from, now, shift);
  if (!to.day.empty()) return {start, unix_time_of(to, now, to.second ? 0 : 1)};
  to.day = from.day;
  return {start, unix_time_of(to, now, unix_time_of(to, now, shift) < start ? shift + 1 : shift)};
}

std::optional<Period> period_in(std::string text, std::int64_t now) {
  if (text.starts_with("since ")) text += " to now";
  RE2::Replace(&text, "^(since|from|at|around) ", "");
  if (const std::optional<Moment> only = parse_moment(text.empty() ? "1h" : text)) {
    const Period period = period_between(*only, *only, now);
    if (only->second || text.ends_with(" ago"))
      return Period{period.from - (kHourSeconds / 2), period.from + (kHourSeconds / 2)};
    return only->ago ? Period{period.from, now} : period;
  }
  for (const std::string_view separator : {" to ", " until ", " - ", "..", "-", " "}) {
    for (std::size_t at = text.rfind(separator); at != std::string::npos && at > 0;
         at = text.rfind(separator, at - 1)) {
      const auto from = parse_moment(text.substr(0, at)), to = parse_moment(text.substr(at + separator.size()));
      // "14:00 30m" could mean a length or a time ago.
      if (from && to && (from->ago || to->ago.value_or(0) == 0 || text.ends_with(" ago")))
        return period_between(*from, *to, now);
    }
  }
  return std::nullopt;
}

}  // namespace

Result<Period> parse_period(std::string_view typed, std::int64_t now) {
  std::string text = lower_case(typed);
  RE2::GlobalReplace(&text, R"([\s"';]+)", " ");
  const auto period = text.size() > kPeriodBytes ? std::nullopt : period_in(std::string(trimmed(text, " ")), now);
  if (period && period->from >= 0 && period->from < period->to && period->from <= now) return *period;
  return fail(Errc::BadRequest, "'" + std::string(typed) +
                                    "' is not a past period. Examples: 2h, 14:30, 14:00-15:00, yesterday 2pm to 3pm, "
                                    "2026-03-01T14:30Z");
}

std::string local_time_text(std::int64_t unix_seconds, const char* format) {
  const std::time_t time = unix_seconds;
  std::tm parts{};
  ::localtime_r(&time, &parts);
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), format, &parts)};
}

}  // namespace rq::shell
