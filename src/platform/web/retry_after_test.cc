#include "web/retry_after.h"

#include <gtest/gtest.h>

namespace rq::web {
namespace {

// Now is Sun, 06 Nov 1994 08:49:00 GMT.
std::int64_t seconds_for(const Headers& headers) {
  return retry_after({.headers = headers}, WallTime(std::chrono::seconds(784'111'740))).count();
}

TEST(RetryAfter, IsANumberOfSeconds) {
  EXPECT_EQ(seconds_for({{"retry-after", "120"}}), 120);
  EXPECT_EQ(seconds_for({{"Retry-After", "99999999999999999999999"}}), UINT32_MAX);
}

TEST(RetryAfter, IsADateInAnyFormatOfHttp) {
  for (const char* date :
       {"Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"})
    EXPECT_EQ(seconds_for({{"Retry-After", date}}), 37) << date;
}

TEST(RetryAfter, GoesByTheClockOfTheServer) {
  EXPECT_EQ(seconds_for({{"Date", "Mon, 07 Nov 1994 00:00:00 GMT"}, {"Retry-After", "Mon, 07 Nov 1994 00:00:05 GMT"}}),
            5);
}

TEST(RetryAfter, IsIgnoredWhenMalformedOrPast) {
  EXPECT_EQ(seconds_for({}), 0);
  for (const char* value : {"", "-5", "5s", "soon", "Sat, 05 Nov 1994 08:49:37 GMT"})
    EXPECT_EQ(seconds_for({{"Retry-After", value}}), 0) << value;
}

}  // namespace
}  // namespace rq::web
