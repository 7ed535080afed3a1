#include "text/moment.h"

#include <re2/re2.h>

#include <ctime>

#include "base/duration.h"
#include "base/strings.h"

namespace rq::text {
namespace {

int digits_of(std::string_view text) { return to_number<int>(text).value_or(0); }

std::optional<std::chrono::nanoseconds> time_ago(std::string text) {
  static const RE2 kFiller("^(-|last |past |an? )| ago$| ");
  static const RE2 kUnit("(?:(s)ec(?:ond)?|(m)in(?:ute)?|(h)(?:ou)?r|(d)ay)s?"), kTwoNumbers(R"([\d.] +[\d.])");
  if (text == "now") return std::chrono::nanoseconds(0);
  if (RE2::PartialMatch(text, kTwoNumbers)) return std::nullopt;
  RE2::GlobalReplace(&text, kFiller, "");
  RE2::GlobalReplace(&text, kUnit, R"(\1\2\3\4)");
  const auto time = parse_duration_with_days(text.size() == 1 && text != "0" ? "1" + text : text);
  return time && time->count() >= 0 ? time : std::nullopt;
}

}  // namespace

std::optional<Moment> parse_moment(const std::string& text) {
  // A space before an offset can stand for the "+" that a query string has lost.
  static const RE2 kForm(R"((today|yesterday|\d{4}-\d\d-\d\d)?(?:(^|t| | at )([01]?\d|2[0-3])(?::([0-5]\d))"
                         R"((?::([0-5]\d)(?:[.,](\d+))?)?)? ?(am|pm)?)?)"
                         R"((?: ?(z|utc)|( ?[+-]| )([01]\d|2[0-3])(?::?([0-5]\d))?)? ?)");
  Moment out;
  out.ago = time_ago(text);
  const bool is_negative = text.starts_with('-') && text.find_first_of("0123456789") != std::string::npos;  // not -h
  out.may_be_length = out.ago && !is_negative && !text.ends_with(" ago") && text != "now";
  if (out.ago) return out;
  std::string joint, hour, minute, second, fraction, half, utc, sign, zone_hour, zone_minute;
  if (!RE2::FullMatch(text, kForm, &out.day, &joint, &hour, &minute, &second, &fraction, &half, &utc, &sign, &zone_hour,
                      &zone_minute))
    return std::nullopt;
  const bool is_west = sign.ends_with('-'), is_complete = !second.empty() && !out.day.empty();
  if (sign == " " && !is_complete) return std::nullopt;
  out.may_be_range = sign == " " || (is_west && joint != "t" && !is_complete);
  if (!utc.empty() || !sign.empty())
    out.utc_offset = ((digits_of(zone_hour) * 60) + digits_of(zone_minute)) * (is_west ? -60 : 60);
  if (hour.empty()) return out.day.empty() ? std::nullopt : std::optional(out);
  int hours = digits_of(hour);
  if (half.empty() ? minute.empty() : hours > 12) return std::nullopt;
  if (!half.empty()) hours = (hours % 12) + (half == "pm" ? 12 : 0);
  out.second = (hours * 3600) + (digits_of(minute) * 60) + digits_of(second);
  out.millisecond = digits_of((fraction + "000").substr(0, 3));
  return out;
}

std::optional<std::int64_t> unix_time_of(const Moment& moment, std::int64_t now, int days_later) {
  static const RE2 kDate(R"((\d+)-(\d+)-(\d+))");
  if (moment.ago) return now - std::chrono::ceil<std::chrono::seconds>(*moment.ago).count();
  const std::time_t today = now + moment.utc_offset.value_or(0);
  std::tm parts{};
  (moment.utc_offset ? ::gmtime_r : ::localtime_r)(&today, &parts);
  if (int year = 0, month = 0; RE2::FullMatch(moment.day, kDate, &year, &month, &parts.tm_mday)) {
    if (!(std::chrono::year(year) / month / parts.tm_mday).ok()) return std::nullopt;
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

}  // namespace rq::text
