#include "activity/verdict_rules.h"

#include <gtest/gtest.h>

#include "activity/outage_rules.h"
#include "activity/workload_files.h"
#include "support/memory_disk.h"

namespace rq::activity {
namespace {

using pb::Expense;

// An hour of several nodes, from their samples through the files to the verdict. Times are seconds of that hour.
struct VerdictTest : ::testing::Test {
  static constexpr std::int64_t kStartMs = 500'000 * kHourMs;
  void SetUp() override { ASSERT_TRUE(disk.make_dirs("/d/activity")); }

  static Expense spent(Expense::Kind kind, std::uint64_t count, std::uint64_t each_us, const char* sql = nullptr) {
    Expense out;
    out.set_kind(kind);
    out.set_count(count);
    out.set_time_us(count * each_us);
    out.set_max_us(each_us);
    if (kind != Expense::DISK && kind != Expense::STATEMENT) out.set_waited_us(out.time_us());
    if (sql != nullptr) out.add_statements(sql);
    return out;
  }
  static pb::Workload minute_at(const char* node, std::int64_t second) {
    pb::Workload out;
    out.set_node(node);
    out.set_minute_ms(minute_of(kStartMs + (second * 1000)));
    return out;
  }
  void record(std::int64_t second, const Expense& expense) {
    pb::Workload minute = minute_at("n1", second);
    add_expense(minute, expense);
    files.add(minute);
  }
  // A running node has no leader in these seconds. Its clients' requests end a second later.
  void lose_leader(const char* node, std::int64_t from, std::int64_t to, std::uint64_t waited_us = 0) {
    OutageWatch watch;
    for (std::int64_t second = from - 5; second < to + 9; ++second) {
      pb::Workload minute = minute_at(node, second);
      watch.sample({kStartMs + (second * 1000), second <= from || second >= to, second < to ? 1U : 2U,
                    second > to ? waited_us : 0},
                   minute);
      files.add(minute);
    }
  }
  void be_down(const char* node, std::int64_t from, std::int64_t to) {
    files.add_downtime(node, kStartMs + (from * 1000), kStartMs + (to * 1000));
  }
  [[nodiscard]] Verdict verdict(Reporters reporters = {3, 0}, std::int64_t from = 0, std::int64_t to = 3600) const {
    pb::Period period;
    period.set_from_ms(kStartMs + (from * 1000));
    period.set_to_ms(kStartMs + (to * 1000));
    pb::LookResponse out;
    files.read(period, out);
    return verdict_of({out.recorded().begin(), out.recorded().end()}, period, reporters);
  }
  [[nodiscard]] std::string problems(int nodes = 3) const {
    std::string out;
    for (const Diagnosis& one : verdict({nodes, 0}).causes)
      if (one.expense.is_problem()) out += (out.empty() ? "" : " ") + one.kind;
    return out;
  }
  test::MemoryDisk disk;
  WorkloadFiles files{disk, "/d"};
};

TEST_F(VerdictTest, OrdinaryWorkNeverAddsUpToAProblem) {
  for (int second = 0; second < 3600; second += 60) {
    record(second, spent(Expense::DISK, 5, 25'000));
    record(second, spent(Expense::STATEMENT, 60'000, 300, "UPDATE a"));
    record(second, spent(Expense::WRITE_LOCK, 50, 20'000, "UPDATE b"));
  }
  EXPECT_EQ(verdict().text, "Nothing was wrong");
  EXPECT_EQ(verdict().causes.size(), 3U);
  EXPECT_EQ(verdict({2, 1}).text, "No problem is recorded, but 1 node did not respond");
  record(600, spent(Expense::ROW_LOCKS, 1, 2'000'000, "UPDATE c"));
  EXPECT_EQ(verdict().text, "1 problem cost clients about 2.0 s");
  EXPECT_EQ(verdict().causes[0].kind, "row_locks");
  EXPECT_EQ(verdict().lost_us[10], 2'000'000U);
  EXPECT_EQ(verdict({3, 0}, -600'000, 3600).text, verdict().text);
}

TEST_F(VerdictTest, ALostQuorumIsOneEntryAndRanksByItsCost) {
  be_down("n2", 50, 63);
  be_down("n3", 50, 90);
  lose_leader("n1", 50, 63, 40'000'000);
  record(55, spent(Expense::DISK, 2, 12'000));
  record(55, spent(Expense::COMMITS, 1, 13'000'000));
  record(600, spent(Expense::WRITE_LOCK, 1, 2'000'000, "UPDATE a"));
  record(900, spent(Expense::WRITE_LOCK, 30, 2'000'000, "UPDATE b"));
  EXPECT_EQ(problems(), "write_lock outage write_lock");
  EXPECT_TRUE(verdict().causes[1].summary.starts_with(
      "Outage: the database had no leader for 13.0 s while nodes n2, n3 were down; clients waited"));
  EXPECT_GT(verdict().lost_us[0], verdict().lost_us[1]);
  EXPECT_GT(verdict().lost_us[1], 0U);
}

TEST_F(VerdictTest, AFailoverCostsWhatClientsWaitedAndNotTheDowntimeOfOneNode) {
  be_down("n1", 100, 2000);
  lose_leader("n2", 100, 101);
  lose_leader("n3", 100, 101);
  ASSERT_EQ(verdict().causes.size(), 1U);
  EXPECT_EQ(verdict().causes[0].summary, "Election: a new leader was elected while node n1 was down");
  EXPECT_EQ(problems(), "");
  lose_leader("n2", 3000, 3001, 900'000);
  lose_leader("n3", 3000, 3001, 900'000);
  EXPECT_EQ(verdict().text, "1 problem cost clients about 1.8 s");
}

TEST_F(VerdictTest, OneNodeOfThreeIsNoOutageButTheOnlyNodeIs) {
  be_down("n1", -7200, 30);
  EXPECT_EQ(problems(3), "");
  EXPECT_EQ(problems(1), "restart");
  EXPECT_EQ(verdict({1, 0}, -3000, -2940).text, "1 problem cost clients about 60.0 s");
  EXPECT_EQ(verdict({1, 0}, 60, 3600).text, "Nothing was wrong");
  lose_leader("n2", 100, 160, 5'000'000);
  EXPECT_EQ(problems(3), "isolation");
}

TEST_F(VerdictTest, RepeatedElectionsAreOneIncident) {
  for (const char* node : {"n1", "n2"})
    for (const int second : {100, 108, 116, 900}) lose_leader(node, second, second + 4);
  EXPECT_EQ(problems(), "outage outage");
  EXPECT_EQ(verdict().text, "2 problems cost clients about 16.0 s");
}

TEST_F(VerdictTest, ARollingRestartIsNoOutage) {
  for (const auto& [node, second] : {std::pair("n1", 100), std::pair("n2", 108), std::pair("n3", 116)}) {
    be_down(node, second, second + 3);
    lose_leader(second == 100 ? "n2" : "n1", second, second + 2);
  }
  EXPECT_EQ(problems(), "");
  ASSERT_EQ(verdict().causes.size(), 1U);
  EXPECT_EQ(verdict().causes[0].summary, "Election: a new leader was elected while nodes n1, n2, n3 were down in turn");
}

TEST_F(VerdictTest, AScanThatBlocksWritersIsOneProblem) {
  Expense scan = spent(Expense::STATEMENT, 1, 500'000, "DELETE a");
  scan.set_scanned(2'000'000);
  scan.set_has_tried_indexes(true);
  record(0, scan);
  EXPECT_EQ(problems(), "");
  scan.add_indexes("CREATE INDEX i");
  record(60, scan);
  EXPECT_EQ(problems(), "scan");
  record(60, spent(Expense::LONG_WRITE, 1, 900'000, "DELETE a"));
  EXPECT_EQ(problems(), "long_write");
  EXPECT_EQ(verdict().causes[0].expense.indexes_size(), 1);
}

TEST_F(VerdictTest, TheSumOfAnEarlierReleaseIsJudgedToo) {
  pb::Workload sum = minute_at("n1", 0);
  add_expense(sum, spent(Expense::DISK, 200, 40'000));
  pb::Period period;
  period.set_to_ms(kHourMs);
  EXPECT_EQ(verdict_of({sum}, period, {}).text, "1 problem cost clients about 8.0 s");
}

}  // namespace
}  // namespace rq::activity
