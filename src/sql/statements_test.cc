#include "sql/statements.h"

#include <gtest/gtest.h>

namespace rq::sql {
namespace {

using std::chrono::microseconds;

pb::Request request_of(std::initializer_list<const char*> statements, pb::Request::Kind kind = pb::Request::QUERY) {
  pb::Request out;
  out.set_kind(kind);
  for (const char* sql : statements) out.add_statements()->set_sql(sql);
  return out;
}

command::Outcome outcome_of(std::initializer_list<command::Tally> tallies) {
  command::Outcome out;
  for (const command::Tally& tally : tallies) out.tallies.push_back(tally);
  return out;
}

class StatementsTest : public ::testing::Test {
 protected:
  const SystemClock clock_;
  Statements statements_{clock_};
};

TEST_F(StatementsTest, TextsThatDifferInTheirValuesAreOne) {
  statements_.ran(request_of({"SELECT * FROM t WHERE a=1"}), outcome_of({{.rows = 2}}), microseconds(100));
  statements_.ran(request_of({"SELECT * FROM t WHERE a='x'"}), outcome_of({{.failed = true}}), microseconds(300));
  statements_.ran(request_of({"SELECT * FROM t WHERE a=1"}, pb::Request::EXECUTE), outcome_of({{.rows = 3}}),
                  microseconds(1));
  const auto uses = statements_.uses();
  ASSERT_EQ(uses.size(), 2u);
  EXPECT_EQ(uses[0].text, "SELECT * FROM t WHERE a=?");
  EXPECT_EQ(uses[0].calls, 2u);
  EXPECT_EQ(uses[0].errors, 1u);
  EXPECT_EQ(uses[0].rows, 2u);
  EXPECT_EQ(uses[0].sum, microseconds(400));
  EXPECT_EQ(uses[0].longest, microseconds(300));
  EXPECT_GE(uses[0].times.quantile(0.95), 300'000u);
  EXPECT_EQ(uses[1].kind, pb::Request::EXECUTE);
  EXPECT_EQ(uses[1].rows, 3u);
}

TEST_F(StatementsTest, OfSeveralTheRightOneHasTheError) {
  const command::Outcome outcome = outcome_of({{.rows = 1}, {.failed = true}, {}});
  statements_.ran(request_of({"SELECT a", "SELECT b", "SELECT c"}), outcome, microseconds(30));
  for (const Statements::Use& use : statements_.uses()) {
    EXPECT_EQ(use.errors, use.text == "SELECT b" ? 1u : 0u) << use.text;
    EXPECT_EQ(use.sum, microseconds(10));
  }
}

TEST_F(StatementsTest, WhatTookMostRemains) {
  statements_.ran(request_of({"SELECT heavy"}), {}, std::chrono::seconds(1));
  for (std::size_t i = 0; i < 5 * Statements::kTexts; ++i)
    statements_.ran(request_of({("SELECT c" + std::to_string(i)).c_str()}), {}, microseconds(1 + i));
  const auto uses = statements_.uses();
  EXPECT_LE(uses.size(), Statements::kTexts);
  EXPECT_EQ(uses[0].text, "SELECT heavy");
}

TEST_F(StatementsTest, WhatRunsIsSeenAndCanBeStopped) {
  const pb::Request request = request_of({"SELECT sum(a) FROM t WHERE b=7"});
  std::uint64_t id = 0;
  {
    const Statements::Running read(statements_, request, "ann", clock_.now(), true),
        write(statements_, request, "", clock_.now(), false);
    const auto running = statements_.running();
    ASSERT_EQ(running.size(), 2u);
    EXPECT_EQ(running[0].text, "SELECT sum(a) FROM t WHERE b=?");
    EXPECT_EQ(running[0].user, "ann");
    id = running[0].id;
    EXPECT_FALSE(statements_.cancel(running[1].id));
    EXPECT_TRUE(statements_.cancel(id));
    EXPECT_TRUE(read.canceled());
    EXPECT_FALSE(write.canceled());
  }
  EXPECT_FALSE(statements_.cancel(id));
  EXPECT_TRUE(statements_.running().empty());
}

}  // namespace
}  // namespace rq::sql
