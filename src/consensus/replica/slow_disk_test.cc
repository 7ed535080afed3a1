#include "replica/slow_disk.h"

#include <gtest/gtest.h>

namespace rq::replica {
namespace {

using std::chrono::milliseconds;

void sync(SlowDisk& disk, milliseconds after_the_others) {
  disk.tick(SteadyTime(), true);
  disk.tick(SteadyTime() + after_the_others, true);
  disk.synced();
}

TEST(SlowDisk, OnlySeveralLateSyncsInARowCount) {
  SlowDisk disk;
  for (const int late_ms : {900, 900, 900, 50, 900, 900, 900}) {
    sync(disk, milliseconds(late_ms));
    EXPECT_FALSE(disk.is_slow());
  }
  sync(disk, milliseconds(900));
  EXPECT_TRUE(disk.is_slow());
}

TEST(SlowDisk, ADiskIsNotSlowWhileTheOthersAreToo) {
  SlowDisk disk;
  for (int round = 0; round < 10; ++round) {
    for (int second = 0; second < 3; ++second) disk.tick(SteadyTime() + std::chrono::seconds(second), false);
    sync(disk, milliseconds(50));
  }
  EXPECT_FALSE(disk.is_slow());
}

}  // namespace
}  // namespace rq::replica
