// Transactions that a request begins itself: what goes wrong in them is said where it went wrong, and nothing else is
// hidden by it.
#include <gtest/gtest.h>

#include "command/render.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;

constexpr const char* kOpen = "transaction left open by the request was rolled back";

class BlocksTest : public ::testing::Test, protected test::Rig {
 protected:
  void SetUp() override {
    open();
    EXPECT_EQ(run(execute({"CREATE TABLE t(a UNIQUE)", "INSERT INTO t VALUES(1)"})),
              R"({},{"last_insert_id":1,"rows_affected":1})");
  }
  std::string stored() { return rows("SELECT group_concat(a,' ') FROM (SELECT a FROM t ORDER BY a)"); }
};

TEST_F(BlocksTest, ErrorWithinATextIsItsOwn) {
  const std::pair<const char*, const char*> cases[] = {
      {"BEGIN; INSERT INTO t VALUES(2); INSERT INTO t VALUES(1); COMMIT", "UNIQUE constraint failed: t.a"},
      {"BEGIN; CREATE TABLE t(a); COMMIT", "table t already exists"},
      {"BEGIN; SELEC 1; COMMIT", "near \\\"SELEC\\\": syntax error"},
      {"BEGIN; INSERT INTO t VALUES(1)", "UNIQUE constraint failed: t.a"},
      {"SAVEPOINT s; INSERT INTO t VALUES(1); RELEASE s", "UNIQUE constraint failed: t.a"},
      {"BEGIN; SAVEPOINT s; INSERT INTO t VALUES(2); RELEASE r; COMMIT", "no such savepoint: r"},
      {"BEGIN; INSERT INTO t VALUES(2); BEGIN; COMMIT", "cannot start a transaction within a transaction"},
  };
  for (const auto& [text, error] : cases) {
    const std::string wanted = std::string("{\"error\":\"") + error + "\"}";
    EXPECT_EQ(run(execute({text})), wanted) << text;
    EXPECT_EQ(run(mixed({text})), wanted) << text;
  }
  EXPECT_EQ(stored(), "1\n");
}

TEST_F(BlocksTest, WhatWasCommittedBeforeABlockKeepsItsResult) {
  EXPECT_EQ(
      run(execute({"INSERT INTO t VALUES(50)", "BEGIN; INSERT INTO t VALUES(51); INSERT INTO t VALUES(1); COMMIT"})),
      R"({"last_insert_id":2,"rows_affected":1},{"error":"UNIQUE constraint failed: t.a"})");
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(60)", "BEGIN", "INSERT INTO t VALUES(61)", "INSERT INTO t VALUES(1)"})),
            R"({"last_insert_id":3,"rows_affected":1},{"last_insert_id":3,"rows_affected":1},)"
            R"({"last_insert_id":4,"rows_affected":1},)"
            R"({"error":"UNIQUE constraint failed: t.a"})");
  EXPECT_EQ(stored(), "1 50 60\n");
}

TEST_F(BlocksTest, WhatFollowsAFailedBlockStandsAlone) {
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO t VALUES(1); COMMIT", "INSERT INTO t VALUES(2)"})),
            R"({"error":"UNIQUE constraint failed: t.a"},{"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(run(execute({"SAVEPOINT s; INSERT INTO t VALUES(1); ROLLBACK TO s; RELEASE S", "INSERT INTO t VALUES(3)"})),
            R"({"error":"UNIQUE constraint failed: t.a"},{"last_insert_id":3,"rows_affected":1})");
  // Here the transaction is that of the whole list, which ends it.
  EXPECT_EQ(
      run(execute({"BEGIN; INSERT INTO t VALUES(4); INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(5)", "COMMIT"})),
      R"({"error":"UNIQUE constraint failed: t.a"},{"last_insert_id":5,"rows_affected":1},)"
      R"({"last_insert_id":5,"rows_affected":1})");
  EXPECT_EQ(stored(), "1 2 3 4 5\n");
}

TEST_F(BlocksTest, WhatIsUndoneAtTheEndSaysSo) {
  const std::string undone = std::string("{\"error\":\"") + kOpen + "\"}";
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(2)", "BEGIN", "INSERT INTO t VALUES(3)"})),
            R"({"last_insert_id":2,"rows_affected":1},)" + undone + "," + undone);
  EXPECT_EQ(run(execute({"BEGIN", "INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(3)"})),
            R"({"last_insert_id":3,"rows_affected":1},{"error":"UNIQUE constraint failed: t.a"},)" + undone);
  // nothing else is in the request
  EXPECT_EQ(run(execute({"BEGIN", "INSERT INTO t VALUES(3)"})), std::string("!") + kOpen);
  EXPECT_EQ(stored(), "1 2\n");
}

TEST_F(BlocksTest, EntriesOfTheFirstRulesStoreWhatTheyDid) {
  Rig old;
  old.options().apply_rules = 1;
  old.open();
  old.run(execute({"CREATE TABLE t(a UNIQUE)", "INSERT INTO t VALUES(1)"}));
  const std::string error = R"({"error":"UNIQUE constraint failed: t.a"},{"error":")" + std::string(kOpen) + "\"}";
  EXPECT_EQ(old.run(execute({"BEGIN; INSERT INTO t VALUES(1); COMMIT", "INSERT INTO t VALUES(2)"})), error);
  // A read there was computed to its first row.
  const char* const fails_later =
      "BEGIN; INSERT INTO t VALUES(3); SELECT abs(-column1-9223372036854775807) AS a FROM (VALUES(0),(1)); COMMIT";
  EXPECT_EQ(old.run(mixed({fails_later})), "{}");
  EXPECT_EQ(old.rows("SELECT a FROM t"), "1\n3\n");
  EXPECT_EQ(run(mixed({fails_later})), R"({"error":"integer overflow"})");
  EXPECT_EQ(stored(), "1\n");
}

TEST_F(BlocksTest, RowsThatAreNotShownAreComputed) {
  pb::Request request = mixed(
      {"BEGIN; INSERT INTO t VALUES(3); SELECT abs(-column1-9223372036854775807) AS a FROM "
       "(VALUES(0),(1)); COMMIT"});
  request.set_render(
      command::render_max_rows(1));  // on the others nobody asks for rows, and the second one fails there
  EXPECT_EQ(run(request), R"({"error":"integer overflow"})");
  request = execute({"INSERT INTO t VALUES(5), (6), (7) RETURNING a"});
  request.set_render(command::render_max_rows(2));
  EXPECT_EQ(run(request), R"({"columns":["a"],"types":["integer"],"values":[[5],[6]],"more":true})");
  EXPECT_EQ(stored(), "1 5 6 7\n");
}

TEST_F(BlocksTest, CommitThatFailsSaysWhy) {
  run(execute(
      {"CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED)"}));
  run(execute({"PRAGMA foreign_keys=1"}));
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO c VALUES(7) RETURNING p; COMMIT", "INSERT INTO t VALUES(2)"})),
            R"({"error":"FOREIGN KEY constraint failed"},{"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(rows("SELECT count(*) FROM c"), "0\n");
  EXPECT_EQ(stored(), "1 2\n");
}

TEST_F(BlocksTest, RowsOfABlockAreShown) {
  const std::string row = R"({"columns":["a"],"types":[""],"values":[[1]]})";
  const std::string typed = R"({"columns":["a"],"types":["integer"],"values":[[1]]})";
  const std::string wanted = run(mixed({"SELECT a FROM t"}));
  EXPECT_TRUE(wanted == row || wanted == typed) << wanted;
  for (const char* text :
       {"BEGIN; SELECT a FROM t; COMMIT", "BEGIN; SELECT a FROM t; ROLLBACK; -- end",
        "SAVEPOINT s; SELECT a FROM t; ROLLBACK TO s; RELEASE s;",
        "BEGIN; INSERT INTO t VALUES(2); DELETE FROM t WHERE a=2; SELECT a FROM t; END", "BEGIN; SELECT a FROM t"})
    EXPECT_EQ(run(mixed({text, "ROLLBACK"})).substr(0, wanted.size()), wanted) << text;
  const std::string returned = R"({"columns":["a"],"types":["integer"],"values":[[2]]})";
  for (const char* text : {"BEGIN; INSERT INTO t VALUES(2) RETURNING a; ROLLBACK",
                           "BEGIN; INSERT INTO t VALUES(3); INSERT INTO t VALUES(2) RETURNING a; ROLLBACK;"}) {
    EXPECT_EQ(run(execute({text})), returned) << text;
    EXPECT_EQ(run(mixed({text})), returned) << text;
  }
  // The last rows within; but what stands behind the transaction is the text's last statement, as without one.
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO t VALUES(3) RETURNING a; INSERT INTO t VALUES(2) RETURNING a; DELETE FROM "
                         "t WHERE a>1; COMMIT"})),
            returned);
  EXPECT_EQ(run(mixed({"BEGIN; SELECT a FROM t; INSERT INTO t VALUES(3); ROLLBACK"})), wanted);
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO t VALUES(2) RETURNING a; ROLLBACK; DELETE FROM t WHERE a=7"})),
            R"({"last_insert_id":2})");
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES(2) RETURNING a; DELETE FROM t WHERE a=2"})),
            R"({"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(run(mixed({"BEGIN", "SELECT a FROM t", "INSERT INTO t VALUES(2) RETURNING a", "ROLLBACK"})),
            "{}," + wanted + "," + returned + ",{}");
  EXPECT_EQ(run(execute({"BEGIN; INSERT INTO t VALUES(4); COMMIT"})), R"({"last_insert_id":2,"rows_affected":1})");
  EXPECT_EQ(stored(), "1 4\n");
}

TEST_F(BlocksTest, RowsAreShownAgainWhenTheEntryRunsAgain) {
  const auto outcomes = apply(
      {execute({"BEGIN; INSERT INTO t VALUES(2) RETURNING a; COMMIT", "INSERT OR ROLLBACK INTO t VALUES(1)"}),
       execute({"BEGIN; INSERT INTO t VALUES(3) RETURNING a", "INSERT OR ROLLBACK INTO t VALUES(1)", "COMMIT"})});
  EXPECT_EQ(outcomes[0].results,
            R"({"columns":["a"],"types":["integer"],"values":[[2]]},{"error":"UNIQUE constraint failed: t.a"})");
  EXPECT_EQ(outcomes[1].results,
            R"({"columns":["a"],"types":["integer"],"values":[[3]]},{"error":"UNIQUE constraint failed: t.a"},)"
            R"({"error":"cannot commit - no transaction is active"})");
  EXPECT_EQ(stored(), "1 2\n");
}

TEST_F(BlocksTest, OnlyStatementsThatReturnRowsHaveColumns) {
  run(execute({"CREATE TABLE n(a INT)"}));
  for (const char* text : {"ALTER TABLE n ADD CONSTRAINT pos CHECK(a>0)", "ALTER TABLE n ADD CHECK(a<9)",
                           "ALTER TABLE n ALTER COLUMN a SET NOT NULL", "ALTER TABLE n ALTER COLUMN a DROP NOT NULL",
                           "ALTER TABLE n DROP CONSTRAINT pos", "ALTER TABLE n ADD b CHECK(b>0)",
                           "ALTER TABLE n RENAME b TO c", "ALTER TABLE n DROP COLUMN c",
                           "CREATE TABLE m AS SELECT * FROM n", "CREATE INDEX ni ON n(a)", "REINDEX", "ANALYZE"}) {
    EXPECT_EQ(run(execute({text})), R"({"last_insert_id":1,"rows_affected":1})") << text;
  }
  EXPECT_EQ(run(mixed({"ALTER TABLE n ADD CHECK(a<8)"})), R"({"last_insert_id":1,"rows_affected":1})");
  run(execute({"INSERT INTO n VALUES(3)"}));
  EXPECT_EQ(run(execute({"ALTER TABLE n ADD CHECK(a<3)"})), R"({"error":"constraint failed"})");
}

}  // namespace
}  // namespace rq::executor
