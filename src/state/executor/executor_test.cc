// What one request does, through the executor: the forms of docs/reference/http.md#results.
#include "executor/executor.h"

#include <gtest/gtest.h>

#include <ctime>

#include "base/digest.h"
#include "executor/attempt.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;
using test::query;

class ExecutorTest : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override { open(); }
};

TEST_F(ExecutorTest, CountersStickToTheConnection) {
  EXPECT_EQ(run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)"})), "{}");
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(1)", "INSERT INTO t(v) VALUES(2),(3)"})),
            R"({"last_insert_id":1,"rows_affected":1},{"last_insert_id":3,"rows_affected":2})");
  EXPECT_EQ(run(execute({"CREATE TABLE u(x)", "SELECT 1", "UPDATE t SET v=9 WHERE id=77"})),
            R"({"last_insert_id":3,"rows_affected":2},{"last_insert_id":3,"rows_affected":2},{"last_insert_id":3})");
  reopen();
  EXPECT_EQ(run(execute({"CREATE TABLE w(x)"})), R"({"last_insert_id":3})");
  EXPECT_EQ(
      run(mixed({"INSERT INTO u VALUES(7)", "SELECT last_insert_rowid(), changes(), total_changes()"})),
      R"({"last_insert_id":1,"rows_affected":1},)"
      R"j({"columns":["last_insert_rowid()","changes()","total_changes()"],"types":["integer","integer","integer"],)j"
      R"j("values":[[1,1,4]]})j");
}

TEST_F(ExecutorTest, StatementsOfARequestStandAlone) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)", "INSERT INTO t(v) VALUES(1)"}));
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(3)", "INSERT INTO t(v) VALUES(1)", "INSERT INTO t(v) VALUES(4)"})),
            R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.v"},)"
            R"({"last_insert_id":3,"rows_affected":1})");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n3\n4\n");
}

TEST_F(ExecutorTest, TransactionFlagUndoesAllAndEndsTheList) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)", "INSERT INTO t(v) VALUES(1)"}));
  EXPECT_EQ(
      run(execute({"INSERT INTO t(v) VALUES(3)", "INSERT INTO t(v) VALUES(1)", "INSERT INTO t(v) VALUES(4)"}, {true})),
      R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.v"})");
  EXPECT_EQ(run(mixed({"INSERT INTO t(v) VALUES(5)", "SELECT nosuch", "INSERT INTO t(v) VALUES(6)"}, {true})),
            R"({"last_insert_id":2,"rows_affected":1},{"error":"no such column: nosuch"})");
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(7)", "INSERT OR ROLLBACK INTO t(v) VALUES(1)", "SELECT 1"}, {true})),
            R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.v"})");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n");
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(7)", "VACUUM"}, {true})),
            R"({"last_insert_id":2,"rows_affected":1},{"error":"cannot VACUUM from within a transaction"})");
  EXPECT_EQ(run(execute({""}, {true})), "");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n");
}

TEST_F(ExecutorTest, TransactionControlWorksWithinARequest) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v)"}));
  EXPECT_EQ(run(execute({"BEGIN", "INSERT INTO t(v) VALUES(3)", "COMMIT"})),
            R"({},{"last_insert_id":1,"rows_affected":1},{"last_insert_id":1,"rows_affected":1})");
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO t(v) VALUES(4); COMMIT"})), R"({"last_insert_id":2,"rows_affected":1})");
  run(execute({"SAVEPOINT a", "INSERT INTO t(v) VALUES(5)", "ROLLBACK TO A", "RELEASE a"}));
  run(execute({"BEGIN IMMEDIATE", "INSERT INTO t(v) VALUES('kept')", "INSERT INTO nope VALUES(1)", "COMMIT"}));
  EXPECT_EQ(rows("SELECT v FROM t"), "3\n4\nkept\n");
  EXPECT_EQ(
      run(execute({"RELEASE nosuch", "ROLLBACK TO nosuch", "END", "ROLLBACK"})),
      R"({"error":"no such savepoint: nosuch"},{"error":"no such savepoint: nosuch"},)"
      R"({"error":"cannot commit - no transaction is active"},{"error":"cannot rollback - no transaction is active"})");
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(7)", "BEGIN", "INSERT INTO t(v) VALUES(8)"}, {true})),
            R"({"last_insert_id":4,"rows_affected":1},{"error":"cannot start a transaction within a transaction"})");
  run(execute({"SAVEPOINT s", "INSERT INTO t(v) VALUES(9)", "ROLLBACK TO s", "INSERT INTO t(v) VALUES(10)"}, {true}));
  EXPECT_EQ(rows("SELECT v FROM t"), "3\n4\nkept\n10\n");
  EXPECT_EQ(run(mixed({"BEGIN", "INSERT INTO t(v) VALUES(11)", "COMMIT"})),
            R"({},{"last_insert_id":5,"rows_affected":1},{})");
}

TEST_F(ExecutorTest, CommitWithinATransactionRequestIsRefused) {
  run(execute({"CREATE TABLE t(v)"}));
  for (const char* control : {"COMMIT", "ROLLBACK", "END"}) {
    const std::string answer = run(execute({"INSERT INTO t VALUES(1)", control, "INSERT INTO t VALUES(2)"}, {true}));
    EXPECT_NE(answer.find("\"error\":\"cannot "), std::string::npos) << answer;
    EXPECT_EQ(rows("SELECT count(*) FROM t"), "0\n");
  }
}

TEST_F(ExecutorTest, MultiStatementStringsStopAtTheFirstError) {
  EXPECT_EQ(run(execute({"CREATE TABLE m(a); INSERT INTO m VALUES(1); INSERT INTO m VALUES(2),(3)"})),
            R"({"last_insert_id":3,"rows_affected":2})");
  EXPECT_EQ(run(execute({"INSERT INTO m VALUES(4); INSERT INTO nope VALUES(5); INSERT INTO m VALUES(6)"})),
            R"({"error":"no such table: nope"})");
  EXPECT_EQ(run(execute({"INSERT INTO m VALUES(7); -- tail", " ", ";", "/* c */", ""})),
            R"({"last_insert_id":5,"rows_affected":1},{},{},{})");
  EXPECT_EQ(run(mixed({"SELECT 1; INSERT INTO m VALUES(8)", "SELECT a FROM m WHERE a>6; -- x", "SELECT 1; SELECT 2"})),
            R"({"last_insert_id":6,"rows_affected":1},{"columns":["a"],"types":["integer"],"values":[[7],[8]]},)"
            R"({"columns":["2"],"types":["integer"],"values":[[2]]})");
}

TEST_F(ExecutorTest, ReturningGivesRowsOnEveryEndpoint) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v)"}));
  EXPECT_EQ(run(execute({"INSERT INTO t(v) VALUES(1),(2) RETURNING\nid"})),
            R"({"columns":["id"],"types":["integer"],"values":[[1],[2]]})");
  EXPECT_EQ(run(mixed({"DELETE FROM t WHERE id=1 RETURNING*"})),
            R"({"columns":["id","v"],"types":["integer","integer"],"values":[[1,1]]})");
  EXPECT_EQ(run(query({"INSERT INTO t(v) VALUES(1) RETURNING id"})),
            R"({"error":"attempt to change database via query operation"})");
  EXPECT_EQ(rows("SELECT id FROM t"), "2\n");
}

TEST_F(ExecutorTest, ReturningRunsToItsEndWhereNobodyListens) {
  apply({execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v)"})}, false);
  apply({execute({"INSERT INTO t(v) VALUES(1),(2) RETURNING id",
                  "UPDATE t SET v=5 RETURNING v; INSERT INTO t(v) VALUES(3)"})},
        false);
  EXPECT_EQ(rows("SELECT v FROM t"), "5\n5\n3\n");
}

TEST_F(ExecutorTest, AnswerThatCantBeWrittenChangesNothingOfTheEffect) {
  run(execute({"CREATE TABLE t(d date)"}));
  const std::string answer = run(
      execute({"INSERT INTO t VALUES('2020-01-01T00:00:00+24:00') RETURNING d", "INSERT INTO t VALUES(1)"}, {true}));
  EXPECT_NE(answer.find("Time.MarshalText"), std::string::npos) << answer;
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "2\n");
}

TEST_F(ExecutorTest, ExplainRunsNothing) {
  run(execute({"CREATE TABLE t(v)"}));
  EXPECT_EQ(run(execute({"EXPLAIN INSERT INTO t VALUES(1)", "EXPLAIN QUERY PLAN DELETE FROM t"})), "{},{}");
  EXPECT_EQ(run(execute({"EXPLAIN BEGIN", "EXPLAIN PRAGMA foreign_keys=1", "PRAGMA foreign_keys"})), "{},{},{}");
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "0\n");
}

TEST_F(ExecutorTest, StateOfOneConnectionIsRefused) {
  run(execute({"CREATE TABLE u(v)"}));
  EXPECT_EQ(run(execute({"ATTACH ':memory:' AS m", "DETACH m"})),
            R"({"error":"not authorized"},{"error":"not authorized"})");
  EXPECT_EQ(run(execute({"VACUUM INTO '/data/copy'", "SELECT load_extension('x')"})),
            R"({"error":"not authorized"},{"error":"not authorized"})");
  EXPECT_EQ(run(execute({"VACUUM INTO '/data/copy'"})), R"({"error":"not authorized"})");
  EXPECT_NE(run(execute({"UPDATE sqlite_dbpage SET data=zeroblob(4096)"})).find("error"), std::string::npos);
  EXPECT_NE(run(execute({"SELECT data FROM sqlite_dbpage"})).find("error"), std::string::npos);
}

TEST_F(ExecutorTest, VacuumAloneRunsOutsideOfATransaction) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(zeroblob(100000))", "DELETE FROM t"}));
  const std::string pages = rows("PRAGMA page_count");
  EXPECT_EQ(run(execute({"VACUUM"})), R"({"last_insert_id":1,"rows_affected":1})");
  EXPECT_NE(rows("PRAGMA page_count"), pages);
  EXPECT_EQ(run(mixed({"vacuum;"})), R"({"last_insert_id":1,"rows_affected":1})");
  const Index before = executor().applied_index();
  reopen();
  EXPECT_EQ(executor().applied_index(), before);
}

TEST_F(ExecutorTest, SettingsAreReplicatedState) {
  run(execute({"CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(pid REFERENCES p(id))"}));
  for (const char* setting : {"PRAGMA foreign_keys=ON", "PRAGMA recursive_triggers=1", "PRAGMA secure_delete=FAST",
                              "PRAGMA analysis_limit=77", "PRAGMA max_page_count=5000", "PRAGMA automatic_index=off",
                              "PRAGMA case_sensitive_like=1"})
    EXPECT_EQ(run(execute({setting})), "{}") << setting;
  EXPECT_EQ(run(execute({"INSERT INTO c VALUES(7)"})), R"({"error":"FOREIGN KEY constraint failed"})");
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(run(query({"SELECT foreign_keys FROM pragma_foreign_keys", "PRAGMA recursive_triggers",
                         "PRAGMA secure_delete", "PRAGMA analysis_limit", "PRAGMA max_page_count",
                         "PRAGMA automatic_index", "SELECT 'a' LIKE 'A' AS x"})),
              R"({"columns":["foreign_keys"],"types":["integer"],"values":[[1]]},)"
              R"({"columns":["recursive_triggers"],"types":["integer"],"values":[[1]]},)"
              R"({"columns":["secure_delete"],"types":["integer"],"values":[[2]]},)"
              R"({"columns":["analysis_limit"],"types":["integer"],"values":[[77]]},)"
              R"({"columns":["max_page_count"],"types":["integer"],"values":[[5000]]},)"
              R"({"columns":["automatic_index"],"types":["integer"],"values":[[0]]},)"
              R"({"columns":["x"],"types":["integer"],"values":[[0]]})");
    reopen();
  }
  EXPECT_EQ(run(execute({"BEGIN; PRAGMA foreign_keys=OFF; COMMIT", "INSERT INTO c VALUES(7)"})),
            R"({},{"error":"FOREIGN KEY constraint failed"})");
}

TEST_F(ExecutorTest, PragmasOfOneNodeAreRefusedOrNotStored) {
  EXPECT_EQ(run(execute({"PRAGMA query_only(1)", "PRAGMA wal_checkpoint", "PRAGMA temp_store_directory='/'",
                         "PRAGMA writable_schema=1", "SELECT 1; PRAGMA query_only=1"})),
            R"({"error":"not authorized: PRAGMA query_only can't be set, /db/query serves what must not write"},)"
            R"({"error":"not authorized: PRAGMA wal_checkpoint is not needed, each node does it by itself"},)"
            R"({"error":"not authorized: the folder of temporary files belongs to the node,)"
            R"( not to PRAGMA temp_store_directory"},)"
            R"j({"error":"not authorized: PRAGMA writable_schema=ON works only in a dump that is loaded (/db/load)"},)j"
            R"({"error":"not authorized: PRAGMA query_only can't be set, /db/query serves what must not write"})");
  EXPECT_EQ(run(execute({"PRAGMA journal_mode", "PRAGMA synchronous", "PRAGMA database_list", "PRAGMA nosuchpragma"})),
            "{},{},{},{}");
  run(execute({"CREATE TABLE t(v)"}));
  EXPECT_NE(run(execute({"INSERT INTO t SELECT file FROM pragma_database_list"})).find("error"), std::string::npos);
  EXPECT_NE(run(execute({"INSERT INTO t SELECT cache_size FROM pragma_cache_size"})).find("error"), std::string::npos);
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "0\n");
  run(execute({"PRAGMA user_version=7", "PRAGMA application_id=42"}));
  EXPECT_EQ(rows("PRAGMA user_version") + rows("PRAGMA application_id"), "7\n42\n");
  run(execute({"PRAGMA foreign_keys=1"}));
  run(execute({"PRAGMA user_version=8", "CREATE TABLE u(v)", "PRAGMA user_version=8"}));
  EXPECT_EQ(run(execute({"PRAGMA user_version=8"})), "{}");
}

TEST_F(ExecutorTest, DeferredForeignKeysAreDuePerUnit) {
  run(execute({"CREATE TABLE p(id INTEGER PRIMARY KEY)",
               "CREATE TABLE c(pid REFERENCES p(id) DEFERRABLE INITIALLY DEFERRED)"}));
  run(execute({"PRAGMA foreign_keys=1"}));
  const auto outcomes = apply(
      {execute({"INSERT INTO c VALUES(1)", "INSERT INTO p VALUES(5)"}),
       execute({"INSERT INTO c VALUES(6)", "INSERT INTO p VALUES(6)"}, {true}),
       execute({"INSERT INTO c VALUES(7)"}, {true}), execute({"INSERT INTO c VALUES(8) RETURNING pid"}),
       execute({"BEGIN", "INSERT INTO c VALUES(9)", "COMMIT", "INSERT INTO p VALUES(9)", "COMMIT"})});
  EXPECT_EQ(outcomes[0].results, R"({"error":"FOREIGN KEY constraint failed"},{"last_insert_id":5,"rows_affected":1})");
  EXPECT_EQ(outcomes[1].results, R"({"last_insert_id":1,"rows_affected":1},{"last_insert_id":6,"rows_affected":1})");
  EXPECT_EQ(outcomes[2].error, "FOREIGN KEY constraint failed");
  EXPECT_EQ(outcomes[2].results, "");
  EXPECT_EQ(outcomes[3].results, R"({"error":"FOREIGN KEY constraint failed"})");
  EXPECT_NE(outcomes[4].results.find(R"({"error":"FOREIGN KEY constraint failed"})"), std::string::npos);
  EXPECT_EQ(rows("SELECT pid FROM c"), "6\n9\n");
}

TEST_F(ExecutorTest, DeferForeignKeysEndsWithItsTransaction) {
  run(execute({"CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(pid REFERENCES p(id))"}));
  run(execute({"PRAGMA foreign_keys=1"}));
  run(execute({"PRAGMA defer_foreign_keys=1", "INSERT INTO c VALUES(1)", "INSERT INTO p VALUES(1)"}, {true}));
  EXPECT_EQ(rows("SELECT pid FROM c"), "1\n");
  EXPECT_EQ(run(execute({"BEGIN", "INSERT INTO c VALUES(2)", "INSERT INTO p VALUES(2)", "ROLLBACK"})),
            R"({"last_insert_id":1,"rows_affected":1},{"error":"FOREIGN KEY constraint failed"},)"
            R"({"last_insert_id":2,"rows_affected":1},{"last_insert_id":2,"rows_affected":1})");
}

TEST_F(ExecutorTest, RolledBackTransactionOfOneUnitLeavesTheOthers) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE ON CONFLICT ROLLBACK)", "CREATE TABLE log(x)",
               "CREATE TRIGGER g BEFORE INSERT ON log WHEN new.x<0 BEGIN SELECT RAISE(ROLLBACK,'negative'); END"}));
  const auto outcomes = apply(
      {execute({"INSERT INTO t(v) VALUES(1)", "INSERT INTO log VALUES(1)"}),
       execute({"INSERT INTO log VALUES(2)", "INSERT INTO t(v) VALUES(1)", "INSERT INTO log VALUES(3)"}),
       execute(
           {"BEGIN", "INSERT INTO log VALUES(4)", "INSERT INTO log VALUES(-1)", "INSERT INTO log VALUES(5)", "COMMIT"}),
       execute({"INSERT INTO log VALUES(6)", "INSERT INTO log VALUES(-1)"}, {true}),
       execute({"INSERT INTO log VALUES(7); INSERT INTO log VALUES(-1); INSERT INTO log VALUES(8)"})});
  EXPECT_EQ(outcomes[1].results, R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.v"},)"
                                 R"({"last_insert_id":3,"rows_affected":1})");
  EXPECT_EQ(outcomes[2].results,
            R"({"last_insert_id":3,"rows_affected":1},{"last_insert_id":4,"rows_affected":1},{"error":"negative"},)"
            R"({"last_insert_id":4,"rows_affected":1},{"error":"cannot commit - no transaction is active"})");
  EXPECT_EQ(outcomes[3].results, R"({"last_insert_id":5,"rows_affected":1},{"error":"negative"})");
  EXPECT_EQ(outcomes[4].results, R"({"error":"negative"})");
  EXPECT_EQ(rows("SELECT x FROM log"), "1\n2\n3\n5\n7\n");
}

TEST_F(ExecutorTest, TransactionThatWasCommittedBeforeTheLossStays) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)"}));
  EXPECT_EQ(run(execute({"BEGIN", "INSERT INTO t(v) VALUES(1)", "COMMIT", "SAVEPOINT a", "INSERT INTO t(v) VALUES(2)",
                         "INSERT OR ROLLBACK INTO t(v) VALUES(1)", "RELEASE a", "INSERT INTO t(v) VALUES(3)"})),
            R"({},{"last_insert_id":1,"rows_affected":1},{"last_insert_id":1,"rows_affected":1},)"
            R"({"last_insert_id":1,"rows_affected":1},)"
            R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.v"},)"
            R"({"error":"no such savepoint: a"},)"
            R"({"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n3\n");
}

TEST_F(ExecutorTest, FailedEntryLeavesNoTraceInTheRegisters) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1)"}));
  const auto entry = test::entry_of(next(), {execute({"PRAGMA foreign_keys=1", "INSERT INTO t VALUES(2),(3)"})});
  const auto state = executor().snapshot()->data;
  disk().fail_call(2, Errc::Io);
  ASSERT_FALSE(apply_entry(entry));
  EXPECT_EQ(executor().snapshot()->data, state);
  EXPECT_EQ(
      run(query(
          {"SELECT last_insert_rowid() a, changes() b, total_changes() c, foreign_keys d FROM pragma_foreign_keys"})),
      R"({"columns":["a","b","c","d"],"types":["integer","integer","integer","integer"],"values":[[1,1,1,0]]})");
}

TEST_F(ExecutorTest, TimedOutUnitsAnswerSoAndHaveNoEffect) {
  run(execute({"CREATE TABLE t(v)"}));
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(2)", "SELECT 1"}, {false, 0, 2})),
            R"({"last_insert_id":1,"rows_affected":1},{"error":"execute timeout"},{"error":"execute timeout"})");
  EXPECT_EQ(run(mixed({"INSERT INTO t VALUES(3)", "SELECT 1", "INSERT INTO t VALUES(4)"}, {false, 0, 2})),
            R"({"last_insert_id":2,"rows_affected":1},{"error":"query timeout"},{"error":"execute timeout"})");
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(5)", "INSERT INTO t VALUES(6)"}, {true, 0, 2})),
            R"({"last_insert_id":3,"rows_affected":1},{"error":"execute timeout"})");
  EXPECT_EQ(run(mixed({"INSERT INTO t VALUES(7)"}, {false, command::kAssociative, 1})),
            R"({"error":"execute timeout"})");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n3\n");
}

class EndlessClock final : public Clock {  // moves at each look
 public:
  SteadyTime now() const override { return SteadyTime(std::chrono::milliseconds(++looks_)); }
  WallTime wall() const override { return {}; }

 private:
  mutable std::int64_t looks_ = 0;
};
constexpr const char* kEndless =
    "INSERT INTO t WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM c) SELECT i FROM c";

TEST_F(ExecutorTest, DryRunFindsTheStatementThatTakesTooLong) {
  close();
  const EndlessClock endless;
  options().clock = &endless;
  open();
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(0)"}));
  const auto dump_before = dump();
  EXPECT_EQ(*executor().dry_run(execute({"INSERT INTO t VALUES(1)", kEndless, "INSERT INTO t VALUES(2)"}),
                                endless.now() + std::chrono::seconds(2)),
            2u);
  EXPECT_EQ(*executor().dry_run(mixed({"SELECT 1", kEndless + 14}, {true}), endless.now() + std::chrono::seconds(2)),
            2u);
  EXPECT_EQ(*executor().dry_run(execute({"INSERT INTO t VALUES(1)", "BEGIN", "PRAGMA foreign_keys=1", "ANALYZE"}),
                                endless.now() + std::chrono::seconds(2)),
            0u);
  EXPECT_EQ(executor().dry_run(execute({"SELECT 1"}), endless.now()).error().code, Errc::DeadlineExceeded);
  EXPECT_EQ(dump(), dump_before);
  EXPECT_EQ(run(execute({"CREATE TABLE u(v)", "INSERT INTO t VALUES(3)"})),
            R"({"last_insert_id":1,"rows_affected":1},{"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(run(query({"PRAGMA foreign_keys"})), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[0]]})");
}

TEST_F(ExecutorTest, StatementsHaveACeilingOfSteps) {
  close();
  options().steps_max = 100000;
  open();
  run(execute({"CREATE TABLE t(v)"}));
  const auto outcomes = apply(
      {execute({"INSERT INTO t VALUES(1)"}), execute({kEndless}), execute({"INSERT INTO t VALUES(2)"})});
  EXPECT_EQ(outcomes[1].results, R"({"error":"statement stopped after 100000 steps"})");
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n2\n");
}

TEST_F(ExecutorTest, InterruptedEntryIsGivenUpWhole) {
  run(execute({"CREATE TABLE t(v)"}));
  executor().interrupt();
  auto applied = apply_entry(test::entry_of(next(), {execute({kEndless})}));
  ASSERT_FALSE(applied);
  EXPECT_EQ(applied.error().code, Errc::Canceled);
  reopen();
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "0\n");
  EXPECT_EQ(executor().applied_index(), Index{2});
}

TEST_F(ExecutorTest, RowidsAreDrawnFromTheSeedWhenTheLargestIsTaken) {
  run(execute({"CREATE TABLE b(id INTEGER PRIMARY KEY, v)", "INSERT INTO b VALUES(9223372036854775807,'max')"}));
  run(execute({"INSERT INTO b(v) VALUES('next'),('and next')"}));
  const std::string mine = rows("SELECT id FROM b ORDER BY id");
  Rig other;
  other.open();
  other.run(execute({"CREATE TABLE b(id INTEGER PRIMARY KEY, v)", "INSERT INTO b VALUES(9223372036854775807,'max')"}));
  other.run(execute({"INSERT INTO b(v) VALUES('next'),('and next')"}));
  EXPECT_EQ(other.rows("SELECT id FROM b ORDER BY id"), mine);
  EXPECT_EQ(std::count(mine.begin(), mine.end(), '\n'), 3);
}

TEST_F(ExecutorTest, RandomNumbersComeFromTheSealedSeed) {
  auto entry = test::entry_of(next(),
                              {execute({"CREATE TABLE t(a DEFAULT (random()), b DEFAULT (hex(randomblob(5))), c)",
                                        "INSERT INTO t(c) VALUES(1),(2)", "INSERT INTO t(c) SELECT random()"})});
  ASSERT_TRUE(apply_entry(entry));
  const std::string mine = rows("SELECT * FROM t");
  Rig same;
  same.open();
  ASSERT_TRUE(same.apply_entry(entry, false));
  EXPECT_EQ(same.rows("SELECT * FROM t"), mine);
  Rig other;
  other.open();
  entry.seed[3] = 'x';
  ASSERT_TRUE(other.apply_entry(entry));
  EXPECT_NE(other.rows("SELECT * FROM t"), mine);
  EXPECT_EQ(rows("SELECT count(DISTINCT a) FROM t"), "3\n");
}

TEST_F(ExecutorTest, TimeIsTheSealedTimeInUtc) {
  setenv("TZ", "America/New_York", 1);
  tzset();
  auto entry = test::entry_of(
      next(),
      {execute({"CREATE TABLE t(a,b)", "INSERT INTO t VALUES(CURRENT_TIMESTAMP, datetime('now','localtime'))"})});
  entry.wall_ms = 1600000000123;
  ASSERT_TRUE(apply_entry(entry));
  EXPECT_EQ(rows("SELECT * FROM t"), "2020-09-13 12:26:40,2020-09-13 12:26:40\n");
  unsetenv("TZ");
  tzset();
}

TEST_F(ExecutorTest, StrongReadsTakeTheirPlaceAndRunNowhere) {
  struct Reading final : Listener {
    void strong_reads(Index index, std::span<StrongRead> reads) override {
      calls.push_back({index, reads.size()});
      EXPECT_EQ(reads[0].request->statements(0).sql(), "SELECT 1");
      for (auto& read : reads) read.waiter->applied({});
    }
    std::vector<std::pair<Index, std::size_t>> calls;
  } reading;
  const auto& calls = reading.calls;
  close();
  options().listener = &reading;
  open();
  const auto read = query({"SELECT 1"}, {false, 0, 0, true});
  apply({read, execute({"CREATE TABLE t(v)"}), read});
  apply({read});
  apply({read}, false);
  ASSERT_EQ(calls.size(), 2u);
  EXPECT_EQ(calls[0], (std::pair<Index, std::size_t>{Index{2}, 2}));
  EXPECT_EQ(calls[1], (std::pair<Index, std::size_t>{Index{3}, 1}));
}

TEST_F(ExecutorTest, FullDeviceStopsApplyAndFullDatabaseDoesNot) {
  run(execute({"CREATE TABLE t(v)"}));
  run(execute({"PRAGMA max_page_count=20"}));
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(zeroblob(200000))", "INSERT INTO t VALUES(1)"})),
            R"({"error":"database or disk is full"},{"last_insert_id":1,"rows_affected":1})");
  run(execute({"PRAGMA max_page_count=4294967294"}));
  const auto entry = test::entry_of(next(),
                                    {execute({"INSERT INTO t VALUES(2)", "INSERT INTO t VALUES(zeroblob(300000))"})});
  disk().set_capacity(100000);
  for (int i = 0; i < 3; ++i) {
    auto applied = apply_entry(entry);
    ASSERT_FALSE(applied);
    EXPECT_EQ(applied.error().code, Errc::NoSpace);
    EXPECT_EQ(rows("SELECT count(*) FROM t"), "1\n");
  }
  disk().set_capacity(UINT64_MAX);
  ASSERT_TRUE(apply_entry(entry));
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "3\n");
}

TEST_F(ExecutorTest, EntryThatKilledEachStartIsNotBegunAgain) {
  run(execute({"CREATE TABLE t(v)"}));
  const auto poison = test::entry_of(next(), {execute({"INSERT INTO t VALUES(1)"})});
  for (std::uint32_t start = 0; start <= kAttemptsMax; ++start) {
    EXPECT_EQ(executor().poisoned().has_value(), start == kAttemptsMax);
    disk().fail_call(2, Errc::Io, true);  // the note is written, nothing after it, not even its withdrawal
    EXPECT_FALSE(apply_entry(poison));
    disk().heal();
    reopen();
  }
  EXPECT_EQ(executor().poisoned()->index, poison.index);
  auto refused = apply_entry(poison);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, Errc::Unsupported);
  executor().allow_skip(poison.index);
  ASSERT_TRUE(apply_entry(poison));
  EXPECT_FALSE(executor().poisoned());
  run(execute({"INSERT INTO t VALUES(2)"}));
  EXPECT_EQ(rows("SELECT v FROM t"), "2\n");
}

TEST_F(ExecutorTest, BootstrapSnapshotCarriesTheSettings) {
  Rig leader;
  leader.options().foreign_keys = true;
  leader.open();
  const auto snapshot = leader.executor().snapshot();
  ASSERT_TRUE(snapshot);
  EXPECT_EQ(snapshot->index, Index{1});
  run(execute({"CREATE TABLE t(v)"}));
  const auto restored = executor().restore(*snapshot, {});
  ASSERT_TRUE(restored) << restored.error().text();
  EXPECT_EQ(executor().applied_index(), Index{1});
  EXPECT_EQ(rows("SELECT count(*) FROM sqlite_schema"), "0\n");
  EXPECT_EQ(run(query({"PRAGMA foreign_keys"})), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[1]]})");
  auto later = *leader.executor().snapshot();
  later.index = Index{9};
  EXPECT_EQ(executor().restore(later, {}).error().code, Errc::Corrupt);
}

TEST_F(ExecutorTest, LoadedDumpMayWriteTheSchemaAndItsSettingsEndWithIt) {
  options().foreign_keys = true;
  reopen();
  run(execute({"PRAGMA foreign_keys=1"}));
  const std::string dump =
      "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; PRAGMA writable_schema=ON;"
      "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES('table','ft','ft',0,'CREATE VIRTUAL TABLE ft "
      "USING fts5(a)');"
      "CREATE TABLE IF NOT EXISTS 'ft_data'(id INTEGER PRIMARY KEY, block BLOB);"
      "CREATE TABLE t(id INTEGER PRIMARY KEY, p REFERENCES q(id)); INSERT INTO t VALUES(1, 7);"
      "PRAGMA writable_schema=OFF; COMMIT;";
  auto load = execute({dump});
  load.set_load(true);
  for (int i = 0; i < 2; ++i) {
    const std::string result = run(load);
    EXPECT_EQ(result.find("error") == std::string::npos, i == 0) << result;
    EXPECT_EQ(rows("SELECT count(*) FROM t"), "1\n");
    EXPECT_EQ(rows("SELECT count(*) FROM sqlite_schema WHERE name='ft'"), "1\n");
    EXPECT_EQ(run(query({"PRAGMA foreign_keys"})),
              R"({"columns":["foreign_keys"],"types":["integer"],"values":[[1]]})");
    EXPECT_NE(run(execute({"DELETE FROM sqlite_schema"})).find("error"), std::string::npos);
  }
  EXPECT_NE(run(execute({"PRAGMA writable_schema=ON"})).find("not authorized"), std::string::npos);
}

TEST_F(ExecutorTest, LoadReplacesTheDatabaseByAStagedImage) {
  Rig source;
  source.open();
  source.run(execute({"CREATE TABLE loaded(v)", "INSERT INTO loaded VALUES(1),(2)"}));
  const std::string bytes = source.image();
  run(execute({"CREATE TABLE old(v)"}));
  (void)disk().make_dirs("/data/staging");
  pb::Proposal proposal;
  proposal.mutable_load_image()->set_name("load-1");
  proposal.mutable_load_image()->set_size(bytes.size());
  proposal.mutable_load_image()->set_digest(Digest::of(bytes));
  test::Entry entry = test::entry_of(next(), {});
  entry.proposals.push_back(proposal.SerializeAsString());
  EXPECT_EQ(apply_entry(entry).error().code, Errc::NotFound);
  EXPECT_EQ(rows("SELECT name FROM sqlite_schema"), "old\n");
  {
    const auto file = *disk().open("/data/staging/load-1", io::OpenMode::CreateNew);
    ASSERT_TRUE(file->write_at(0, bytes.substr(0, bytes.size() - 1)));
    EXPECT_EQ(apply_entry(entry).error().code, Errc::NotFound);
    ASSERT_TRUE(file->write_at(bytes.size() - 1, bytes.substr(bytes.size() - 1)));
    ASSERT_TRUE(file->sync());
  }
  const auto outcomes = apply_entry(entry);
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  EXPECT_EQ((*outcomes)[0].results, "");
  EXPECT_EQ(rows("SELECT sum(v) FROM loaded"), "3\n");
  EXPECT_EQ(rows("SELECT name FROM sqlite_schema"), "loaded\n");
  run(execute({"INSERT INTO loaded VALUES(4)"}));
  reopen();
  EXPECT_EQ(executor().applied_index(), entry.index.next());
  EXPECT_EQ(rows("SELECT sum(v) FROM loaded"), "7\n");
}

// SQLite walks tables in the order of a hash table that remembers what was created and dropped. A node that has started
// since, or began with an image, remembers less.
TEST_F(ExecutorTest, WhatDependsOnTheOrderOfTablesIsTheSameWhateverTheConnectionHasSeen) {
  Rig restarted;
  restarted.open();
  const auto both = [&](const std::string& sql) {
    const auto entry = test::entry_of(next(), {execute({sql})});
    ASSERT_TRUE(apply_entry(entry));
    ASSERT_TRUE(restarted.apply_entry(entry));
  };
  for (const char* name : {"a", "b", "c", "d", "e", "f", "g", "h"})
    both("CREATE TABLE " + std::string(name) + "(v); INSERT INTO " + name + " VALUES(1),(2); CREATE INDEX i_" + name +
         " ON " + name + "(v)");
  both("CREATE TABLE seen(name)");
  both("DROP TABLE a");
  both("CREATE TABLE auto(id INTEGER PRIMARY KEY AUTOINCREMENT)");
  restarted.reopen();
  both("ANALYZE");
  both("PRAGMA optimize");
  both("INSERT INTO seen SELECT name FROM pragma_table_list");
  EXPECT_EQ(rows("SELECT tbl FROM sqlite_stat1"), restarted.rows("SELECT tbl FROM sqlite_stat1"));
  EXPECT_EQ(rows("SELECT name FROM seen"), restarted.rows("SELECT name FROM seen"));
  EXPECT_EQ(executor().status().chain, restarted.executor().status().chain);
}

// What a connection remembers of full-text tables, and how it compiled statements earlier, must not reach the pages.
TEST_F(ExecutorTest, WhatAConnectionRemembersDoesNotReachThePages) {
  Rig restarted;
  restarted.open();
  const auto both = [&](const std::vector<pb::Request>& requests) {
    const auto entry = test::entry_of(next(), requests);
    const auto here = apply_entry(entry), there = restarted.apply_entry(entry);
    ASSERT_TRUE(here);
    ASSERT_TRUE(there);
    for (std::size_t i = 0; i < here->size(); ++i)
      EXPECT_EQ(here->at(i).results + here->at(i).error, there->at(i).results + there->at(i).error);
    ASSERT_EQ(executor().status().chain, restarted.executor().status().chain) << requests[0].statements(0).sql();
  };
  both({execute({"PRAGMA foreign_keys=1"})});
  both({execute({"CREATE VIRTUAL TABLE f USING fts5(x)", "CREATE VIRTUAL TABLE g USING fts4(x)",
                 "CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p(id))"})});
  both({execute({"INSERT INTO f(f, rank) VALUES('rank', 'bm25(2.0)')", "INSERT INTO f VALUES('one two'),('three')"})});
  restarted.reopen();
  both({execute({"INSERT INTO f(f) VALUES('rebuild')"})});
  both({execute({"BEGIN", "INSERT INTO f(f, rank) VALUES('secure-delete', 1)", "INSERT INTO g(g) VALUES('automerge=4')",
                 "ROLLBACK"})});
  restarted.reopen();
  both({execute({"DELETE FROM f WHERE rowid=1", "INSERT INTO g VALUES('one')"})});
  for (int i = 0; i < 40; ++i)
    both(
        {execute({"INSERT INTO g WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<200) SELECT 'w' "
                  "|| (i * 7919) || ' x' || i FROM n"})});
  // A statement that was compiled before keys were deferred.
  both({execute({"INSERT INTO p VALUES(20)", "INSERT INTO c VALUES(20)", "DELETE FROM c", "DELETE FROM p"})});
  restarted.reopen();
  both({execute({"PRAGMA defer_foreign_keys=1", "INSERT INTO c VALUES(20)", "INSERT INTO p VALUES(20)"},
                {.transaction = true})});
  both({execute({"INSERT INTO c VALUES(20)"}), execute({"INSERT INTO c VALUES(30)"})});
  EXPECT_EQ(rows("SELECT group_concat(p) FROM c"), "20,20\n");
}

TEST_F(ExecutorTest, NobodyGetsAtAddressesOfTheProcess) {
  pb::Request request = execute({"CREATE TABLE t AS SELECT fts3_tokenizer(?)"});
  request.mutable_statements(0)->add_parameters()->mutable_value()->set_text("simple");
  EXPECT_NE(run(request).find("not authorized"), std::string::npos);
}

// A full-text index writes what it has gathered when a savepoint is opened. That may fail by its own fault: never for
// ever.
TEST_F(ExecutorTest, AFullTextIndexThatCannotWriteDoesNotStopTheLog) {
  run(execute({"CREATE VIRTUAL TABLE ft USING fts5(x)", "CREATE TABLE t(v)", "INSERT INTO ft VALUES('one')"}));
  run(execute({"DELETE FROM ft_data WHERE id=10"}));
  const auto outcomes = apply_entry(test::entry_of(
      next(),
      {execute({"INSERT INTO ft VALUES('two')"}), execute({"INSERT INTO t VALUES(1)"}, {.transaction = true})}));
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  EXPECT_FALSE(outcomes->at(0).error.empty() && outcomes->at(0).results.find("error") == std::string::npos);
  run(execute({"DROP TABLE ft", "INSERT INTO t VALUES(2)"}));
  EXPECT_EQ(rows("SELECT max(v) FROM t"), "2\n");
}

// With the square of its length it would be minutes here, and hours for a large dump: all members wait for it.
TEST_F(ExecutorTest, ADumpTakesTimeWithItsLength) {
  std::string dump = "CREATE TABLE t(id INTEGER PRIMARY KEY, v);\n";
  for (int i = 0; i < 60000; ++i)
    dump += "INSERT INTO t VALUES(" + std::to_string(i) + ",'" + std::string(60, 'x') + "');\n";
  pb::Request load = execute({dump});
  load.set_load(true);
  const std::clock_t begun = std::clock();  // CPU time
  run(load);
  EXPECT_LT(std::clock() - begun, 5 * CLOCKS_PER_SEC);
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "60000\n");
}

TEST_F(ExecutorTest, ALoadThatLeavesNoReadableSchemaIsUndone) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1)"}));
  pb::Request load = execute(
      {"PRAGMA writable_schema=ON; INSERT INTO sqlite_schema VALUES('table','t','t',0,'CREATE TABLE t(other)')"});
  load.set_load(true);
  const auto outcomes = apply_entry(test::entry_of(next(), {load}));
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  EXPECT_NE(outcomes->at(0).error.find("can't be read"), std::string::npos)
      << outcomes->at(0).error << outcomes->at(0).results;
  run(execute({"INSERT INTO t VALUES(2)"}));
  reopen();
  EXPECT_EQ(rows("SELECT sum(v) FROM t"), "3\n");
}

// The kernel takes what it could not write for clean: the next process reads it, and its sync succeeds without a write.
TEST_F(ExecutorTest, WhatAFailedSyncLeftInMemoryIsWrittenAgain) {
  run(execute({"CREATE TABLE t(v)"}));
  std::int64_t rows_there = 0;
  bool failed = true;
  for (std::uint64_t call = 1; failed; ++call) {
    ASSERT_LT(call, 50u);
    run(execute({"INSERT INTO t VALUES(zeroblob(9000))"}));
    disk().fail_call(call, Errc::Io);
    failed = !executor().make_durable();
    disk().heal();
    reopen();
    run(execute({"INSERT INTO t VALUES(2)"}));
    rows_there += 2;
    ASSERT_TRUE(executor().make_durable());
    rq::test::SeededRng rng(call);
    close();
    disk().lose_power(rng, rq::test::MemoryDisk::Loss::All);
    open();
    ASSERT_EQ(rows("SELECT count(*) FROM t"), std::to_string(rows_there) + "\n") << call;
  }
}

// What is read from then on may be old: nobody is to build a state of it.
TEST_F(ExecutorTest, BehindAFailedSyncNoImageIsGiven) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1)"}));
  const auto held = executor().snapshot();
  ASSERT_TRUE(held) << held.error().text();
  EXPECT_TRUE(executor().read_image(held->id, 0, 4096));
  disk().fail_call(1, Errc::Io);
  EXPECT_FALSE(executor().make_durable());
  disk().heal();
  EXPECT_EQ(executor().read_image(held->id, 0, 4096).error().code, Errc::NotFound);
  EXPECT_EQ(executor().snapshot().error().code, Errc::Io);
  reopen();
  EXPECT_TRUE(executor().snapshot());
}

// A full disk at a checkpoint is told to whoever wanted it, not to the clients of the next entry.
TEST_F(ExecutorTest, ACheckpointThatFailedIsNoMatterOfTheNextEntry) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(zeroblob(100000))"}));
  disk().leave_free(0);
  EXPECT_FALSE(executor().checkpoint());
  disk().set_capacity(UINT64_MAX);
  const auto outcomes = apply_entry(test::entry_of(next(), {execute({"INSERT INTO t VALUES(1)"})}));
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "2\n");
}

TEST_F(ExecutorTest, WalIsMovedIntoTheDatabaseAndBeginsAnew) {
  run(execute({"CREATE TABLE t(v)"}));
  for (int i = 0; i < 400; ++i, clock().advance(std::chrono::seconds(1)))
    run(execute({"INSERT INTO t VALUES(zeroblob(3000))"}));
  EXPECT_GT(executor().status().checkpoints, 2u);
  EXPECT_LT(executor().status().wal_bytes, 600u << 10);
  EXPECT_GT(executor().durable_index(), Index{200});
  reopen();
  EXPECT_EQ(executor().applied_index(), Index{402});
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "400\n");
}

// SQLite's own PRAGMA registers LIKE anew, as a function that no index may use.
TEST_F(ExecutorTest, LikeInAnIndexOutlivesCaseSensitivity) {
  run(execute({"CREATE TABLE u(name)", "CREATE INDEX i ON u(name) WHERE name LIKE 'a%'"}));
  EXPECT_NE(run(execute({"PRAGMA case_sensitive_like=1"})).find("uses LIKE"), std::string::npos);
  run(execute({"DROP INDEX i", "INSERT INTO u VALUES('Ab')"}));
  run(execute({"PRAGMA case_sensitive_like=1"}));
  EXPECT_EQ(run(mixed({"SELECT 'Ab' LIKE 'a%' a, 'ab' LIKE 'a%' ESCAPE '!' b"})),
            R"({"columns":["a","b"],"types":["integer","integer"],"values":[[0,1]]})");
  reopen();
  EXPECT_EQ(run(execute({"CREATE INDEX j ON u(name) WHERE name LIKE 'b%'", "INSERT INTO u VALUES('b')"})),
            R"({"last_insert_id":1,"rows_affected":1},{"last_insert_id":2,"rows_affected":1})");
  run(execute({"CREATE VIRTUAL TABLE r USING rtree(id,a,b)", "DROP INDEX j", "INSERT INTO r VALUES(1,1,1)"}));
  run(execute({"PRAGMA case_sensitive_like=0"}));
  EXPECT_EQ(run(execute({"CREATE INDEX k ON u(name) WHERE name LIKE 'c%'"})),
            R"({"last_insert_id":1,"rows_affected":1})");
  EXPECT_EQ(rows("SELECT count(*) FROM u WHERE name LIKE 'A%'"), "1\n");
}

TEST_F(ExecutorTest, MoreMemoryThanSqliteTakesIsTheStatementsError) {
  std::string columns = "c0";
  for (int i = 1; i < 200; ++i) columns += ",c" + std::to_string(i);
  run(execute(
      {"CREATE TABLE t(v)", "CREATE VIRTUAL TABLE f USING fts4(" + columns + ")", "INSERT INTO f(c0) VALUES('a')"}));
  const std::string answer = run(execute(
      {"INSERT INTO t SELECT length(matchinfo(f, replace(hex(zeroblob(500000)),'0','x'))) FROM f WHERE f MATCH 'a'",
       "INSERT INTO t VALUES(1)"}));
  EXPECT_NE(answer.find("out of memory"), std::string::npos) << answer;
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "1\n");
}

// Within one step nothing can interrupt SQLite: what takes hours there holds all up.
TEST_F(ExecutorTest, SearchesInLargeValuesTakeLinearTime) {
  run(execute({"CREATE TABLE t(v)"}));
  run(execute({"INSERT INTO t SELECT instr(zeroblob(40000000), CAST(zeroblob(20000000)||x'01' AS BLOB))"}));
  run(execute({"INSERT INTO t SELECT length(replace(hex(zeroblob(9000000)), hex(zeroblob(4000000))||'1', 'x'))"}));
  EXPECT_EQ(rows("SELECT v FROM t"), "0\n18000000\n");
}

// The same by both ways: SQLite's own for small values, ours when something long stands behind.
TEST_F(ExecutorTest, LargeValuesAreSearchedAsSmallOnes) {
  const std::string far = "printf('%.*c', 1100000, '~')";  // a byte that is nowhere else
  const std::string values[] = {"'abcabc'", "'äöüabc'", "'ü'",  "x'c3'", "x'bc'", "x'c3bc'",
                                "'c'",      "''",       "NULL", "12",    "'ab'"};
  sqlite3* db = reader();
  for (const std::string& in : values) {
    for (const std::string& what : values) {
      const std::string pair = in + " in which " + what;
      const std::string blob = in.starts_with("x") ? "CAST(" + in + "||" + far + " AS BLOB)"
                                                   : "(" + in + "||" + far + ")";
      EXPECT_EQ(rows(db, "SELECT instr(" + in + "," + what + ")"), rows(db, "SELECT instr(" + blob + "," + what + ")"))
          << pair;
      EXPECT_EQ(rows(db, "SELECT hex(replace(" + in + "," + what + ",'<>'))"),
                rows(db, "SELECT hex(replace(replace(" + blob + "," + what + ",'<>'), '~', ''))"))
          << pair;
    }
  }
  // SQLite keeps the arguments of one row for the next.
  EXPECT_EQ(rows(db, "WITH b(i,v,n) AS (VALUES(1,CAST(" + far +
                         "||'ab' AS BLOB),'ab'),(2,x'6162','b'),(3,x'6162','b'),(4,'hello','lo')) "
                         "SELECT instr(v,n) FROM b"),
            "1100001\n2\n2\n4\n");
  sqlite3_close(db);
}

TEST_F(ExecutorTest, LargeTextsAreMatchedAsSmallOnes) {
  sqlite3* db = reader();
  const char* patterns[] = {"%abc", "%ABC",   "%b%c", "%c%b",  "%",       "%%",  "%a%b%c%", "%abcabd", "%abcab%d",
                            "%ä%",  "%\xc3%", "%_c",  "%abx%", "%[a-b]c", "%?c", "%*c",     "%aba"};
  const char* texts[] = {"'abc'", "'aBC'", "'abcabcabd'", "'äbc'", "''", "'ababa'", "'xa_c'", "123", "'a%c'"};
  for (std::string pattern : patterns) {
    for (const char* text : texts) {
      for (const char* how : {"LIKE", "GLOB"}) {
        if (std::string(how) == "GLOB") std::ranges::replace(pattern, '%', '*');
        const std::string match = std::string(" ") + how + " '" + pattern + "'";
        EXPECT_EQ(rows(db, std::string("SELECT ") + text + match),
                  rows(db, std::string("SELECT (printf('%.*c', 1100000, '~')||") + text + ")" + match))
            << text << match;
      }
    }
  }
  const std::string large = "(printf('%.*c', 1100000, 'a')||'b')";
  EXPECT_EQ(rows(db, "SELECT " + large + " LIKE 'a%b', " + large + " LIKE 'b%', " + large + " LIKE 'ab', " + large +
                         " LIKE '%'||printf('%.*c', 40000, 'a')||'b'"),
            "1,0,0,1\n");
  sqlite3_close(db);
}

// An entry is run again for each of them.
TEST_F(ExecutorTest, StatementsThatRollBackHaveALimit) {
  run(execute({"CREATE TABLE u(x INTEGER PRIMARY KEY)", "INSERT INTO u VALUES(1)", "CREATE TABLE w(x)"}));
  std::vector<std::string> many;
  for (int i = 0; i < 1100; ++i) many.emplace_back("INSERT OR ROLLBACK INTO u VALUES(1)");
  const auto outcomes = apply(
      {execute({"INSERT INTO w VALUES(1)"}), execute(many), execute({"INSERT INTO w VALUES(2)"})});
  EXPECT_NE(outcomes[1].error.find("nothing of it was done"), std::string::npos);
  EXPECT_EQ(outcomes[2].error, "");
  EXPECT_EQ(rows("SELECT sum(x) FROM w"), "3\n");
  run(execute({"DELETE FROM w"}));
  many.resize(200);
  many.emplace_back("INSERT INTO w VALUES(7)");
  run(execute(many));
  EXPECT_EQ(rows("SELECT x FROM w"), "7\n");
}

TEST_F(ExecutorTest, ASettingOutlivesTheTransactionThatItWasMadeIn) {
  run(execute({"CREATE TABLE u(x INTEGER PRIMARY KEY)", "INSERT INTO u VALUES(1)", "CREATE TABLE ck(x CHECK(x>0))"}));
  run(execute({"BEGIN", "PRAGMA ignore_check_constraints=ON", "INSERT OR ROLLBACK INTO u VALUES(1)",
               "INSERT INTO ck VALUES(-1)"}));
  EXPECT_EQ(rows("SELECT x FROM ck"), "-1\n");
}

TEST_F(ExecutorTest, PatternsThatWouldTakeHoursAreRefused) {
  run(execute({"CREATE TABLE t(v)"}));
  for (const char* expression : {"ltrim(printf('%.*c',40000,'b'),printf('%.*c',50000,'a')||'b')",
                                 "printf('%.*c',300000,'a') LIKE '%_'||printf('%.*c',20000,'a')||'b%'",
                                 "printf('%.*c',300000,'a') GLOB '*?'||printf('%.*c',20000,'a')||'b*'"})
    EXPECT_NE(run(execute({std::string("INSERT INTO t SELECT ") + expression})).find("too "), std::string::npos)
        << expression;
  EXPECT_EQ(rows("SELECT ltrim('xxa','x'), 'abc' LIKE 'A%', 'abc' GLOB 'a*'"), "a,1,1\n");
}

// The group's transaction is not undone with it, so the statement has to be.
TEST_F(ExecutorTest, AStatementThatFailsLeavesNothing) {
  run(execute({"CREATE TABLE u(k,j)", "CREATE TABLE t(a)", "CREATE TABLE s(v INT, w ANY) STRICT",
               "INSERT INTO u VALUES(1,'[1,2]'),(2,'[bad')", "INSERT INTO s VALUES(1,5),(2,'x')"}));
  for (const char* statement : {"INSERT INTO t SELECT value FROM u, json_each(u.j)", "UPDATE s SET v=w",
                                "UPDATE u SET k=(SELECT max(value) FROM json_each(u.j))",
                                "INSERT INTO t SELECT sum(x) FROM (SELECT 1 k, 1 x UNION ALL SELECT 2, "
                                "9223372036854775807 UNION ALL SELECT 2, 1) GROUP BY k"}) {
    const std::string before = dump();
    for (const bool transaction : {false, true}) {
      EXPECT_NE(run(execute({statement}, {.transaction = transaction})).find("error"), std::string::npos) << statement;
      EXPECT_EQ(dump(), before) << statement;
    }
  }
}

TEST_F(ExecutorTest, AReadThatEndsTheTransactionIsNoticed) {
  std::string columns = "c0";
  for (int i = 1; i < 200; ++i) columns += ",c" + std::to_string(i);
  run(execute(
      {"CREATE TABLE w(v)", "CREATE VIRTUAL TABLE f USING fts4(" + columns + ")", "INSERT INTO f(c0) VALUES('a')"}));
  const std::string read =
      "SELECT length(matchinfo(f,replace(hex(zeroblob(500000)),'0','x'))) FROM f WHERE f MATCH 'a'";
  const auto outcomes = apply_entry(
      test::entry_of(next(), {mixed({"INSERT INTO w VALUES(2)", read, "INSERT INTO w VALUES(3)"}), mixed({read}),
                              execute({"INSERT INTO w VALUES(4)"})}));
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  EXPECT_EQ(rows("SELECT group_concat(v) FROM w"), "2,3,4\n");
}

// A file that was loaded, say: every member has the same.
TEST_F(ExecutorTest, AnIndexThatMissesARowStopsNobody) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY,a,b)", "CREATE INDEX j ON t(b)",
               "CREATE INDEX i ON t(a) WHERE a>5", "CREATE TABLE w(v)", "INSERT INTO t VALUES(1,2,3)"}));
  pb::Request load = execute(
      {"PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql='CREATE INDEX i ON t(a)' WHERE name='i'"});
  load.set_load(true);
  run(load);
  const std::string answer = run(execute({"DELETE FROM t WHERE id=1"}));
  EXPECT_NE(answer.find("malformed"), std::string::npos) << answer;
  EXPECT_EQ(rows("SELECT count(*) FROM t INDEXED BY j WHERE b=3"), "1\n");  // nothing of it was done
  run(execute({"INSERT INTO w VALUES(1)", "REINDEX", "DELETE FROM t"}));
  EXPECT_EQ(rows("SELECT (SELECT count(*) FROM w), (SELECT count(*) FROM t)"), "1,0\n");
}

TEST_F(ExecutorTest, AnIndexWithAnEntryTooManyStopsNobody) {
  run(execute({"CREATE TABLE t(id INTEGER PRIMARY KEY,a,b)", "CREATE INDEX i ON t(a)", "CREATE TABLE w(v)",
               "INSERT INTO t VALUES(1,2,3)"}));
  const auto define = [&](const std::string& index) {
    pb::Request load = execute(
        {"PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql='" + index + "' WHERE name='i'"});
    load.set_load(true);
    run(load);
  };
  define("CREATE INDEX i ON t(a) WHERE a>5");
  run(execute({"DELETE FROM t WHERE id=1"}));
  define("CREATE INDEX i ON t(a)");
  const std::string answer = run(execute({"INSERT INTO w SELECT b FROM t WHERE a=2", "INSERT INTO w VALUES(1)"}));
  EXPECT_NE(answer.find("malformed"), std::string::npos) << answer;
  EXPECT_EQ(rows("SELECT count(*) FROM w"), "1\n");
}

TEST_F(ExecutorTest, MaxPageCountMeansTheSameBehindARestart) {
  std::vector<std::string> fill(200, "INSERT INTO t VALUES(zeroblob(3000))");
  run(execute({"CREATE TABLE t(v)"}));
  run(execute(fill));
  run(execute({"PRAGMA max_page_count=10"}));
  run(execute({"DELETE FROM t"}));
  run(execute({"VACUUM"}));
  fill.resize(50);
  const std::string warm = run(execute(fill));
  EXPECT_NE(warm.find("full"), std::string::npos);
  run(execute({"DELETE FROM t"}));
  run(execute({"VACUUM"}));
  reopen();
  const std::string cold = run(execute(fill));
  EXPECT_EQ(std::count(cold.begin(), cold.end(), '{'), std::count(warm.begin(), warm.end(), '{'));
  EXPECT_EQ(cold.find("full") == std::string::npos, warm.find("full") == std::string::npos);
}

TEST_F(ExecutorTest, ASchemaWithFunctionsOfExtensionsCanAlwaysBeRead) {
  run(execute({"CREATE TABLE c(a CHECK(rtreedepth(a) IS NOT 5))"}));
  run(execute({"PRAGMA trusted_schema=OFF"}));
  EXPECT_EQ(run(execute({"CREATE TABLE z(x)", "INSERT INTO z VALUES(1)"})),
            R"({},{"last_insert_id":1,"rows_affected":1})");
}

TEST_F(ExecutorTest, NobodyCanSayThatTheDiskIsDamaged) {
  run(execute({"CREATE VIRTUAL TABLE g USING fts5(a)", "INSERT INTO g VALUES('abc')", "DROP TABLE g_docsize",
               "CREATE TABLE t(v)"}));
  EXPECT_NE(run(mixed({"SELECT sqlite_log(11,'database corruption at line 7')"})).find("not authorized"),
            std::string::npos);
  EXPECT_NE(run(execute({"INSERT INTO g VALUES('database corruption at line 7')"})).find("error"), std::string::npos);
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(1)"})).find("error"), std::string::npos);
}

}  // namespace
}  // namespace rq::executor
