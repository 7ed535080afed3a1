#include "transaction/wal_limit.h"

#include <gtest/gtest.h>

namespace rq::transaction {
namespace {

using namespace std::chrono_literals;
using Reader = WalLimit::Reader;

class WalLimitTest : public ::testing::Test {
 protected:
  // Lets time pass, and returns who waits then.
  std::string after(std::chrono::milliseconds time) {
    facts_.now += time;
    const WalLimit::Verdict verdict = limit_.look(facts_);
    roll_back_ = verdict.roll_back_long_transactions;
    releases_ += verdict.release_snapshots ? 1 : 0;
    return !limit_.admits(Reader::Other) ? "all" : !limit_.admits(Reader::Transaction) ? "transactions" : "nobody";
  }
  void reads(Reader reader) {
    facts_.oldest_read = facts_.now;
    facts_.transactions_read = reader == Reader::Transaction;
  }
  void nobody_reads() {
    facts_.oldest_read = SteadyTime::max();
    facts_.transactions_read = false;
  }
  void reach_checkpoint() {
    reads(Reader::Other);
    ASSERT_EQ(after(1ms), "transactions");
    nobody_reads();
    ASSERT_EQ(after(1ms), "all");
    ASSERT_EQ(after(1ms), "all");
    ASSERT_TRUE(finish_checkpoint_);
  }

  WalLimit::Facts facts_{.now = SteadyTime(1h), .wal_bytes = 801};
  bool roll_back_ = false;
  int releases_ = 0;
  std::function<void()> finish_checkpoint_;
  WalLimit limit_{800, 5s, [this](std::function<void()> done) { finish_checkpoint_ = std::move(done); }};
};

TEST_F(WalLimitTest, ReadersAreAdmittedOnlyAfterTheCheckpoint) {
  int admitted = 0;
  reads(Reader::Transaction);
  EXPECT_EQ(after(1ms), "transactions");
  limit_.admit(Reader::Transaction, [&] { ++admitted; });
  EXPECT_EQ(after(1s), "transactions");
  reads(Reader::Other);
  EXPECT_EQ(after(1ms), "all");
  limit_.admit(Reader::Other, [&] { ++admitted; });
  EXPECT_EQ(after(1s), "all");
  ASSERT_FALSE(finish_checkpoint_);
  nobody_reads();
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(admitted, 0);
  finish_checkpoint_();
  EXPECT_EQ(after(1ms), "nobody");
  EXPECT_EQ(admitted, 2);
  EXPECT_FALSE(roll_back_);
}

TEST_F(WalLimitTest, NobodyWaitsForALongReader) {
  reads(Reader::Other);
  EXPECT_EQ(after(5s), "nobody");
  reads(Reader::Other);
  EXPECT_EQ(after(4s), "transactions");
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(after(1s), "nobody");
}

TEST_F(WalLimitTest, RowTransactionsReleaseTheirSnapshotsForACheckpointButRarelyInVain) {
  reads(Reader::Other);
  EXPECT_EQ(after(5s), "nobody");
  for (int i = 0; i < 10; ++i) EXPECT_EQ(after(100ms), "nobody");
  EXPECT_EQ(releases_, 2);
  reads(Reader::Other);
  EXPECT_EQ(after(1ms), "transactions");
  EXPECT_EQ(releases_, 2);
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(releases_, 4);
}

TEST_F(WalLimitTest, ABackupIsWaitedFor) {
  std::shared_ptr<void> backup = limit_.track(facts_.now);
  EXPECT_EQ(after(1ms), "transactions");
  EXPECT_EQ(after(1ms), "all");
  EXPECT_EQ(after(1s), "all");
  EXPECT_FALSE(finish_checkpoint_);
  backup.reset();
  EXPECT_EQ(after(1ms), "all");
  EXPECT_TRUE(finish_checkpoint_);
}

TEST_F(WalLimitTest, ALongTransactionIsRolledBackAndWaitingEnds) {
  reads(Reader::Transaction);
  EXPECT_EQ(after(1ms), "transactions");
  EXPECT_EQ(after(4s), "transactions");
  EXPECT_FALSE(roll_back_);
  EXPECT_EQ(after(1s), "transactions");
  EXPECT_TRUE(roll_back_);
  EXPECT_EQ(after(2s), "nobody");
}

TEST_F(WalLimitTest, ABusyApplyThreadIsNotWaitedFor) {
  reach_checkpoint();
  EXPECT_EQ(after(1s), "nobody");
}

TEST_F(WalLimitTest, TheNextAttemptNeedsGrowthOrARestart) {
  reach_checkpoint();
  finish_checkpoint_();
  EXPECT_EQ(after(1ms), "nobody");
  reads(Reader::Transaction);
  facts_.wal_bytes += 100;
  EXPECT_EQ(after(1ms), "nobody");
  ++facts_.wal_bytes;
  EXPECT_EQ(after(1ms), "transactions");
  facts_.wal_bytes = 10;
  EXPECT_EQ(after(1ms), "nobody");
  facts_.wal_bytes = 801;
  EXPECT_EQ(after(1ms), "transactions");
}

TEST_F(WalLimitTest, ASmallerLimitIsCheckedMoreOften) {
  const auto interval = [&](std::uint64_t mib) { return WalLimit(mib << 20, 5s, {}).look(facts_).look_again; };
  EXPECT_EQ(interval(1), 2ms);
  EXPECT_EQ(interval(64), 64ms);
  EXPECT_EQ(interval(1024), 250ms);
}

TEST_F(WalLimitTest, StopAdmitsEverybody) {
  bool admitted = false;
  reach_checkpoint();
  limit_.admit(Reader::Other, [&] { admitted = true; });
  limit_.stop();
  EXPECT_TRUE(admitted);
  reads(Reader::Transaction);
  EXPECT_EQ(after(1ms), "nobody");
}

}  // namespace
}  // namespace rq::transaction
