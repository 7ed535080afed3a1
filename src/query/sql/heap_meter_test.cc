#include "sql/heap_meter.h"

#include <gtest/gtest.h>

#include <future>

#include "command/command.pb.h"
#include "sql/connection.h"

namespace rq::sql {
namespace {

constexpr std::size_t kMiB = std::size_t{1} << 20;
const bool kInstalled = (HeapMeter::install(), true);  // before any test uses SQLite

// One request may use 48 MiB.
class HeapMeters : public ::testing::Test {
 protected:
  // Builds a string of that many MiB, a KiB at a time.
  Result<std::int64_t> concatenate(int mebibytes) {
    const std::string sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1024 * " +
                            std::to_string(mebibytes) +
                            ") SELECT octet_length(group_concat(hex(zeroblob(512)), '')) / 1048576 FROM n";
    return connection_->number(sql.c_str());
  }

  pb::Request request_;
  MemoryBudget budget_{112 * kMiB};
  std::unique_ptr<Connection> connection_ = *Connection::open(Purpose::Scratch, {});
};

TEST_F(HeapMeters, FailOnlyTheStatementThatNeedsTooMuch) {
  {
    const HeapMeter meter(request_, budget_);
    EXPECT_EQ(concatenate(1).value_or(0), 1);
    EXPECT_EQ(budget_.stats().peak, 0U);
    EXPECT_FALSE(concatenate(60));
    EXPECT_EQ(connection_->last_code(), SQLITE_NOMEM);
    EXPECT_NE(HeapMeter::refusal().find("more than the 48 MiB"), std::string::npos);
    EXPECT_LE(budget_.stats().work, kMiB);
    EXPECT_EQ(concatenate(10).value_or(0), 10);
  }
  EXPECT_EQ(budget_.stats().work, 0U);
  EXPECT_EQ(budget_.stats().refusals, 1U);
  EXPECT_EQ(HeapMeter::refusal(), "");
}

TEST_F(HeapMeters, DoNotChargeALargeRequestTwice) {
  request_.add_statements()->set_sql(std::string(9 * kMiB, ' '));
  MemoryBudget::Reservation own(budget_, MemoryBudget::Use::Work);
  ASSERT_TRUE(own.try_resize(request_cost(9 * kMiB)));
  const HeapMeter meter(request_, budget_);
  EXPECT_EQ(concatenate(12).value_or(0), 12);
  EXPECT_FALSE(concatenate(40));
}

TEST_F(HeapMeters, LeaveOtherThreadsAloneWhenTheBudgetIsExhausted) {
  MemoryBudget::Reservation others(budget_, MemoryBudget::Use::Work);
  ASSERT_TRUE(others.try_resize(budget_.largest()));
  const HeapMeter meter(request_, budget_);
  EXPECT_FALSE(concatenate(10));
  EXPECT_NE(HeapMeter::refusal().find("retry later"), std::string::npos);
  EXPECT_EQ(concatenate(1).value_or(0), 1);
  EXPECT_EQ(std::async(std::launch::async, [this] { return concatenate(60); }).get().value_or(0), 60);
}

TEST_F(HeapMeters, ChargeTheFirstMebibytesTooWhenManyStatementsRun) {
  MemoryBudget::Reservation others(budget_, MemoryBudget::Use::Allowance);
  ASSERT_TRUE(others.try_resize(48 * kMiB));
  const HeapMeter meter(request_, budget_);
  EXPECT_EQ(concatenate(1).value_or(0), 1);
  EXPECT_GE(budget_.stats().peak, kMiB);
}

TEST_F(HeapMeters, AskTheArbiterWhenAllWritersTogetherNeedTooMuch) {
  struct Refuser final : HeapMeter::Arbiter {
    bool may_exceed_memory() override { return false; }
  } refuser;
  const HeapMeter meter(refuser, budget_);
  EXPECT_EQ(concatenate(10).value_or(0), 10);
  MemoryBudget::Reservation others(budget_, MemoryBudget::Use::Writer);
  others.force_resize(budget_.largest());
  EXPECT_FALSE(concatenate(10));
  EXPECT_EQ(concatenate(1).value_or(0), 1);
}

}  // namespace
}  // namespace rq::sql
