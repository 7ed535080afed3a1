// The order of grants. row_model_test.cc has the random schedules.
#include "transaction/lock_table.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

namespace rq::transaction {
namespace {

class LockTableTest : public testing::Test {
 protected:
  using Attempt = LockTable::Attempt;
  using Owner = LockTable::Owner;
  static constexpr RowLock kRow1{1, RowLock::kUpdate}, kRow2{2, RowLock::kUpdate}, kShared1{1, RowLock::kShare};

  bool lock(Owner owner, RowLock row) {
    table_.begin_run(owner);
    if (table_.try_lock(owner, {&row, 1}, LockTable::Order::AfterWaiters) != Attempt::Granted) return false;
    held_[owner] = table_.end_statement(owner, held_[owner], {&row, 1});
    return true;
  }
  void wait(Owner owner, const std::vector<RowLock>& rows, bool is_optional = false) {
    const std::string name(1, static_cast<char>('a' + owner - a_));
    const auto wake = [=, this](const LockTable::Wakeup& wakeup) {
      events_ += wakeup.reason == LockTable::Wakeup::Reason::Granted ? name : "(" + name + wakeup.other_sql + ")";
    };
    table_.wait(owner, rows, {.keeps = held_[owner], .is_optional = is_optional, .sql = name, .wake = wake});
  }

  LockTable table_;
  const Owner a_ = table_.open(), b_ = table_.open(), c_ = table_.open();
  std::map<Owner, std::size_t> held_;
  std::string events_;
};

TEST_F(LockTableTest, LaterStatementsDoNotStarveOneThatWantsSeveralRows) {
  ASSERT_TRUE(lock(a_, kRow1));
  wait(b_, {kRow1, kRow2});
  EXPECT_FALSE(lock(c_, kRow2));
  wait(c_, {kRow2});
  table_.close(a_, false);
  EXPECT_EQ(events_, "b");
  table_.close(b_, false);
  EXPECT_EQ(events_, "bc");
}

TEST_F(LockTableTest, AWideWaiterIsPassedUntilASlowHolderHasEnded) {
  ASSERT_TRUE(lock(a_, kShared1));
  table_.wait(b_, {&kRow1, 1}, {.is_wide = true, .wake = [this](const auto& /*wakeup*/) { events_ += "b"; }});
  SteadyTime now;
  table_.update_priorities(now);
  wait(c_, {kShared1});
  EXPECT_EQ(events_, "");
  table_.update_priorities(now += Priority::kFirst);
  EXPECT_EQ(events_, "c");
  table_.close(a_, false);
  table_.update_priorities(now);
  table_.update_priorities(now + Priority::kFirst);
  EXPECT_FALSE(lock(table_.open(), kShared1)) << "the second period is twice as long";
  table_.close(c_, false);
  EXPECT_EQ(events_, "cb");
}

TEST_F(LockTableTest, ARowThatAWaiterWantsIsAvailableOnlyToThoseThatItWaitsFor) {
  using enum LockTable::Order;
  ASSERT_TRUE(lock(a_, kRow1));
  wait(b_, {kRow1, kRow2});
  EXPECT_FALSE(table_.is_available(c_, kRow2, AfterWaiters));
  EXPECT_TRUE(table_.is_available(c_, kRow2, BeforeWaiters));
  EXPECT_TRUE(table_.is_available(a_, kRow2, AfterWaiters));
}

TEST_F(LockTableTest, AResumedRunKnowsTheCommitsSinceItBeganUpToALimit) {
  const auto pause = [this] { table_.end_statement(a_, 0, {}, LockTable::Next::MayResume); };
  const auto commit = [this] {
    const Owner other = table_.open();
    ASSERT_TRUE(lock(other, kRow1));
    table_.close(other, true);
  };
  table_.begin_run(a_);
  pause();
  commit();
  for (const RowLock& row : {kRow2, kRow1}) {
    ASSERT_TRUE(table_.resume_run(a_));
    EXPECT_EQ(table_.try_lock(a_, {&row, 1}, LockTable::Order::AfterWaiters),
              row.key == kRow1.key ? Attempt::Stale : Attempt::Granted);
    pause();
  }
  for (int i = 0; i <= 1000; ++i) commit();
  EXPECT_FALSE(table_.resume_run(a_));
}

TEST_F(LockTableTest, AHolderPassesThoseThatWaitForIt) {
  ASSERT_TRUE(lock(a_, kShared1));
  wait(b_, {kRow1, kRow2});
  wait(c_, {kRow2});
  EXPECT_TRUE(lock(a_, kRow2));
  EXPECT_TRUE(lock(a_, kRow1));
  EXPECT_EQ(events_, "");
}

TEST_F(LockTableTest, ADeadlockEndsAnOptionalWaitOrElseTheLast) {
  ASSERT_TRUE(lock(a_, kRow1) && lock(b_, kRow2));
  wait(a_, {kRow2}, /*is_optional=*/true);
  wait(b_, {kRow1});
  EXPECT_TRUE(std::exchange(events_, {}).starts_with("(a"));
  wait(a_, {kRow2});
  table_.close(a_, false);
  EXPECT_EQ(events_, "(ab)b");
  EXPECT_EQ(table_.stats().deadlocks, 1U);
}

TEST_F(LockTableTest, OnlyAConflictingCommitMakesARunStale) {
  ASSERT_TRUE(lock(a_, kRow1) && lock(b_, kRow2));
  table_.begin_run(c_);
  table_.close(a_, /*committed=*/true);
  table_.close(b_, /*committed=*/false);
  EXPECT_EQ(table_.try_lock(c_, {&kRow2, 1}, LockTable::Order::AfterWaiters), Attempt::Granted);
  EXPECT_EQ(table_.try_lock(c_, {&kRow1, 1}, LockTable::Order::AfterWaiters), Attempt::Stale);
}

}  // namespace
}  // namespace rq::transaction
