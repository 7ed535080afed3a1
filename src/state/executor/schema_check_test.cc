// Texts of /db/load that write the schema table by themselves: what would be damage later is refused, alike on all
// nodes.
#include "executor/schema_check.h"

#include <gtest/gtest.h>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

class SchemaCheckTest : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override {
    open();
    run(test::execute({"CREATE TABLE a(x, y)", "CREATE INDEX ay ON a(y)",
                       "CREATE TABLE w(k PRIMARY KEY, v) WITHOUT ROWID", "CREATE VIEW s AS SELECT x FROM a",
                       "INSERT INTO a VALUES(1,2)"}));
  }
  std::string load(const std::string& sql) {
    pb::Request request = test::execute({sql});
    request.set_load(true);
    return run(request);
  }
};

TEST_F(SchemaCheckTest, RootPagesMustBeThereAndOfTheirKind) {
  const std::string before = dump();
  for (const std::string edit :
       {"UPDATE sqlite_schema SET rootpage=999 WHERE name='a'", "UPDATE sqlite_schema SET rootpage=1 WHERE name='a'",
        "UPDATE sqlite_schema SET rootpage=(SELECT rootpage FROM sqlite_schema WHERE name='a') WHERE name='w'",
        "UPDATE sqlite_schema SET sql='CREATE TABLE a(x PRIMARY KEY, y) WITHOUT ROWID' WHERE name='a'",
        "UPDATE sqlite_schema SET sql='CREATE TABLE w(k, v)' WHERE name='w'",
        "INSERT INTO sqlite_schema VALUES('table','b','b',(SELECT rootpage FROM sqlite_schema WHERE name='a'),'CREATE "
        "TABLE b(z)')"}) {
    EXPECT_EQ(load("CREATE TABLE more(v);PRAGMA Writable_Schema=1;" + edit).substr(0, 19), "!the text leaves a ")
        << edit;
    EXPECT_EQ(dump(), before) << edit;
    EXPECT_EQ(run(test::execute({"UPDATE a SET y=y+1"})), R"({"last_insert_id":1,"rows_affected":1})") << edit;
    run(test::execute({"UPDATE a SET y=2"}));
  }
}

TEST_F(SchemaCheckTest, WhatIsRightIsDone) {
  const std::string renamed = load(
      "PRAGMA writable_schema=ON;UPDATE sqlite_schema SET sql='CREATE TABLE a(x, z)' WHERE name='a';DELETE FROM "
      "sqlite_schema WHERE name='ay'");
  EXPECT_EQ(renamed.find('!'), std::string::npos) << renamed;
  EXPECT_NE(run(test::mixed({"SELECT z FROM a"})).find("[[2]]"), std::string::npos);
}

}  // namespace
}  // namespace rq::executor
