#include "activity/workload_files.h"

#include <gtest/gtest.h>

#include "activity/diagnosis_rules.h"
#include "support/memory_disk.h"

namespace rq::activity {
namespace {

struct WorkloadFilesTest : ::testing::Test {
  void SetUp() override { ASSERT_TRUE(disk.make_dirs("/d")); }
  void add_sync(std::int64_t hour) {
    pb::Workload workload;
    workload.set_minute_ms(hour * kHourMs);
    workload.set_syncs(1);
    files.add(workload);
  }
  [[nodiscard]] std::string syncs() const {
    pb::Period period;
    period.set_to_ms(1000 * kHourMs);
    pb::LookResponse out;
    files.read(period, out);
    return std::to_string(out.recorded().empty() ? 0 : out.recorded(0).syncs()) +
           (out.record_warning().empty() ? "" : ", warning");
  }
  test::MemoryDisk disk;
  WorkloadFiles files{disk, "/d"};
};

TEST_F(WorkloadFilesTest, AFailureOfAnyCallLosesAndRepeatsNothing) {
  for (std::uint64_t call = 1; call <= 6; ++call) {
    disk.fail_call(call, Errc::NoSpace, true);
    add_sync(100);
    disk.heal();
    add_sync(100);
    EXPECT_EQ(syncs(), std::to_string(2 * call));
  }
}

TEST_F(WorkloadFilesTest, MemoryAndFilesAreBounded) {
  disk.fail_call(1, Errc::NoSpace, true);
  for (int hour = 100; hour < 300; ++hour) add_sync(hour);
  EXPECT_EQ(syncs(), "120, warning");
  disk.heal();
  for (int hour = 300; hour < 400; ++hour) add_sync(hour);
  EXPECT_EQ(syncs(), "169");
  ASSERT_TRUE(io::write_file_atomically(disk, "/d/activity/398", std::string(WorkloadFiles::kTotalBytes, 'x')));
  add_sync(400);
  EXPECT_EQ(syncs(), "2");
}

TEST_F(WorkloadFilesTest, ACorruptFileIsReportedAndReplaced) {
  add_sync(100);
  const std::string good = *io::read_file(disk, "/d/activity/100", 1000);
  for (std::size_t i = 0; i < good.size(); ++i) {
    for (const auto& bad : {good.substr(0, i), std::string(good).replace(i, 1, 1, static_cast<char>(~good[i]))}) {
      ASSERT_TRUE(io::write_file_atomically(disk, "/d/activity/100", bad));
      EXPECT_EQ(syncs(), "0, warning") << i;
    }
  }
  add_sync(100);
  EXPECT_EQ(syncs(), "1");
}

}  // namespace
}  // namespace rq::activity
