#include "store/disk_watch.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::store {
namespace {

using namespace std::chrono_literals;

class ManualClock final : public Clock {
 public:
  SteadyTime now() const override { return SteadyTime(time); }
  WallTime wall() const override { return {}; }
  std::chrono::nanoseconds time = 1h;
};

// When it found the disk at work, counted from the first question; asked every 50 ms, and the disk heals at `healed`.
std::chrono::nanoseconds found_after(test::MemoryDisk& disk, ManualClock& clock, DiskWatch& watch,
                                     std::chrono::nanoseconds healed) {
  const auto begun = clock.time;
  for (; !watch.works_again(); clock.time += 50ms)
    if (clock.time - begun >= healed) disk.heal();
  return clock.time - begun;
}

TEST(DiskWatch, TriesSoonAndThenLessOftenButNeverRarely) {
  for (const auto outage : {0ms, 300ms, 2000ms, 60'000ms}) {
    SCOPED_TRACE(outage.count());
    test::MemoryDisk disk;
    ManualClock clock;
    DiskWatch watch(disk, clock, "/data/staging", SteadyTime());
    disk.fail_call(1, outage == 300ms ? Errc::NoSpace : Errc::Io, true);
    const auto found = found_after(disk, clock, watch, outage);
    EXPECT_GE(found, std::max<std::chrono::nanoseconds>(outage, DiskWatch::kPauseFirst));
    EXPECT_LE(found, outage + DiskWatch::kPauseMax + 100ms);
    if (outage == 60'000ms) {
      EXPECT_LT(disk.failures(), 150u);
    }
    EXPECT_TRUE(disk.list("/data/staging")->empty());
  }
}

TEST(DiskWatch, DoesNotTryBeforeItsTime) {
  test::MemoryDisk disk;
  ManualClock clock;
  DiskWatch watch(disk, clock, "/data/staging", clock.now() + 4s);
  EXPECT_EQ(found_after(disk, clock, watch, 0s), 4s);
}

TEST(DiskWatch, WhatAFullDiskTookOfTheTryIsGivenBack) {
  test::MemoryDisk disk;
  ManualClock clock;
  DiskWatch watch(disk, clock, "/data/staging", SteadyTime());
  disk.leave_free(1000);
  for (int i = 0; i < 100; ++i, clock.time += 100ms) ASSERT_FALSE(watch.works_again());
  EXPECT_EQ(disk.free_bytes("/data"), 1000u);
  disk.leave_free(1 << 20);
  EXPECT_LE(found_after(disk, clock, watch, 0s), DiskWatch::kPauseMax);
}

TEST(DiskWatch, AnApplyErrorIsADiskFailureOnlyIfAProbeConfirmsIt) {
  test::MemoryDisk disk;
  EXPECT_FALSE(is_disk_failure(disk, "/data/staging", {Errc::Io, {}}));
  disk.leave_free(1000);
  EXPECT_FALSE(is_disk_failure(disk, "/data/staging", {Errc::Io, {}}));
  disk.fail_call(1, Errc::Io, true);
  EXPECT_FALSE(is_disk_failure(disk, "/data/staging", {Errc::NoSpace, {}}));
  EXPECT_TRUE(is_disk_failure(disk, "/data/staging", {Errc::Io, {}}));
}

}  // namespace
}  // namespace rq::store
