#include "replica/pace.h"

#include <gtest/gtest.h>

namespace rq::replica {
namespace {

using namespace std::chrono_literals;

constexpr SteadyTime kNow{1h};

// `writes` clients wrote and were answered.
Pace answered(std::size_t writes) {
  Pace pace;
  for (std::size_t i = 0; i < writes; ++i) pace.arrived();
  pace.formed(Index{7}, writes);
  pace.applied(Index{7}, kNow);
  return pace;
}

TEST(Pace, ALoneClientIsNeverHeldBack) {
  Pace pace;
  for (std::uint64_t index = 1; index < 100; ++index) {
    pace.arrived();
    ASSERT_FALSE(pace.hold_back(1, kNow)) << index;
    pace.formed(Index{index}, 1);
    pace.applied(Index{index}, kNow);
  }
}

TEST(Pace, WhoeverWasAnsweredIsWaitedForUntilHeIsBack) {
  Pace pace = answered(3);
  pace.arrived();
  EXPECT_TRUE(pace.hold_back(1, kNow));
  pace.arrived();
  EXPECT_TRUE(pace.hold_back(2, kNow));
  pace.arrived();
  EXPECT_FALSE(pace.hold_back(3, kNow));
}

TEST(Pace, WhoeverStaysAwayIsSoonForgotten) {
  Pace pace = answered(3);
  pace.arrived();
  const std::optional<SteadyTime> again = pace.hold_back(1, kNow);
  ASSERT_TRUE(again);
  EXPECT_LE(*again, kNow + 500us);
  EXPECT_FALSE(pace.hold_back(1, *again));
}

std::chrono::nanoseconds longest_wait(Pace pace) {
  pace.formed(Index{7}, 50);
  SteadyTime now = kNow;
  while (const std::optional<SteadyTime> again = pace.hold_back(10, now)) now = *again;
  return now - kNow;
}

TEST(Pace, OnlyCommitsThatStaySlowerThanTheyCanBeProlongTheWait) {
  Pace pace;
  const auto commit = [&pace](std::chrono::nanoseconds took, int times, SteadyTime at = kNow) {
    for (int i = 0; i < times; ++i) pace.committed(took, at);
  };
  commit(50ms, 4);
  EXPECT_EQ(longest_wait(pace), 2ms) << "a slow network is no overload";
  commit(1ms, 4);
  commit(1s, 1);
  EXPECT_EQ(longest_wait(pace), 2ms) << "nor is one stall";
  commit(3ms, 4);
  EXPECT_EQ(longest_wait(pace), 6ms);
  commit(50ms, 4);
  EXPECT_EQ(longest_wait(pace), 22ms);
  pace.arrived();
  EXPECT_FALSE(pace.hold_back(1, kNow)) << "a lone client never waits";
  commit(50ms, 1, kNow + 31s);
  commit(50ms, 1, kNow + 62s);
  EXPECT_EQ(longest_wait(pace), 2ms) << "the disks or the network have changed for good";
}

// A majority that takes long, or a long statement: what is here goes into the log meanwhile.
TEST(Pace, WritesUnderWayAreNotWaitedForForLong) {
  Pace pace;
  pace.formed(Index{7}, 50);
  SteadyTime now = kNow;
  while (const std::optional<SteadyTime> again = pace.hold_back(10, now)) {
    ASSERT_GT(*again, now);
    now = *again;
  }
  EXPECT_EQ(now, kNow + 2ms);
  pace.formed(Index{8}, 10);
  EXPECT_TRUE(pace.hold_back(1, now));
}

TEST(Pace, FewAreNotWorthWaitingFor) {
  Pace pace;
  pace.formed(Index{7}, 10);
  EXPECT_TRUE(pace.hold_back(39, kNow));
  EXPECT_FALSE(pace.hold_back(40, kNow));
  pace.formed(Index{8}, 1000);
  EXPECT_FALSE(pace.hold_back(256, kNow));
}

TEST(Pace, WhoLeadsNoMoreWaitsForNobody) {
  Pace pace;
  pace.formed(Index{7}, 10);
  pace.forget();
  EXPECT_FALSE(pace.hold_back(1, kNow));
}

}  // namespace
}  // namespace rq::replica
