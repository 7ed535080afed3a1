#include "history/point.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::history {
namespace {

constexpr std::int64_t kNoonMs = 1'772'366'400'000;  // 2026-03-01T12:00:00Z
constexpr WallTime kNoon{std::chrono::milliseconds(kNoonMs)};

std::string parsed(std::string_view text) {
  const Result<Point> point = parse_point(text, kNoon);
  if (!point) {
    EXPECT_EQ(point.error().code, Errc::BadRequest);
  }
  return point ? describe(*point) : point.error().detail;
}

TEST(HistoryPoint, AcceptsTheUsualForms) {
  const std::vector<std::pair<const char*, const char*>> forms = {
      {"latest", "the latest point"},
      {" LATEST\n", "the latest point"},
      {"8812", "index 8812"},
      {"before:8812", "index 8811"},
      {"18446744073709551615", "index 18446744073709551615"},
      {"-15m", "2026-03-01T11:45:00.000Z"},
      {"-1h30m", "2026-03-01T10:30:00.000Z"},
      {"-1.5s", "2026-03-01T11:59:58.500Z"},
      {"-1d", "2026-02-28T12:00:00.000Z"},
      {"-0s", "2026-03-01T12:00:00.000Z"},
      {"now", "2026-03-01T12:00:00.000Z"},
      {"-15 m", "2026-03-01T11:45:00.000Z"},
      {"15 minutes ago", "2026-03-01T11:45:00.000Z"},
      {"an hour ago", "2026-03-01T11:00:00.000Z"},
      {"12:30+01:00", "2026-03-01T11:30:00.000Z"},
      {"12:30 UTC", "2026-02-28T12:30:00.000Z"},
      {"yesterday 2pm UTC", "2026-02-28T14:00:00.000Z"},
      {"2026-03-01 09:00-10:00", "2026-03-01T19:00:00.000Z"},
      {"2026-03-01T14:30:00Z", "2026-03-01T14:30:00.000Z"},
      {"2026-03-01t14:30z", "2026-03-01T14:30:00.000Z"},
      {"2026-03-01T00:30:00+01:00", "2026-02-28T23:30:00.000Z"},
      {"2026-03-01T00:30:00 01:00", "2026-02-28T23:30:00.000Z"},            // from a query string
      {"2026-03-01 14:30:00.123456+00", "2026-03-01T14:30:00.123Z"},        // PostgreSQL
      {"2026-03-01 14:30:00 UTC", "2026-03-01T14:30:00.000Z"},              // journalctl
      {"2026-03-01 14:30:00 -0330", "2026-03-01T18:00:00.000Z"},            // git
      {"2026-03-01T14:30:00,999999999+05:45", "2026-03-01T08:45:00.999Z"},  // date -Ins
      {"2024-02-29T23:59:59.5Z", "2024-02-29T23:59:59.500Z"},
      {"1969-12-31T23:59:59.999Z", "1969-12-31T23:59:59.999Z"},
      {"9999-12-31T23:59:59Z", "9999-12-31T23:59:59.000Z"},
  };
  for (const auto& [text, expected] : forms) EXPECT_EQ(parsed(text), expected) << text;
  EXPECT_EQ(parse_point("2026-03-01T12:00:00Z", {}).value(), Point::at_time(kNoonMs));
}

TEST(HistoryPoint, RefusesWhatCouldMeanSomethingElse) {
  for (const char* const text : {"",
                                 "-h",
                                 "last hour",
                                 "3 2h ago",
                                 "1M ago",
                                 "09:00-10:00",
                                 "yesterday 2pm",
                                 "15m",
                                 "-15",
                                 "-1M",
                                 "--15m",
                                 "-999999999d",
                                 "+5",
                                 "1.5",
                                 "0x10",
                                 "before:",
                                 "before:-1",
                                 "before:latest",
                                 "18446744073709551616",
                                 "14:30",
                                 "2026-3-1T14:30:00Z",
                                 "2026-03-01T24:00:00Z",
                                 "2026-03-01T14:60:00Z",
                                 "2026-03-01T14Z",
                                 "2026-03-01T14:30:00.Z",
                                 "2026-03-01T14:30:00+1",
                                 "2026-03-01T14:30:00 CET",
                                 "2026-03-01T14:30:00+24:00",
                                 "2026-03-01T14:30:00+01:",
                                 "2026-03-01T14:30:00Z+01:00",
                                 "2026-03-01 02:30:00 PM",
                                 "2026-03-01 14:30 15",
                                 "2026-03-01T14:30:00Zjunk"}) {
    const std::string error = parsed(text);
    EXPECT_TRUE(error.starts_with("invalid point \"" + std::string(text) + "\": ")) << error;
    EXPECT_TRUE(error.ends_with("or before:8812")) << error;
  }
}

TEST(HistoryPoint, NamesTheCause) {
  const std::vector<std::pair<const char*, const char*>> causes = {{"0", "indexes begin at 1"},
                                                                   {"2026-02-29T10:00:00Z", "no such date"},
                                                                   {"2026-03-01", "no time of day"},
                                                                   {"2026-03-01 14:30:00", "no time zone; append Z"}};
  for (const auto& [text, cause] : causes) EXPECT_NE(parsed(text).find(cause), std::string::npos) << parsed(text);
  EXPECT_LT(parsed(std::string(100'000, 'x')).size(), 400U);
}

TEST(HistoryPoint, ReadsEveryTimeThatItPrints) {
  constexpr std::int64_t kYear0 = -62'167'219'200'000, kYear10000 = 253'402'300'800'000;
  test::SeededRng rng(1);
  for (int i = 0; i < 5000; ++i) {
    const std::int64_t ms = kYear0 + static_cast<std::int64_t>(rng.below(kYear10000 - kYear0));
    ASSERT_EQ(parse_point(time_text(ms), kNoon).value(), Point::at_time(ms)) << time_text(ms);
  }
  EXPECT_EQ(to_json({Index{7}, kNoonMs + 5}), R"({"index":7,"time":"2026-03-01T12:00:00.005Z"})");
}

}  // namespace
}  // namespace rq::history
