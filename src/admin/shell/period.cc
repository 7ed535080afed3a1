#include "shell/period.h"

#include <re2/re2.h>

#include <array>
#include <ctime>
#include <optional>

#include "base/letters.h"
#include "base/strings.h"
#include "text/moment.h"

namespace rq::shell {
namespace {

constexpr std::int64_t kHourSeconds = 3600;
constexpr std::size_t kPeriodBytes = 100;

using text::Moment;

std::optional<Moment> parse_moment(const std::string& typed) {
  const std::optional<Moment> moment = text::parse_moment(typed == "latest" ? "now" : typed);
  return moment && !moment->may_be_range ? moment : std::nullopt;
}

// Negative: there is no such date.
std::int64_t time_of(const Moment& moment, std::int64_t now, int days_later) {
  return text::unix_time_of(moment, now, days_later).value_or(-kHourSeconds);
}

// A time of day without a day is its latest occurrence, and the end is the first occurrence after the start.
Period period_between(Moment from, Moment to, std::int64_t now) {
  if (!from.utc_offset) from.utc_offset = to.utc_offset;
  if (!to.utc_offset) to.utc_offset = from.utc_offset;
  const int shift = from.day.empty() && time_of(from, now, 0) > now ? -1 : 0;
  const std::int64_t start = time_of(from, now, shift);
  if (!to.day.empty()) return {start, time_of(to, now, to.second ? 0 : 1)};
  to.day = from.day;
  return {start, time_of(to, now, time_of(to, now, shift) < start ? shift + 1 : shift)};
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
      if (from && to && (from->ago || !to->ago || to->ago->count() == 0 || text.ends_with(" ago")))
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
