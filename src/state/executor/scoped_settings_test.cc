// Settings as requests make them: the cluster's when alone, else until the request ends; and PRAGMAs that only tune a
// connection.
#include <gtest/gtest.h>

#include "executor/settings.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;
using test::query;

class ScopedSettings : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override { open(); }
};

TEST_F(ScopedSettings, ASettingAmongOtherStatementsEndsWithTheRequest) {
  const std::string orphan = "INSERT INTO c VALUES(7)", refused = R"({"error":"FOREIGN KEY constraint failed"})";
  const auto inserted = [](int id) { return R"({"last_insert_id":)" + std::to_string(id) + R"(,"rows_affected":1})"; };
  run(execute(
      {"CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(pid REFERENCES p(id))", "CREATE TABLE k(v UNIQUE)"}));
  run(execute({" /* the cluster's */ PRAGMA foreign_keys=ON; -- alone", " ;", ""}));
  EXPECT_EQ(run(execute({orphan})), refused);
  // On, and off for a request: from the setting on, also within one text, in a transaction of it, behind an error.
  EXPECT_EQ(run(execute({orphan, "PRAGMA foreign_keys=OFF", orphan, "PRAGMA foreign_keys=ON", orphan})),
            refused + ",{}," + inserted(1) + R"(,{"last_insert_id":1,"rows_affected":1},)" + refused);
  EXPECT_EQ(run(execute({orphan})), refused);
  EXPECT_EQ(run(execute({"PRAGMA foreign_keys=OFF; BEGIN; " + orphan + "; COMMIT"})), inserted(2));
  EXPECT_NE(run(execute({"PRAGMA foreign_keys=OFF", "nonsense", "INSERT INTO k VALUES(1)",
                         "INSERT OR ROLLBACK INTO k VALUES(1)", orphan}))
                .find(inserted(3)),
            std::string::npos);
  EXPECT_EQ(run(execute({"PRAGMA foreign_keys=OFF; nonsense"})).find("error"), 2u);
  EXPECT_EQ(run(execute({orphan})), refused);
  EXPECT_EQ(rows("SELECT count(*) FROM c"), "3\n");
  // A request that is one transaction: the setting counts at its head, SQLite ignores it behind a write.
  EXPECT_EQ(run(execute({"PRAGMA foreign_keys=OFF", orphan}, {.transaction = true})).find("error"), std::string::npos);
  EXPECT_NE(run(execute({"INSERT INTO k VALUES(2)", "PRAGMA foreign_keys=OFF", orphan}, {.transaction = true}))
                .find("FOREIGN KEY"),
            std::string::npos);
  EXPECT_NE(run(execute({"BEGIN", "PRAGMA foreign_keys=OFF", orphan, "COMMIT"})).find("FOREIGN KEY"),
            std::string::npos);
  // Off, and on for a request; nobody else in the entry feels it.
  run(execute({"PRAGMA foreign_keys=OFF"}, {.transaction = true}));
  const auto outcomes = apply({execute({"PRAGMA foreign_keys=ON", orphan}), execute({orphan})});
  EXPECT_NE(outcomes[0].results.find("FOREIGN KEY"), std::string::npos);
  EXPECT_EQ(outcomes[1].results.find("error"), std::string::npos);
  EXPECT_EQ(run(mixed({"PRAGMA foreign_keys=ON", "PRAGMA foreign_keys"})),
            R"({},{"columns":["foreign_keys"],"types":["integer"],"values":[[1]]})");
  EXPECT_EQ(run(mixed({"PRAGMA foreign_keys"})), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[0]]})");
}

TEST_F(ScopedSettings, OtherSettingsAmongOtherStatementsEndWithTheRequestToo) {
  const auto state = [&] {
    return run(
        query({"PRAGMA recursive_triggers", "PRAGMA secure_delete", "PRAGMA analysis_limit", "PRAGMA max_page_count",
               "PRAGMA automatic_index", "SELECT 'a' LIKE 'A' AS x", "PRAGMA ignore_check_constraints"}));
  };
  run(execute({"PRAGMA analysis_limit=9"}));
  const std::string before = state();
  EXPECT_NE(run(mixed({"PRAGMA recursive_triggers=1", "PRAGMA secure_delete=2", "PRAGMA analysis_limit=77",
                       "PRAGMA max_page_count=5000", "PRAGMA automatic_index=0", "PRAGMA case_sensitive_like=1",
                       "PRAGMA ignore_check_constraints=1", "SELECT 'a' LIKE 'A' AS x"}))
                .find("[[0]]"),
            std::string::npos);
  EXPECT_EQ(state(), before);
  reopen();
  EXPECT_EQ(state(), before);
}

// As long as a member of the first version is there, and for entries of that time: as it does.
TEST_F(ScopedSettings, UnderTheFirstRulesASettingIsAlwaysTheClusters) {
  close();
  ASSERT_TRUE(Executor::wipe(disk(), "/data"));
  options().apply_rules = 1;
  open();
  run(execute(
      {"CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(pid REFERENCES p(id))", "PRAGMA foreign_keys=ON"}));
  EXPECT_NE(run(execute({"INSERT INTO c VALUES(7)"})).find("FOREIGN KEY"), std::string::npos);
  EXPECT_NE(
      run(execute({"PRAGMA foreign_keys=OFF", "INSERT INTO c VALUES(7)"}, {.transaction = true})).find("FOREIGN KEY"),
      std::string::npos);
  EXPECT_NE(run(execute({"PRAGMA cache_size=7; CREATE TABLE never(v)"})).find("not authorized"), std::string::npos);
  EXPECT_EQ(rows("SELECT count(*) FROM sqlite_schema"), "2\n");
  run(execute({"PRAGMA foreign_keys=OFF", "SELECT 1"}));
  EXPECT_EQ(run(execute({"INSERT INTO c VALUES(7)"})).find("error"), std::string::npos);
}

// Whoever reads on other connections is told of the cluster's settings, and of nothing else.
TEST_F(ScopedSettings, SettingsAreToldWhenTheyChange) {
  close();
  struct Hearing final : Listener {
    void settings_changed(const ledger::Registers& registers) override { told.push_back(foreign_keys(registers)); }
    std::vector<bool> told;
  } hearing;
  const std::vector<bool>& told = hearing.told;
  options().listener = &hearing;
  open();
  EXPECT_EQ(told, (std::vector<bool>{false}));
  run(execute({"CREATE TABLE t(v)", "PRAGMA foreign_keys=ON"}));
  EXPECT_EQ(told, (std::vector<bool>{false}));
  run(execute({"PRAGMA foreign_keys=ON"}));
  run(execute({"PRAGMA foreign_keys=ON"}));
  EXPECT_EQ(told, (std::vector<bool>{false, true}));
  reopen();
  EXPECT_EQ(told, (std::vector<bool>{false, true, true}));
}

TEST_F(ScopedSettings, WhatOnlyTunesAConnectionIsTakenAndChangesNothing) {
  EXPECT_EQ(run(execute({"PRAGMA cache_size=5", "PRAGMA busy_timeout=10", "PRAGMA main.locking_mode=EXCLUSIVE",
                         "PRAGMA journal_mode=DELETE"})),
            "{},{},{},{}");
  EXPECT_EQ(run(mixed({"PRAGMA busy_timeout=10000", "PRAGMA cache_size=-2000", "PRAGMA journal_mode=DELETE",
                       "PRAGMA encoding='UTF-16'", "PRAGMA writable_schema=OFF"})),
            R"({"columns":["timeout"],"types":["integer"],"values":[[10000]]},{},)"
            R"({"columns":["journal_mode"],"types":["text"],"values":[["wal"]]},{},{})");
  EXPECT_EQ(run(execute({"PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA page_size=512; CREATE TABLE t(v); "
                         "INSERT INTO t VALUES(1)"})),
            R"({"last_insert_id":1,"rows_affected":1})");
  EXPECT_EQ(run(execute({"PRAGMA temp_store=MEMORY", "INSERT INTO t VALUES(2)"}, {.transaction = true})).find("error"),
            std::string::npos);
  EXPECT_EQ(rows("PRAGMA journal_mode") + rows("PRAGMA page_size") + rows("SELECT v FROM t"), "wal\n4096\n1\n2\n");
}

}  // namespace
}  // namespace rq::executor
