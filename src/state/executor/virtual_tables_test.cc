// Full-text and other virtual tables: they write by themselves, at moments of their own, in a transaction that others
// share.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;

class VirtualTables : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override { open(); }
};

// Whoever takes a part of a full-text table away gets errors there; everybody else goes on.
TEST_F(VirtualTables, AFullTextTableWithoutItsPartsStopsNobodyElse) {
  run(execute({"CREATE TABLE t(v)", "CREATE VIRTUAL TABLE h USING fts5(a)", "INSERT INTO h VALUES('abc')",
               "DROP TABLE h_idx"}));
  const std::string answer = run(execute({"INSERT INTO h VALUES('abd')"}));
  EXPECT_NE(answer.find("malformed"), std::string::npos) << answer;
  run(execute({"INSERT INTO t VALUES(2)"}));
  run(execute({"DROP TABLE h", "INSERT INTO t VALUES(3)"}));
  EXPECT_EQ(rows("SELECT sum(v) FROM t"), "5\n");
}

// Full-text tables merge what they have gathered while a statement goes on: with statements of their own.
TEST_F(VirtualTables, AFullTextIndexOutlivesAStatementThatFails) {
  run(execute({"CREATE TABLE t(v UNIQUE)", "CREATE VIRTUAL TABLE fts USING fts5(body)",
               "CREATE TRIGGER ft AFTER INSERT ON t BEGIN INSERT INTO fts VALUES('of t '||new.v); END",
               "INSERT INTO t VALUES(1)"}));
  for (int i = 0; i < 20; ++i) {
    run(execute({"INSERT INTO fts VALUES('word" + std::to_string(i) + " and more')"}));
    run(execute({"INSERT INTO t VALUES(" + std::to_string(10 + i) + ")",
                 "INSERT INTO t SELECT v+100 FROM t UNION ALL SELECT 1"}));
    ASSERT_EQ(rows("PRAGMA integrity_check"), "ok\n") << i;
  }
}

// A virtual table writes several rows for one: SQLite alone would roll its transaction back.
TEST_F(VirtualTables, AFailedStatementOnAVirtualTableLeavesNothingBehind) {
  run(execute({"CREATE TABLE docs(id INTEGER PRIMARY KEY, body)", "CREATE TABLE t(v)",
               "CREATE VIRTUAL TABLE f USING fts5(body, content='docs', content_rowid='id')",
               "INSERT INTO docs VALUES(1,'hello')", "INSERT INTO f(rowid,body) VALUES(1,'hello')",
               "ALTER TABLE docs RENAME COLUMN body TO txt"}));
  for (const char* keys : {"PRAGMA foreign_keys=0", "PRAGMA foreign_keys=1"}) {
    run(execute({keys}));
    const std::string answer = run(
        execute({"INSERT INTO t VALUES(1)", "INSERT INTO f(f) VALUES('rebuild')", "INSERT INTO t VALUES(2)"}));
    EXPECT_NE(answer.find("error"), std::string::npos) << answer;
  }
  run(execute({"ALTER TABLE docs RENAME COLUMN txt TO body"}));
  EXPECT_EQ(rows("SELECT rowid FROM f WHERE f MATCH 'hello'"), "1\n");
  EXPECT_EQ(rows("SELECT sum(v) FROM t"), "6\n");
  run(execute({"CREATE VIRTUAL TABLE g USING fts5(a, tokenize='nosuch')",
               "CREATE VIRTUAL TABLE h USING fts4(a, nosuch=1)", "ALTER TABLE f RENAME TO docs"}));
  EXPECT_EQ(rows("SELECT count(*) FROM sqlite_schema WHERE name GLOB '[gh]*' OR name GLOB 'docs_*'"), "0\n");
}

// A full-text index writes when a savepoint or the transaction ends: what fails then is one client's matter.
TEST_F(VirtualTables, WhatFailsAtTheEndIsRefusedAloneAndNobodyElse) {
  run(execute({"CREATE TABLE u(a)", "CREATE VIRTUAL TABLE f USING fts5(a)", "DROP TABLE f_idx"}));
  const auto outcomes = apply_entry(test::entry_of(
      next(), {execute({"INSERT INTO u VALUES(1)"}), execute({"INSERT INTO f(a) VALUES('x')"}),
               execute({"INSERT INTO u VALUES(2)"}, {.transaction = true}), execute({"INSERT INTO u VALUES(3)"})}));
  ASSERT_TRUE(outcomes) << outcomes.error().text();
  for (const std::size_t good : {0u, 2u, 3u}) {
    const std::string id = std::to_string(good == 0 ? 1 : good);
    EXPECT_EQ(outcomes->at(good).error + outcomes->at(good).results,
              "{\"last_insert_id\":" + id + ",\"rows_affected\":1}");
  }
  EXPECT_NE(outcomes->at(1).error, "");
  EXPECT_EQ(rows("SELECT sum(a) FROM u"), "6\n");
  run(execute({"CREATE VIRTUAL TABLE g USING fts3(a,b)"}));
  const std::string answer = run(
      execute({"INSERT INTO g(rowid,a) VALUES(1,'x')", "INSERT INTO g(g) VALUES('merge=2,2')", "nonsense"},
              {.transaction = true}));
  EXPECT_NE(answer.find("syntax error"), std::string::npos) << answer;
}

TEST_F(VirtualTables, ManyErrorsOfAVirtualTableCostOneMoreRun) {
  run(execute({"CREATE TABLE t(v)", "CREATE VIRTUAL TABLE c USING fts5(a, content='')"}));
  std::vector<std::string> statements = {"INSERT INTO t VALUES(1)"};
  for (int i = 0; i < 1200; ++i) statements.push_back("DELETE FROM c WHERE rowid=" + std::to_string(i));
  for (int i = 0; i < 1200; ++i) run(execute({"INSERT INTO c(rowid,a) VALUES(" + std::to_string(i) + ",'x')"}));
  EXPECT_NE(run(execute(statements)).find("rows_affected"), std::string::npos);
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "1\n");
}

// The trigger makes the index write while it writes: until the stack was full, on all members.
TEST_F(VirtualTables, ATriggerWithinAFullTextIndexEndsNoProcess) {
  run(execute({"CREATE VIRTUAL TABLE f USING fts5(a)", "CREATE TABLE t(v)",
               "CREATE TRIGGER x AFTER INSERT ON f_idx BEGIN SELECT RAISE(ABORT,'no'); END"}));
  run(execute({"INSERT INTO f(rowid,a) VALUES(5,'x'),(4,'y')"}));
  run(execute({"DROP TRIGGER x", "INSERT INTO t VALUES(1)"}));
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n");
}

// The usual pair: a document, then what is known about it.
TEST_F(VirtualTables, FullTextTablesLeaveTheCountersAlone) {
  for (const char* kind : {"fts3", "fts4", "fts5"}) {
    for (const char* keys : {"PRAGMA foreign_keys=0", "PRAGMA foreign_keys=1"}) {
      run(execute({keys}));
      run(execute({"DROP TABLE IF EXISTS f", "DROP TABLE IF EXISTS m",
                   std::string("CREATE VIRTUAL TABLE f USING ") + kind + "(a)",
                   "CREATE TABLE m(id INTEGER PRIMARY KEY, doc, n)"}));
      run(execute({"INSERT INTO f(rowid,a) VALUES(6,'x'),(7,'y')",
                   "INSERT INTO m(doc,n) SELECT last_insert_rowid(), changes()"}));
      run(mixed({"INSERT INTO f(rowid,a) VALUES(8,'x')",
                 "INSERT INTO m(doc,n) VALUES(last_insert_rowid(),changes()) RETURNING doc"}));
      EXPECT_EQ(rows("SELECT doc,n FROM m"), "7,2\n8,1\n") << kind << keys;
      EXPECT_EQ(run(execute({"INSERT INTO f(rowid,a) VALUES(9,'p'),(10,'q')"})),
                R"({"last_insert_id":10,"rows_affected":2})")
          << kind << keys;
    }
  }
}

}  // namespace
}  // namespace rq::executor
