#include "replica/log_outline.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::replica {
namespace {

LogPoint at(std::uint64_t term, std::uint64_t index) { return {Term{term}, Index{index}}; }

class LogOutlineTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(disk_.make_dirs("/raft"));
    auto opened = wal::Log::open(disk_, "/raft", {});
    ASSERT_TRUE(opened);
    log_ = std::move(opened->log);
  }
  void start_at(LogPoint snapshot) {
    ASSERT_TRUE(log_->append({.snapshot = wal::SnapshotMark{snapshot.index, snapshot.term},
                              .membership = wal::Membership{snapshot.index, {.voters = {RaftId{1}}}, ""}}));
  }
  void append(LogPoint point) {
    const raft::Entry entry{.term = point.term, .index = point.index, .payload = std::make_shared<const std::string>()};
    ASSERT_TRUE(log_->append({.entries = {&entry, 1}}));
  }

  test::MemoryDisk disk_;
  std::unique_ptr<wal::Log> log_;
};

TEST_F(LogOutlineTest, AnEmptyLogAndABootstrapSnapshotHaveNoData) {
  EXPECT_FALSE(outline_of(*log_, Index{}).has_data());
  start_at(at(1, 1));
  EXPECT_FALSE(outline_of(*log_, Index{1}).has_data());
  append(at(2, 2));
  EXPECT_TRUE(outline_of(*log_, Index{1}).has_data());
}

TEST_F(LogOutlineTest, ContainsExactlyTheEntriesOfTheLog) {
  test::SeededRng rng(1);
  start_at(at(3, 10));
  std::vector<LogPoint> entries{at(3, 10)};
  for (std::uint64_t index = 11; index < 200; ++index) {
    entries.push_back(at(entries.back().term.value + (rng.next() % 4 == 0 ? 1 + rng.next() % 3 : 0), index));
    append(entries.back());
  }
  const LogOutline outline = outline_of(*log_, Index{50});
  EXPECT_EQ(outline.last, entries.back());
  EXPECT_EQ(outline.committed, entries[40]);
  for (const LogPoint entry : entries) {
    EXPECT_TRUE(outline.contains(entry));
    EXPECT_FALSE(outline.contains({entry.term.next(), entry.index}));
  }
  EXPECT_FALSE(outline.contains({outline.last.term, outline.last.index.next()}));
  EXPECT_TRUE(outline.contains(at(2, 5)));  // compacted
  EXPECT_FALSE(outline.contains(at(4, 5)));
}

}  // namespace
}  // namespace rq::replica
