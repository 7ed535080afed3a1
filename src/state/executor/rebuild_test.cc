#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "executor/settings.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using Script = std::vector<std::string>;

constexpr std::string_view kRebuildRefused = "cannot rebuild table users";

// The parameter is the feature version.
class Rebuild : public ::testing::TestWithParam<std::uint32_t> {
 protected:
  Rebuild() { rig.options().apply_rules = GetParam(); }
  void start(const std::string& action = "CASCADE") {
    rig.options().foreign_keys = true;
    rig.open();
    rig.run(test::execute({"CREATE TABLE users(id INTEGER PRIMARY KEY, age, name)",
                           "CREATE TABLE pets(owner REFERENCES Users ON DELETE " + action + ")",
                           "INSERT INTO users VALUES(1, 30, 'a'), (2, 40, 'b')", "INSERT INTO pets VALUES(1), (2)"}));
  }
  bool is_refused(const Script& script, test::RequestOptions options = {}) {
    return rig.run(test::execute(script, options)).find(kRebuildRefused) != std::string::npos;
  }
  bool has(const std::string& count, int rows) {
    return rig.run(test::query({"SELECT " + count})).ends_with("[[" + std::to_string(rows) + "]]}");
  }
  bool is_intact() { return has("count(owner) FROM pets", 2) && has("sum(age) FROM users", 70); }
  static Script rebuild(const std::string& name, const std::string& values) {
    return {"CREATE TABLE " + name + "(id INTEGER PRIMARY KEY, age NOT NULL, name)",
            "INSERT INTO " + name + " SELECT " + values + " FROM users", "DROP TABLE users",
            "ALTER TABLE " + name + " RENAME TO users"};
  }
  static Script in_transaction(Script script) {
    script.insert(script.begin(), "BEGIN");
    script.emplace_back("COMMIT");
    return script;
  }

  test::Rig rig;
};
INSTANTIATE_TEST_SUITE_P(Versions, Rebuild, ::testing::Values(kExactRebuildCheck - 1, kExactRebuildCheck));

TEST_P(Rebuild, ADropIsRefusedWhileAReplacementIsReady) {
  start();
  EXPECT_TRUE(is_refused(rebuild("anything", "*")));
  rig.run(test::execute({"DROP TABLE anything"}));
  EXPECT_TRUE(is_refused(rebuild("__new_users", "id, age + 1, name")));
  EXPECT_TRUE(is_intact());
}

TEST_P(Rebuild, ATransactionThatHasLostChildRowsCannotCommit) {
  start("SET NULL");
  Script script = rebuild("anything", "id, age + 1, name");
  EXPECT_TRUE(is_refused(script, {.transaction = true}));
  script.insert(script.end(), {"CREATE TABLE new_pets AS SELECT * FROM pets", "DROP TABLE pets",
                               "ALTER TABLE new_pets RENAME TO pets"});
  EXPECT_TRUE(is_refused(in_transaction(script)));
  EXPECT_TRUE(is_intact());
  EXPECT_TRUE(has("count(*) FROM sqlite_schema", 2));
}

TEST_P(Rebuild, ItIsFoundInTheOtherOrdersToo) {
  start();
  const std::string create = "CREATE TABLE users(id INTEGER PRIMARY KEY, age NOT NULL, name)";
  EXPECT_TRUE(is_refused(in_transaction({"CREATE TABLE saved AS SELECT * FROM users", "DROP TABLE users", create,
                                         "INSERT INTO users SELECT * FROM saved"})));
  EXPECT_TRUE(is_intact());
  const Script rename_first{"ALTER TABLE users RENAME TO users_old", create,
                            "INSERT INTO users SELECT * FROM users_old", "DROP TABLE users_old"};
  EXPECT_TRUE(is_refused(rename_first));
  EXPECT_TRUE(is_intact());
}

TEST_P(Rebuild, TheCopyMayBeConvertedOrFiltered) {
  start();
  const std::string create = "CREATE TABLE users(id INTEGER PRIMARY KEY, age NOT NULL, name)";
  for (const Script& script : std::vector<Script>{
           {"ALTER TABLE users RENAME TO users_old", create,
            "INSERT INTO users SELECT id, age, upper(name) FROM users_old WHERE id = 1", "DROP TABLE users_old"},
           {"CREATE TABLE users_backup AS SELECT * FROM users WHERE id = 1", "DROP TABLE users", create,
            "INSERT INTO users SELECT * FROM users_backup"},
           {"CREATE TABLE new_users AS SELECT * FROM users", "DROP TABLE users", create,
            "INSERT INTO users SELECT * FROM new_users", "ALTER TABLE pets RENAME TO animals"}}) {
    EXPECT_TRUE(is_refused(in_transaction(script))) << script.front();
    EXPECT_TRUE(is_intact());
  }
  for (const std::string name : {"new_users", "_knex_temp_alter1"}) {
    EXPECT_TRUE(is_refused({"CREATE TABLE " + name + "(id UNIQUE)",
                            "INSERT INTO " + name + " SELECT min(id) FROM users", "DROP TABLE users"}));
    rig.run(test::execute({"DROP TABLE " + name}));
  }
  EXPECT_TRUE(is_intact());
}

TEST_P(Rebuild, TheNameOfTheTableMayOccurInTheSuffix) {
  start();
  rig.run(test::execute({"ALTER TABLE users RENAME TO p"}));
  const Script script{"CREATE TABLE p_tmp(id UNIQUE)", "INSERT INTO p_tmp VALUES(1)", "DROP TABLE p"};
  EXPECT_NE(rig.run(test::execute(script)).find("cannot rebuild table p"), std::string::npos);
}

TEST_P(Rebuild, ATransactionMayRestoreOrDropTheChildRows) {
  start();
  Script script = rebuild("new_users", "*");
  script.insert(script.begin(), "CREATE TABLE saved AS SELECT * FROM pets");
  script.emplace_back("INSERT INTO pets SELECT * FROM saved");
  EXPECT_FALSE(is_refused(in_transaction(script)));
  EXPECT_TRUE(is_intact());
  script = rebuild("new_users", "*");
  script.emplace_back("DROP TABLE pets");
  EXPECT_FALSE(is_refused(script, {.transaction = true}));
  EXPECT_TRUE(has("count(*) FROM sqlite_schema", 2));
}

TEST_P(Rebuild, APlainDropCascadesAsInSqlite) {
  start();
  rig.run(test::execute({"CREATE TABLE backup AS SELECT * FROM users",
                         "CREATE TABLE teams(id INTEGER PRIMARY KEY, age, name)",
                         "INSERT INTO teams VALUES(1, 1, 'x'), (2, 2, 'y')"}));
  EXPECT_FALSE(is_refused({"BEGIN", "SAVEPOINT s", "DROP TABLE users", "ROLLBACK TO s", "ALTER TABLE pets ADD x",
                           "DROP TABLE users", "ALTER TABLE teams RENAME TO groups", "COMMIT"}));
  EXPECT_TRUE(has("count(*) FROM pets", 0));
}

TEST_P(Rebuild, ATableCanBeDroppedAndCreatedAgain) {
  start();
  EXPECT_FALSE(is_refused(in_transaction({"DROP TABLE users", "CREATE TABLE users(id)", "ALTER TABLE users ADD x"})));
  EXPECT_TRUE(has("count(*) FROM pets", 0));
}

TEST_P(Rebuild, ItWorksWithoutForeignKeysOrWithoutChildRows) {
  start();
  Script script = in_transaction(rebuild("new_users", "*"));
  script.insert(script.begin(), "PRAGMA foreign_keys=OFF");
  EXPECT_FALSE(is_refused(script));
  EXPECT_TRUE(is_intact());
  rig.run(test::execute({"DELETE FROM pets"}));
  EXPECT_FALSE(is_refused(in_transaction(rebuild("new_users", "*"))));
  EXPECT_TRUE(has("count(*) FROM sqlite_schema", 2));
}

TEST_P(Rebuild, SavedChildRowsCountFromVersion15On) {
  start();
  rig.run(test::execute({"CREATE TABLE saved AS SELECT * FROM pets"}));
  EXPECT_EQ(is_refused(rebuild("new_users", "*")), GetParam() < kExactRebuildCheck);
}

TEST_P(Rebuild, GrandchildrenCountFromVersion15On) {
  start();
  rig.run(
      test::execute({"CREATE UNIQUE INDEX one ON pets(owner)", "CREATE TABLE saved AS SELECT * FROM pets",
                     "CREATE TABLE toys(pet REFERENCES pets(owner) ON DELETE CASCADE)", "INSERT INTO toys VALUES(1)"}));
  Script script = rebuild("new_users", "*");
  script.emplace_back("INSERT INTO pets SELECT * FROM saved");
  EXPECT_EQ(is_refused(in_transaction(script)), GetParam() >= kExactRebuildCheck);
}

TEST_P(Rebuild, AnEarlierFeatureVersionStillCascades) {
  rig.options().apply_rules = kGuardedRebuilds - 1;
  start();
  EXPECT_FALSE(is_refused(in_transaction(rebuild("new_users", "*"))));
  EXPECT_TRUE(has("count(*) FROM pets", 0));
}

TEST_P(Rebuild, ACopyThatExceedsTheStepLimitEndsItsTransaction) {
  rig.options().steps_max = 100'000;
  start("NO ACTION");
  rig.run(test::execute({"DELETE FROM pets"}));
  const std::string endless = "(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n)";
  const std::string results = rig.run(test::execute(in_transaction(rebuild("copy", "id, " + endless + ", name"))));
  EXPECT_NE(results.find("this statement was not executed"), std::string::npos) << results;
  EXPECT_TRUE(has("sum(age) FROM users", 70));
}

}  // namespace
}  // namespace rq::executor
