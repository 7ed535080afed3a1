#include "console/login_tries.h"

#include <gtest/gtest.h>

namespace rq::console {
namespace {

using std::chrono::seconds;

TEST(LoginTries, AfterSomeWrongOnesEachHasToWait) {
  LoginTries tries;
  SteadyTime now{seconds(100)};
  for (int i = 0; i < LoginTries::kFree; ++i) EXPECT_EQ(tries.begin("ann", now), seconds(0)) << i;
  EXPECT_EQ(tries.begin("ann", now), LoginTries::kFirstWait);
  EXPECT_EQ(tries.begin("bob", now), seconds(0));
  now += LoginTries::kFirstWait;
  EXPECT_EQ(tries.begin("ann", now), seconds(0));
  EXPECT_EQ(tries.begin("ann", now), seconds(2));
  for (int i = 0; i < 20; ++i) now += tries.begin("ann", now);
  EXPECT_EQ(tries.begin("ann", now), LoginTries::kLongestWait);
}

TEST(LoginTries, TheRightPasswordMakesAllGood) {
  LoginTries tries;
  const SteadyTime now{seconds(100)};
  for (int i = 0; i < LoginTries::kFree; ++i) (void)tries.begin("ann", now);
  tries.right("ann");
  EXPECT_EQ(tries.begin("ann", now), seconds(0));
}

TEST(LoginTries, NamesThatNobodyHasTakeNoMemoryForEver) {
  LoginTries tries;
  SteadyTime now{seconds(100)};
  for (std::size_t i = 0; i < LoginTries::kNames * 3; ++i) {
    now += std::chrono::milliseconds(1);
    (void)tries.begin(std::to_string(i), now);
  }
  for (int i = 0; i < LoginTries::kFree; ++i) (void)tries.begin("ann", now);
  EXPECT_GT(tries.begin("ann", now), seconds(0));
}

}  // namespace
}  // namespace rq::console
