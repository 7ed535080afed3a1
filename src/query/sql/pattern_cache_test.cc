#include "sql/pattern_cache.h"

#include <gtest/gtest.h>

namespace rq::sql {
namespace {

TEST(PatternCache, KeepsTheLargePatternsThatWereUsedLast) {
  PatternCache cache(2);
  const auto letters = cache.compile(R"(\pL)");
  const auto lower = cache.compile(R"(\p{Ll})");
  EXPECT_EQ(cache.compile(R"(\pL)"), letters);
  for (const char* const pattern : {"a", "b", "(", R"(\p{Lu})"}) (void)cache.compile(pattern);
  EXPECT_EQ(cache.compile(R"(\pL)"), letters);
  EXPECT_NE(cache.compile(R"(\p{Ll})"), lower);
  EXPECT_FALSE(cache.compile("(")->ok());
}

}  // namespace
}  // namespace rq::sql
