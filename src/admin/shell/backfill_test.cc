#include "shell/backfill.h"

#include <gtest/gtest.h>

#include <random>

#include "shell/backfill_rules.h"

namespace rq::shell {
namespace {

TEST(BackfillArguments, OptionsPrecedeOrFollowTheTable) {
  const std::string statement = "UPDATE [a b] SET v = x OR '--' WHERE (x OR y) AND id BETWEEN :first AND :last;";
  const Result<BackfillArguments> parsed = parse_backfill("--from -5  --to=7 \"A b\" --rows 3 " + statement);
  ASSERT_TRUE(parsed) << parsed.error().text();
  EXPECT_EQ(parsed->table, "A b");
  EXPECT_EQ(parsed->statement, statement);
  EXPECT_EQ(parsed->from, -5);
  EXPECT_EQ(parsed->to, 7);
  EXPECT_EQ(parsed->rows, 3);
}

TEST(BackfillArguments, MistakesAreRefused) {
  const std::string good = "DELETE FROM t WHERE rowid BETWEEN :first AND :last";
  for (const char* before : {"", "u ", "--from t ", "--rows 0 t ", "--form 1 t ", "--to 1x t ", "t EXPLAIN "})
    EXPECT_FALSE(parse_backfill(before + good)) << before;
  for (const char* after : {" OR x", " --from 5", "; --from 5", "; DELETE FROM t", " AND x = ?", " RETURNING x"})
    EXPECT_FALSE(parse_backfill("t " + good + after)) << after;
  for (const char* text : {"", "t", "--from", "t DELETE FROM t", "t DELETE FROM t WHERE rowid > :first"})
    EXPECT_FALSE(parse_backfill(text)) << text;
}

TEST(BackfillPlan, AcceptsDamagedStatements) {
  const std::vector<std::string> statements{
      ("UPDATE OR REPLACE main . t AS x SET ( a , b ) = ( 1 , 2 ) FROM ( v JOIN u ) WHERE x . oid BETWEEN :first AND "
       ":last"),
      "WITH w AS ( SELECT 1 ) DELETE FROM u WHERE a IN ( SELECT oid FROM t WHERE oid BETWEEN :first AND :last )",
      "INSERT INTO u SELECT max ( a ) FROM t WHERE oid BETWEEN :first AND :last GROUP BY oid ON CONFLICT DO NOTHING",
      ("INSERT INTO u ( oid ) SELECT t . * FROM t LEFT JOIN u x USING ( oid ) WHERE t . oid BETWEEN :first AND :last "
       "AND oid NOT IN ( SELECT oid FROM u WHERE u . oid = t . oid )"),
      "CREATE TRIGGER x UPDATE OF a ON t BEGIN UPDATE t SET b = 1 WHERE oid = NEW . oid ; END"};
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed): repeatable
  const auto damaged = [&] {
    std::string text = statements[random() % statements.size()];
    for (auto cuts = random() % 3; cuts > 0 && !text.empty(); --cuts) {
      const std::size_t at = random() % text.size();
      text.erase(at, random() % 8 == 0 ? text.size() : random() % 12);
    }
    return text;
  };
  int split = 0;
  for (int round = 0; round < 5000; ++round) {
    const std::string statement = damaged();
    const BackfillPlan plan = plan_backfill("t", statement, {{"view", "v", damaged()}, {"trigger", "t", damaged()}},
                                            {{"stores", "rowid", "numeric"}});
    if (!plan.obstacle.empty()) continue;
    ++split;
    EXPECT_NE(statement.find(":last"), std::string::npos) << statement;
  }
  EXPECT_GT(split, 500);
}

TEST(BatchSize, ReachesItsTargetWhateverTheLatency) {
  for (const int latency_ms : {1, 300}) {
    BatchSize size;
    for (const int row_us : {10, 100}) {
      for (int batch = 0; batch < 20; ++batch)
        size.adjust(std::chrono::milliseconds(latency_ms) + std::chrono::microseconds(row_us) * size.rows());
      EXPECT_NEAR(static_cast<double>(size.rows() * row_us), 50'000, 1000);
    }
  }
}

}  // namespace
}  // namespace rq::shell
