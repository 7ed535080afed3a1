#include "shell/backfill.h"

#include <gtest/gtest.h>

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
