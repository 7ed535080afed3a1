#include "store/gap.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "store/integrity_check.h"
#include "store/test_store.h"

namespace rq::store {
namespace {

using namespace std::chrono_literals;

TEST(Gap, OnlyAMarkThatClosesAGapCanOpenOne) {
  pb::ProofMark mark;
  EXPECT_TRUE(knows_chain_after(mark, false, {})) << "from an older leader";
  mark.set_equal_index(10);
  mark.set_equal_hash(5);
  EXPECT_TRUE(knows_chain_after(mark, true, {}));
  EXPECT_FALSE(knows_chain_after(mark, false, {Index{9}, 5, 5}));
  mark.set_closes_gap(true);
  EXPECT_FALSE(knows_chain_after(mark, true, {}));
}

TEST(BaselineCopy, IgnoresStaleOrdersAndBacksOffAfterFailures) {
  const CopyOrder order{.source = RaftId{2}, .scrub = {Index{10}, 5}};
  const OwnScrub own{Index{10}, 6, 6};
  SteadyTime now{1h};
  BaselineCopy copy(1s, 3s);
  EXPECT_FALSE(copy.begin(order, {}, now)) << "it has copied already";
  EXPECT_FALSE(copy.begin(order, {Index{10}, 5, 5}, now));
  for (const auto pause : {1s, 2s, 3s, 3s}) {
    ASSERT_TRUE(copy.begin(order, own, now));
    EXPECT_FALSE(copy.begin(order, own, now));
    copy.abandon("no space", now);
    now += pause;
    EXPECT_EQ(copy.report(now - 1ms).error, "no space");
    EXPECT_FALSE(copy.begin(order, own, now - 1ms));
    EXPECT_EQ(copy.report(now).error, "");
  }
  ASSERT_TRUE(copy.begin(order, own, now));
  copy.replaced(RaftId{2});
  EXPECT_EQ(copy.report(now).copied, order.scrub);
  ASSERT_TRUE(copy.begin(order, own, now));
  copy.replaced(RaftId{3});  // a snapshot of the leader came first
  EXPECT_EQ(copy.report(now).copied, ScrubResult{});
}

class FindCorruption : public test::OneStore {
 protected:
  std::string after(const char* sql) {
    dir_ = ::testing::TempDir() + "rq-check-" + std::to_string(rng_.next());
    std::filesystem::create_directory(dir_);
    const OpenDatabase open = [this](sql::Purpose purpose) {
      return sql::Connection::open(purpose, {.path = dir_ + "/db", .clock = &clock_});
    };
    EXPECT_TRUE((*open(sql::Purpose::Writer))->run(sql));
    const Result<std::string> found = find_corruption(open, {});
    return found ? *found : "error: " + found.error().text();
  }
};

TEST_F(FindCorruption, ComparesIndexesWithTables) {
  EXPECT_EQ(after("CREATE TABLE t(a, b); CREATE INDEX i ON t(a); INSERT INTO t VALUES(1, 2); PRAGMA writable_schema=ON;"
                  "UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t(b)' WHERE name = 'i'"),
            "row 1 missing from index i");
}

TEST_F(FindCorruption, AcceptsRowsThatViolateConstraints) {
  EXPECT_EQ(after("CREATE TABLE t(a); INSERT INTO t VALUES(NULL), (-1); PRAGMA writable_schema=ON;"
                  "UPDATE sqlite_schema SET sql = 'CREATE TABLE t(a NOT NULL CHECK(a > 0))'"),
            "");
}

TEST_F(FindCorruption, AcceptsAnIndexWithACollationThatThisNodeLacks) {
  EXPECT_EQ(after("CREATE TABLE t(a); CREATE INDEX i ON t(a); INSERT INTO t VALUES('x'); PRAGMA writable_schema=ON;"
                  "UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t(a COLLATE elsewhere)' WHERE name = 'i'"),
            "");
}

TEST_F(FindCorruption, ReportsASchemaThatDoesNotParse) {
  EXPECT_NE(after("CREATE TABLE t(a); PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE t('")
                .find("malformed database schema"),
            std::string::npos);
}

}  // namespace
}  // namespace rq::store
