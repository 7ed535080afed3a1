#include "journal/retractions.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::journal {
namespace {

using Verdict = Retractions::Verdict;

class RetractionsTest : public ::testing::Test {
 protected:
  RetractionsTest() { EXPECT_TRUE(disk_.make_dirs("/data")); }
  RetractionLog open(std::uint64_t applied, std::uint16_t stopped_entries) {
    return {disk_, "/data", Index{applied}, stopped_entries};
  }
  static Verdict check(const RetractionLog& log, std::uint64_t position, Stamp stamp = Stamp::None) {
    return log.current().check(Index{position}, stamp);
  }
  void overwrite(std::string_view text) { ASSERT_TRUE(io::write_file_atomically(disk_, "/data/retractions", text)); }

 private:
  rq::test::MemoryDisk disk_;
};

TEST_F(RetractionsTest, StopsOfAnEarlierReleaseLeaveIdsAsTheyWere) {
  RetractionLog log = open(9, 3);
  log.applied(Index{10}, 3, Index{});
  EXPECT_EQ(log.current().stamp(Index{10}), Stamp::None);
  EXPECT_EQ(check(log, 10), Verdict::Valid);
  EXPECT_EQ(check(log, 11), Verdict::Unknown);
}

TEST_F(RetractionsTest, OnlyIdsThatMissedTheStopAreRetracted) {
  RetractionLog log = open(9, 0xfffe);
  log.applied(Index{10}, 0xffff, Index{12});
  const Stamp before = log.current().stamp(Index{10});
  log.applied(Index{20}, 0, Index{23});
  EXPECT_EQ(check(log, 20, before), Verdict::Unknown);
  log.applied(Index{23}, 0, Index{});
  for (const Stamp stamp : {Stamp::None, before}) {
    EXPECT_EQ(check(log, 19, stamp), Verdict::Valid);
    EXPECT_EQ(check(log, 20, stamp), Verdict::StoppedWrite);
    EXPECT_EQ(check(log, 22, stamp), Verdict::StoppedWrite);
    EXPECT_EQ(check(log, 23, stamp), Verdict::Valid);
  }
  EXPECT_EQ(check(log, 20, log.current().stamp(Index{20})), Verdict::Valid);
  EXPECT_EQ(check(open(23, 0), 20, before), Verdict::StoppedWrite);
}

TEST_F(RetractionsTest, ASnapshotMayHideAStopAtAnyIndex) {
  RetractionLog log = open(9, 0);
  log.replaced(Index{20}, 0, Index{20}, false);
  EXPECT_EQ(check(log, 5), Verdict::Valid);
  log.replaced(Index{30}, 1, Index{30}, false);
  EXPECT_EQ(check(log, 5), Verdict::StoppedWrite);
  EXPECT_EQ(check(log, 5, log.current().stamp(Index{5})), Verdict::Valid);
}

TEST_F(RetractionsTest, EachResynchronizationRetractsEarlierIds) {
  RetractionLog log = open(9, 0);
  log.replaced(Index{9}, 0, Index{9}, true);
  const Stamp first = log.current().stamp(Index{9});
  EXPECT_EQ(check(log, 9), Verdict::Resynchronized);
  EXPECT_EQ(check(log, 9, first), Verdict::Valid);
  log.replaced(Index{12}, 0, Index{12}, true);
  EXPECT_EQ(check(open(12, 0), 9, first), Verdict::Resynchronized);
  EXPECT_EQ(log.current().stamp(Index{12}), Stamp::None);
  EXPECT_EQ(check(log, 12), Verdict::Valid);
}

TEST_F(RetractionsTest, AStopThatWasNotSavedIsNoticedAtTheStart) {
  open(9, 0).applied(Index{10}, 1, Index{12});
  const Stamp first = open(19, 1).current().stamp(Index{19});
  EXPECT_EQ(check(open(25, 2), 20, first), Verdict::StoppedWrite);
}

TEST_F(RetractionsTest, OldStopsAreMergedAndNotForgotten) {
  RetractionLog log = open(9, 0);
  constexpr std::uint16_t kStops = 2 * Retractions::kStopsMax;
  for (std::uint16_t count = 1; count <= kStops; ++count)
    log.applied(Index{count * 10ULL}, count, Index{count * 10ULL + 2});
  const RetractionLog reopened = open(100'000, kStops);
  EXPECT_EQ(check(reopened, 10), Verdict::StoppedWrite);
  EXPECT_EQ(check(reopened, kStops * 10ULL - 1), Verdict::Valid);
}

TEST_F(RetractionsTest, ACorruptFileRetractsAllEarlierIds) {
  for (const char* text : {"", "0 0 1\n10 12", "0 0 0\nx", "0 0 99999999999\n"}) {
    overwrite(text);
    EXPECT_EQ(check(open(20, 0), 5), Verdict::Resynchronized) << text;
  }
}

}  // namespace
}  // namespace rq::journal
