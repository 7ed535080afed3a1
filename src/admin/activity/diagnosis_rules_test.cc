#include "activity/diagnosis_rules.h"

#include <gtest/gtest.h>

#include "activity/blame_rules.h"

namespace rq::activity {
namespace {

using pb::Expense;

Expense timed(Expense::Kind kind, std::uint64_t count, std::chrono::microseconds each) {
  Expense out;
  out.set_kind(kind);
  out.set_count(count);
  out.set_time_us(count * whole_us(each));
  out.set_waited_us(kind == Expense::DISK ? 0 : out.time_us());
  return out;
}

Expense called(const char* sql, std::uint64_t calls, std::chrono::microseconds each) {
  Expense out = timed(Expense::STATEMENT, calls, each);
  out.add_statements(sql);
  out.set_requests(calls);
  out.set_all_calls(3000);
  return out;
}

Diagnosis worst_beside_logins(std::initializer_list<Expense> faults) {
  pb::Workload workload;
  add_expense(workload, called("UPDATE users", 400, std::chrono::microseconds(300)));
  for (const Expense& fault : faults) add_expense(workload, fault);
  return diagnose({workload}).front();
}

TEST(Diagnosis, EachFaultOutranksOrdinaryWork) {
  using namespace std::chrono_literals;
  EXPECT_EQ(worst_beside_logins({}).kind, "statement");
  EXPECT_EQ(worst_beside_logins({called("SELECT a", 1500, 40us)}).kind, "repeated");  // only by its round trips
  Expense scan = called("SELECT a", 70, 27ms);
  scan.set_scanned(2'800'000);
  EXPECT_EQ(worst_beside_logins({scan}).kind, "scan");
  const Expense commits = timed(Expense::COMMITS, 200, 80ms);
  EXPECT_EQ(worst_beside_logins({commits, timed(Expense::DISK, 200, 40ms)}).kind, "disk");
  EXPECT_EQ(worst_beside_logins({commits, timed(Expense::DISK, 2, 40ms)}).kind, "commits");
  Expense holder = timed(Expense::ROW_LOCKS, 1, 2s);
  holder.set_max_us(3'000'000);
  EXPECT_EQ(worst_beside_logins({holder}).summary,
            "Lock holder: writers waited 2.0 s for transactions that held row locks for 3.0 s (longest 3.0 s)");
}

TEST(Diagnosis, AHoldersStatementsOmitOnlyTransactionControl) {
  transaction::TransactionFacts holder;
  holder.locking_sql = std::string("SAVEPOINT s1; DELETE FROM t") + '\0' + "UPDATE t SET v = 1" + '\0';
  holder.sql = "/* a view */ RELEASE s1";
  EXPECT_EQ(statements_of(holder).shapes, (std::vector<std::string>{"DELETE FROM t", "UPDATE t SET v = ?"}));
  EXPECT_EQ(statements_of(holder).last_sql, "UPDATE t SET v = 1");
}

}  // namespace
}  // namespace rq::activity
