#include "shell/period.h"

#include <gtest/gtest.h>

#include <tuple>
#include <vector>

namespace rq::shell {
namespace {

constexpr std::int64_t kMidnight = 1'772'409'600, kNoon = kMidnight + 43'200;  // of 2026-03-02 in UTC

TEST(Period, ReadsOrdinaryForms) {
  const std::vector<std::tuple<const char*, double, double>> hours{
      {"", 11, 12},
      {"-1h30m", 10.5, 12},
      {"Last 2 hours;", 10, 12},
      {"an hour ago", 10.5, 11.5},
      {"3h to 2h", 9, 10},
      {"-2h to latest", 10, 12},
      {"2026-03-02T10:00:00,5+01", 8.5, 9.5},
      {"2026-03-02 09:00:00 10:00 utc", 9, 10},
      {"9:30 UTC", 9, 10},
      {"2pm utc", -10.5, -9.5},
      {"09:00-10:00Z", 9, 10},
      {"9am -10:00Z", 9, 10},
      {"23:00 01:00 utc", -1, 1},
      {"since 12am utc", 0, 12},
      {"yesterday utc", -24, 0},
      {"yesterday 9:00 10:00 utc", -15, -14},
      {"'2026-03-02 09:00+01:00' '2026-03-02 10:00'", 8, 9},
      {"2026-03-02T03:00:00.5-05:00", 7.5, 8.5}};
  for (const auto& [text, from, to] : hours) {
    const Period period = parse_period(text, kNoon).value_or(Period());
    EXPECT_EQ(static_cast<double>(period.from - kMidnight) / 3600, from) << text;
    EXPECT_EQ(static_cast<double>(period.to - kMidnight) / 3600, to) << text;
  }
}

TEST(Period, RefusesWhatIsAmbiguousOrNotPast) {
  for (const char* text : {"5", "14", "25:00", "13pm", "3/1/2026", "2026-02-30 10:00", "2027-01-01", "1h to 2h",
                           "9:00 30m", "1 month", "utc", "99999999999d", "-", "\xff"})
    EXPECT_FALSE(parse_period(text, kNoon)) << text;
}

}  // namespace
}  // namespace rq::shell
