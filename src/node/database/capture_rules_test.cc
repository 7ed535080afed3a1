#include "database/capture_rules.h"

#include <gtest/gtest.h>

namespace rq::database {
namespace {

using namespace std::chrono_literals;
using Switch = CaptureRules::Switch;

constexpr SteadyTime kStart{1h};

TEST(CaptureRules, GoesOnWithTheFirstWishAndOffLongAfterTheLast) {
  CaptureRules rules(10min);
  EXPECT_EQ(rules.due(true, false, kStart), Switch::None);
  rules.wanted(kStart + 1s);
  EXPECT_EQ(rules.due(true, false, kStart + 1s), Switch::On);
  EXPECT_EQ(rules.due(true, true, kStart + 2s), Switch::None);
  rules.wanted(kStart + 60s);
  EXPECT_EQ(rules.due(true, true, kStart + 60s + 10min - 1ns), Switch::None);
  EXPECT_EQ(rules.due(true, true, kStart + 60s + 10min), Switch::Off);
  EXPECT_EQ(rules.due(true, false, kStart + 60s + 10min), Switch::None);  // the old wish doesn't bring it back
}

TEST(CaptureRules, OnlyTheLeaderSwitches) {
  CaptureRules rules(10min);
  rules.wanted(kStart);
  EXPECT_EQ(rules.due(false, false, kStart), Switch::None);
  EXPECT_EQ(rules.due(false, true, kStart + 1h), Switch::None);
}

TEST(CaptureRules, ANewLeaderWaitsForThoseWhoToldTheOldOne) {
  CaptureRules rules(10min);
  EXPECT_EQ(rules.due(true, true, kStart), Switch::None);
  EXPECT_EQ(rules.due(false, true, kStart + 5min), Switch::None);
  EXPECT_EQ(rules.due(true, true, kStart + 11min), Switch::None);  // it leads again, from now on
  EXPECT_EQ(rules.due(true, true, kStart + 21min), Switch::Off);
}

// What was asked for under an earlier leadership still counts, while it isn't too old.
TEST(CaptureRules, RemembersAWishOfBefore) {
  CaptureRules rules(10min);
  rules.wanted(kStart);
  EXPECT_EQ(rules.due(false, false, kStart + 1min), Switch::None);
  EXPECT_EQ(rules.due(true, false, kStart + 2min), Switch::On);
  EXPECT_EQ(rules.due(true, false, kStart + 10min), Switch::None);
}

}  // namespace
}  // namespace rq::database
