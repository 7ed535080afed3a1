#include "sql/statements.h"

#include <gtest/gtest.h>

#include <tuple>

namespace rq::sql {
namespace {

using std::chrono::microseconds;

pb::Request request_of(std::initializer_list<const char*> statements, pb::Request::Kind kind = pb::Request::QUERY) {
  pb::Request out;
  out.set_kind(kind);
  for (const char* sql : statements) out.add_statements()->set_sql(sql);
  return out;
}

std::string redact(std::string_view sql) { return without_values(sql, Statements::kTextBytes); }

class StatementsTest : public ::testing::Test {
 protected:
  struct Run {
    command::Tally tally;
    std::chrono::nanoseconds time;
  };
  // The first statements of the request run, one for each of `runs`.
  void run(const pb::Request& request, std::initializer_list<Run> runs) {
    command::Outcome outcome;
    command::Progress progress;
    SteadyTime now;
    int statement = 0;
    for (const Run& one : runs) {
      progress.begin(statement++, outcome, now);
      outcome.tallies.push_back(one.tally);
      now += one.time;
    }
    progress.end(outcome, now);
    statements_.ran(request, progress, outcome, std::chrono::hours(1));
  }
  std::vector<Statements::Use> uses() const { return statements_.uses(redact); }
  std::vector<Statements::Seen> running() const { return statements_.running(10, redact).seen; }

  const SystemClock clock_;
  Statements statements_{clock_};
};

TEST_F(StatementsTest, TextsThatDifferInTheirValuesAreOne) {
  run(request_of({"SELECT * FROM t WHERE a=1"}), {{{.rows = 2}, microseconds(100)}});
  run(request_of({"SELECT * FROM t WHERE a=\"x\""}), {{{.failed = true}, microseconds(300)}});
  run(request_of({"SELECT * FROM t WHERE a=1"}, pb::Request::EXECUTE), {{{.rows = 3}, microseconds(1)}});
  const auto all = uses();
  ASSERT_EQ(all.size(), 2u);
  EXPECT_EQ(all[0].text, "SELECT * FROM t WHERE a=?");
  EXPECT_EQ(all[0].calls, 2u);
  EXPECT_EQ(all[0].errors, 1u);
  EXPECT_EQ(all[0].rows, 2u);
  EXPECT_EQ(all[0].sum, microseconds(400));
  EXPECT_EQ(all[0].longest, microseconds(300));
  EXPECT_GE(all[0].times.quantile(0.95), 300'000u);
  EXPECT_EQ(all[1].kind, pb::Request::EXECUTE);
  EXPECT_EQ(all[1].rows, 3u);
}

TEST_F(StatementsTest, EachStatementHasItsOwnTimeAndErrorAndThoseThatDidNotRunAreNotCounted) {
  run(request_of({"SELECT a", "SELECT b", "SELECT c"}),
      {{{.rows = 1}, microseconds(5)}, {{.failed = true}, microseconds(900)}});
  const auto all = uses();
  ASSERT_EQ(all.size(), 2u);
  EXPECT_EQ(std::tie(all[0].text, all[0].sum, all[0].errors), std::tuple("SELECT b", microseconds(900), 1u));
  EXPECT_EQ(std::tie(all[1].text, all[1].sum, all[1].errors), std::tuple("SELECT a", microseconds(5), 0u));
}

TEST_F(StatementsTest, WhatTookMostRemains) {
  run(request_of({"SELECT heavy"}), {{{}, std::chrono::seconds(1)}});
  for (std::size_t i = 0; i < 5 * Statements::kTexts; ++i)
    run(request_of({("SELECT c" + std::to_string(i)).c_str()}), {{{}, microseconds(1 + i)}});
  const auto all = uses();
  EXPECT_LE(all.size(), Statements::kTexts);
  EXPECT_EQ(all[0].text, "SELECT heavy");
}

TEST_F(StatementsTest, ValuesInDoubleQuotesLoseNoCallAndDisplaceNoStatement) {
  run(request_of({"SELECT cheap"}), {{{}, microseconds(1)}});
  for (int i = 0; i < 3000; ++i)
    run(request_of({("INSERT INTO t VALUES(\"v" + std::to_string(i) + "\")").c_str()}), {{{}, microseconds(10)}});
  const auto all = uses();
  ASSERT_EQ(all.size(), 2u);
  EXPECT_EQ(std::tie(all[0].text, all[0].calls), std::tuple("INSERT INTO t VALUES(?)", 3000u));
}

TEST_F(StatementsTest, ASlowStatementIsCountedOnceAmongManyTextsWithValues) {
  for (std::size_t i = 0; i < 2 * Statements::kRemembered; ++i)
    run(request_of({("SELECT " + std::to_string(i)).c_str()}), {{{}, microseconds(1)}});
  run(request_of({"SELECT heavy"}), {{{}, std::chrono::seconds(1)}});
  EXPECT_EQ(uses()[0].text, "SELECT heavy");
  EXPECT_EQ(uses()[0].calls, 1u);
}

TEST_F(StatementsTest, AnIdCancelsOnlyTheStatementThatItWasListedFor) {
  const pb::Request request = request_of({"SELECT sum(a) FROM t WHERE b=7", "SELECT second"});
  Statements::Id first;
  {
    command::Progress reading, writing;
    const Statements::Running write(statements_, request, "", clock_.now(), false, &writing),
        read(statements_, request, "ann", clock_.now(), true, &reading);
    reading.begin(0, {}, clock_.now());
    const auto seen = running();
    ASSERT_EQ(seen.size(), 2u);
    EXPECT_EQ(seen[0].text, "SELECT sum(a) FROM t WHERE b=?");
    EXPECT_EQ(seen[0].user, "ann");
    EXPECT_FALSE(seen[0].waits);
    EXPECT_TRUE(seen[1].waits);
    EXPECT_EQ(statements_.running(1, redact).omitted, 1u);
    first = seen[0].id;
    EXPECT_FALSE(statements_.cancel(seen[1].id));
    EXPECT_TRUE(statements_.cancel(first));
    EXPECT_TRUE(read.canceled());
    EXPECT_FALSE(write.canceled());
    reading.begin(1, {}, clock_.now());
    EXPECT_EQ(running()[0].text, "SELECT second");
    EXPECT_FALSE(statements_.cancel(first));
    EXPECT_FALSE(read.canceled());
    EXPECT_TRUE(statements_.cancel({first.request, command::Progress::kAll}));
    EXPECT_TRUE(read.canceled());
  }
  EXPECT_TRUE(running().empty());
  command::Progress progress;
  const Statements::Running later(statements_, request, "", clock_.now(), true, &progress);
  EXPECT_FALSE(statements_.cancel(first));
}

}  // namespace
}  // namespace rq::sql
