// The lifetime of temporary objects, and their equality on replicas. tests/oracle compares their behavior with SQLite.
#include <gtest/gtest.h>

#include <array>
#include <random>
#include <string>
#include <vector>

#include "command/unit.h"
#include "executor/settings.h"
#include "executor/test_node.h"

namespace rq::executor {
namespace {

using test::execute;
using ::testing::IsSubstring;

class TemporaryObjects : public ::testing::Test {
 protected:
  static constexpr const char* kCreate = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)";
  static constexpr const char* kDouble =
      "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET v = 2 * v WHERE id = new.id; END";

  void SetUp() override {
    rig().options().capture = true;
    node_.open();
    run({kCreate});
  }
  test::Node& node() { return node_; }
  test::Rig& rig() { return node_.rig(); }
  std::string run(const std::vector<std::string>& statements) { return rig().run(test::mixed(statements)); }
  std::string values() { return rig().rows("SELECT v FROM t ORDER BY id"); }

 private:
  test::Node node_;
};

TEST_F(TemporaryObjects, LastThroughTheTransactionsOfOneRequest) {
  run({"BEGIN; CREATE TEMP TABLE s AS SELECT 1 AS v; COMMIT", kDouble, "INSERT INTO t(v) SELECT v FROM s",
       "INSERT OR ROLLBACK INTO t(v) VALUES(2)", "INSERT INTO t(v) SELECT v + 2 FROM s", "DROP TRIGGER g",
       "INSERT INTO t(v) SELECT v FROM s", "DROP TABLE s"});
  EXPECT_EQ(values(), "2\n6\n1\n");
}

TEST_F(TemporaryObjects, OneThatIsNotDroppedIsRefusedAndNoOtherRequestMeetsIt) {
  for (const char* sql : {"CREATE TEMP TABLE t(v)", "CREATE TABLE temp.t(v)", "CREATE TEMP VIEW w AS SELECT 1", kDouble,
                          "CREATE TRIGGER temp.g BEFORE INSERT ON t BEGIN SELECT RAISE(IGNORE); END"}) {
    const auto outcomes = rig().apply({execute({"DELETE FROM t"}), execute({sql, "INSERT INTO t(v) VALUES(1)"}),
                                       execute({"INSERT INTO t(v) VALUES(3)"})});
    EXPECT_EQ(values(), "1\n3\n") << sql;
    EXPECT_PRED_FORMAT2(IsSubstring, "beyond one transaction or request", outcomes[1].results);
  }
}

TEST_F(TemporaryObjects, AnErrorBeforeTheDropIsReportedAndNothingRunsWithoutTheObject) {
  const std::string results = run(
      {"INSERT INTO t(v) VALUES(1)", "CREATE TEMP TABLE t(v)", "DELETE FROM t", "DELETE FROM missing; DROP TABLE t"});
  EXPECT_PRED_FORMAT2(IsSubstring, "no such table: missing", results);
  EXPECT_PRED_FORMAT2(IsSubstring, "was not executed", results);
  rig().apply({execute({"CREATE TEMP TABLE t(v)", "DELETE FROM t", "DROP TABLE t"}, {.timed_out_unit = 3})});
  EXPECT_EQ(values(), "1\n");
}

TEST_F(TemporaryObjects, ATransactionThatLeavesOneDoesNotCommit) {
  const auto outcome = rig().apply({execute({kDouble, "INSERT INTO t(v) VALUES(1)"}, {.transaction = true})})[0];
  EXPECT_PRED_FORMAT2(IsSubstring, "trigger g", outcome.error);
  EXPECT_EQ(outcome.error_code, SQLITE_ERROR);
  EXPECT_EQ(values(), "");

  node().begin();
  node().run(execute({kDouble}));
  node().run(execute({"INSERT INTO t(v) VALUES(1)"}));
  EXPECT_PRED_FORMAT2(IsSubstring, "trigger g", node().show("COMMIT"));
  node().run(execute({"DROP TRIGGER g"}));
  EXPECT_EQ(node().run(execute({"COMMIT"})).went, PrivateView::Went::Commit);
  const pb::Request unit = node().unit();
  node().end();
  EXPECT_EQ(command::fate_of(rig().apply({unit})[0]), command::Fate::Done);
  EXPECT_EQ(values(), "2\n");
}

TEST_F(TemporaryObjects, ACachedStatementFollowsTheTableThatItsNameMeans) {
  const std::string insert = "INSERT INTO t(v) VALUES(random())";
  run({insert, "CREATE TEMP TABLE t(v)", insert, "DROP TABLE t", insert});
  EXPECT_EQ(rig().rows("SELECT count(*) FROM t"), "2\n");
}

TEST_F(TemporaryObjects, TheirSequenceDoesNotHideThatOfTheDatabaseFromTheNextRequest) {
  rig().apply({execute({"CREATE TEMP TABLE s(id INTEGER PRIMARY KEY AUTOINCREMENT)", "DROP TABLE s"}),
               execute({"INSERT INTO sqlite_sequence VALUES('t', 41)", "INSERT INTO t(v) VALUES(1)"})});
  EXPECT_EQ(rig().rows("SELECT id FROM t"), "42\n");
}

TEST_F(TemporaryObjects, AreRefusedInQueuedWritesAndAsVirtualTables) {
  pb::Request queued = execute({kDouble, "INSERT INTO t(v) VALUES(1)", "DROP TRIGGER g"});
  queued.mutable_once()->set_key(test::key_of("queue"));
  queued.mutable_once()->set_batch(1);
  rig().apply({queued});
  EXPECT_EQ(values(), "1\n");
  EXPECT_PRED_FORMAT2(IsSubstring, "virtual", run({"CREATE VIRTUAL TABLE temp.f USING fts5(a); DROP TABLE f"}));
}

TEST_F(TemporaryObjects, CannotExceedTheQuota) {
  pb::Proposal proposal;
  proposal.set_quota(1 << 20);
  test::Entry entry = test::entry_of(rig().next(), {});
  entry.proposals.push_back(proposal.SerializeAsString());
  ASSERT_TRUE(rig().apply_entry(entry, false));
  const std::string insert = "INSERT INTO s VALUES(zeroblob(600000))";
  EXPECT_PRED_FORMAT2(
      IsSubstring, "quota",
      run({"CREATE TEMP TABLE s(v)", insert, insert, "INSERT INTO t(v) SELECT count(*) FROM s", "DROP TABLE s"}));
  EXPECT_EQ(values(), "1\n");
}

TEST_F(TemporaryObjects, AlterColumnNeitherFiresTheirTriggersNorAltersAHiddenTable) {
  const std::string alter = "ALTER TABLE t ALTER COLUMN v TO v UNIQUE DEFAULT 1";
  const std::string before = rig().dump();
  EXPECT_PRED_FORMAT2(IsSubstring, "temporary", run({"CREATE TEMP TABLE t(v)", alter, "DROP TABLE t"}));
  EXPECT_PRED_FORMAT2(IsSubstring, "temporary", run({kDouble, alter, "DROP TRIGGER g"}));
  EXPECT_EQ(rig().dump(), before);
}

// As Doctrine's migrations do it.
TEST_F(TemporaryObjects, ARebuildThroughATemporaryCopyCannotDeleteChildRows) {
  run({"PRAGMA foreign_keys=ON"});
  run({"CREATE TABLE child(id REFERENCES t ON DELETE CASCADE)", "INSERT INTO t VALUES(1, 1)",
       "INSERT INTO child VALUES(1)"});
  for (const bool transaction : {true, false}) {
    const pb::Request rebuild = execute({"CREATE TEMP TABLE __temp__t AS SELECT * FROM t", "DROP TABLE t", kCreate,
                                         "INSERT INTO t SELECT * FROM __temp__t", "DROP TABLE __temp__t"},
                                        {.transaction = transaction});
    EXPECT_PRED_FORMAT2(IsSubstring, "cannot rebuild table t", rig().run(rebuild));
    EXPECT_EQ(rig().rows("SELECT * FROM child"), "1\n");
  }
}

// One replica has clients and trial runs. The other has neither, and restarts after every entry.
TEST_F(TemporaryObjects, ReplicasStayEqualWhateverTheirConnectionsHaveRun) {
  constexpr std::array kStatements = {
      kDouble,
      "CREATE TEMP TABLE s(id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)",
      "CREATE TEMP TABLE s AS SELECT * FROM t",
      "INSERT INTO s(v) VALUES(randomblob(9000))",
      "INSERT INTO t(v) SELECT random() FROM s LIMIT 2",
      "INSERT INTO t(v) SELECT random() || name || rootpage FROM temp.sqlite_schema",
      "INSERT INTO t(v) SELECT random() || '/' || count(*) FROM dbstat('temp')",
      "INSERT OR ROLLBACK INTO t(v) VALUES(0)",
      "INSERT INTO f VALUES(hex(random()))",
      "ALTER TABLE s RENAME v TO w",
      "ANALYZE temp",
      "SAVEPOINT a",
      "ROLLBACK TO a",
      "RELEASE a",
      "DROP TABLE s",
  };
  test::Rig other;
  other.options().capture = true;
  other.open();
  other.apply({execute({kCreate})});
  for (test::Rig* each : {&rig(), &other}) each->apply({execute({"CREATE VIRTUAL TABLE f USING fts5(v)"})});
  std::mt19937 random(1);
  for (int round = 0; round < 100; ++round) {
    std::vector<pb::Request> requests;
    for (int i = 0; i < 3; ++i) {
      std::vector<std::string> statements(1 + (random() % 8));
      for (std::string& sql : statements) sql = kStatements.at(random() % kStatements.size());
      if (random() % 4 != 0) statements.emplace_back("DROP TABLE IF EXISTS s; DROP TRIGGER IF EXISTS g");
      requests.push_back(execute(statements, {.transaction = random() % 4 == 0}));
    }
    ASSERT_TRUE(rig().executor().dry_run(requests[0], SteadyTime::max(), nullptr));
    rig().apply(requests);
    other.apply(requests, false);
    other.reopen();
    ASSERT_TRUE(rig().image() == other.image()) << round;
  }
  EXPECT_NE(rig().rows("SELECT count(*) FROM t WHERE v LIKE '%sqlite_sequence%'"), "0\n");
}

TEST_F(TemporaryObjects, AreRefusedByEarlierFeatureVersions) {
  test::Rig old;
  old.options().apply_rules = kTemporaryObjects - 1;
  old.open();
  old.run(execute({kCreate}));
  for (const char* sql : {"CREATE TEMP TABLE x(a); DROP TABLE x", "CREATE TABLE temp.x(a)", kDouble,
                          "CREATE TEMP VIEW v AS SELECT 1", "CREATE VIRTUAL TABLE temp.f USING fts5(a)"})
    EXPECT_EQ(old.run(execute({sql})), R"({"error":"temporary objects are not supported"})");
}

}  // namespace
}  // namespace rq::executor
