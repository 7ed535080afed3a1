#include "sql/changed_tables.h"

#include <gtest/gtest.h>

#include <string>

#include "sql/test_connection.h"

namespace rq::sql {
namespace {

class ChangedTablesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(db_.rows(R"(CREATE TABLE parent(id INTEGER PRIMARY KEY);
                          CREATE TABLE child(p REFERENCES parent ON DELETE CASCADE);
                          CREATE TABLE log(v);
                          CREATE TABLE audited(v);
                          CREATE TRIGGER audit AFTER INSERT ON audited BEGIN INSERT INTO log VALUES(1); END;
                          CREATE VIEW recent AS SELECT * FROM log)"),
              "");
  }
  [[nodiscard]] TableSet changed_by(const std::string& sql) const {
    ChangedTables changed(*db_);
    changed.add(sql);
    return changed.tables();
  }
  [[nodiscard]] TableSet queried_by(const std::string& sql) const {
    pb::Request request;
    request.add_statements()->set_sql(sql);
    return queried_tables(*db_, request);
  }

  test::Database db_;
};

TEST_F(ChangedTablesTest, FollowsTriggersAndCascadesWhateverTheConnectionsSetting) {
  EXPECT_EQ(changed_by("INSERT INTO audited SELECT * FROM parent"), (TableSet{"audited", "log"}));
  EXPECT_EQ(changed_by("PRAGMA foreign_keys=1; BEGIN; DELETE FROM parent; END"), (TableSet{"parent", "child"}));
  EXPECT_EQ(changed_by("WITH one AS (SELECT 1) UPDATE log SET v = 1"), TableSet{"log"});
  EXPECT_EQ(db_.rows("PRAGMA foreign_keys"), "0");
}

TEST_F(ChangedTablesTest, ASchemaChangeCountsOnlyForItsObject) {
  EXPECT_EQ(changed_by("CREATE UNIQUE INDEX IF NOT EXISTS i ON log(v)"), (TableSet{"sqlite_schema", "i"}));
  EXPECT_EQ(changed_by("ALTER TABLE main.\"LOG\" ADD w"), (TableSet{"sqlite_schema", "log"}));
  EXPECT_EQ(changed_by("CREATE TABLE copy(v); INSERT OR IGNORE INTO copy SELECT * FROM parent; SELECT * FROM copy;"
                       "DROP TABLE IF EXISTS [log]"),
            (TableSet{"sqlite_schema", "copy", "log"}));
  EXPECT_EQ(changed_by("PRAGMA user_version=3"), TableSet{"sqlite_schema"});
  EXPECT_EQ(changed_by("ANALYZE; REINDEX; VACUUM; SELECT * FROM log"), TableSet());
  EXPECT_TRUE(changed_by("WITH one AS (SELECT 1) DELETE FROM missing").is_all());
}

TEST_F(ChangedTablesTest, StatementsBeyondTheLimitCountByTheirName) {
  std::string script;
  for (std::size_t i = 0; i < ChangedTables::kCompiledMax; ++i) script += "INSERT INTO child VALUES(NULL);";
  EXPECT_EQ(changed_by(script + "REPLACE INTO audited VALUES(1)"), (TableSet{"child", "audited"}));
}

TEST_F(ChangedTablesTest, OnlyQueriesCountAsReads) {
  EXPECT_EQ(queried_by("PRAGMA foreign_keys=1; BEGIN; SELECT * FROM recent; DELETE FROM child"), TableSet{"log"});
  EXPECT_EQ(queried_by("PRAGMA table_info(log)"), TableSet{"sqlite_schema"});
  EXPECT_TRUE(queried_by("SELECT * FROM missing").is_all());
}

}  // namespace
}  // namespace rq::sql
