#include "base/this_process.h"

#include <gtest/gtest.h>

#include <climits>
#include <filesystem>
#include <fstream>

namespace rq {
namespace {

class ThisProcessTest : public testing::Test {
 protected:
  void write(const std::string& path, const std::string& text) {
    const std::filesystem::path file = top_ + "/" + path;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
  }
  void TearDown() override { std::filesystem::remove_all(top_); }

  const std::string top_ = testing::TempDir() + "this_process_test";
};

TEST_F(ThisProcessTest, AContainerFindsItsOwnAtTheTop) {
  write("memory.max", "2048\n");
  EXPECT_EQ(memory_quota("0::/\n", top_), 2048U);
  EXPECT_EQ(memory_quota("0::/../../elsewhere\n", top_), 2048U);
}

TEST_F(ThisProcessTest, NothingToReadIsNoQuota) {
  EXPECT_EQ(memory_quota("", top_), UINT64_MAX);
  EXPECT_EQ(memory_quota("nonsense\n::\n0::/a\n0::a\n", top_), UINT64_MAX);
}

TEST_F(ThisProcessTest, TheLowestMemoryLimitOfVersion2Counts) {
  EXPECT_EQ(memory_quota("0::/a/b\n", top_), UINT64_MAX);
  write("a/b/memory.max", "max\n");
  write("a/b/memory.high", "max\n");
  write("a/b/memory.stat", "anon 4096\n");
  write("a/memory.max", "536870912\n");
  write("other/memory.max", "4096\n");
  EXPECT_EQ(memory_quota("0::/a/b\n", top_), 536870912U);
  write("a/b/memory.high", "268435456\n");
  EXPECT_EQ(memory_quota("0::/a/b\n", top_), 268435456U);
}

TEST_F(ThisProcessTest, AContainerOfVersion1FindsTheMemoryLimitOfAHiddenParent) {
  const std::string groups = "5:memory:/pod/container\n4:cpu,cpuacct:/\n0::/\n";
  write("memory/memory.limit_in_bytes", "1073741824\n");
  EXPECT_EQ(memory_quota(groups, top_), 1073741824U);
  write("memory/memory.stat", "cache 0\nhierarchical_memory_limit 536870912\nhierarchical_memsw_limit 4096\n");
  EXPECT_EQ(memory_quota(groups, top_), 536870912U);
}

TEST_F(ThisProcessTest, TheLowestCpuQuotaCountsAndIsRoundedUp) {
  write("a/b/cpu.max", "max 100000\n");
  EXPECT_EQ(cpu_quota("0::/a/b\n", top_), UINT_MAX);
  write("a/cpu.max", "250000 100000\n");
  EXPECT_EQ(cpu_quota("0::/a/b\n", top_), 3U);
  write("cpu/cpu.cfs_period_us", "100000\n");
  write("cpu/cpu.cfs_quota_us", "-1\n");
  EXPECT_EQ(cpu_quota("4:cpu,cpuacct:/\n", top_), UINT_MAX);
  write("cpu/cpu.cfs_quota_us", "50000\n");
  EXPECT_EQ(cpu_quota("4:cpu,cpuacct:/\n", top_), 1U);
}

TEST(ThreadCounts, FollowTheCoresUnlessMemoryIsShort) {
  const auto counts = [](unsigned cores, std::uint64_t mebibytes) {
    const ThreadCounts threads = thread_counts(cores, mebibytes << 20U);
    return std::pair(threads.net, threads.read);
  };
  EXPECT_EQ(counts(1, 16), std::pair(1U, 4U));
  EXPECT_EQ(counts(64, 65536), std::pair(32U, 128U));
  EXPECT_EQ(counts(64, 256), std::pair(2U, 8U));
}

TEST(Memory, ShowsWhatIsTaken) {
  const Memory before = memory_in_use();
  const std::string taken(32u << 20, 'x');
  const Memory after = memory_in_use();
  EXPECT_GT(before.own, 0);
  EXPECT_GE(after.own, before.own + taken.size() / 2);
  EXPECT_GE(after.resident, after.own);
  EXPECT_GE(after.address_space, after.resident);
}

}  // namespace
}  // namespace rq
