// The step limit stands in for time: the INSERT of the parents exceeds it if each of its rows scans the children.
#include <gtest/gtest.h>

#include <string>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

class DeferredLoad : public ::testing::Test {
 protected:
  void start() {
    rig.options().foreign_keys = true;
    rig.options().steps_max = 200'000;
    rig.open();
    // The orphan and the mismatched key are not the load's fault.
    rig.run(test::execute({"PRAGMA foreign_keys=OFF", "CREATE TABLE p(id INTEGER PRIMARY KEY, v)",
                           "CREATE TABLE c(p REFERENCES p ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)",
                           "CREATE TABLE at_once(p REFERENCES p)", "CREATE TABLE mismatched(v REFERENCES mismatched)",
                           "INSERT INTO c VALUES(-1)"}));
  }
  static std::string insert(const std::string& into, int first, int last) {
    std::string sql = "INSERT INTO " + into + " VALUES";
    for (int id = first; id <= last; ++id) sql += "(" + std::to_string(id) + (id == last ? ");" : "),");
    return sql;
  }
  bool load_says(const std::string& after_children, const std::string& text) {
    pb::Request request = test::execute({"BEGIN;" + insert("c", 1, 1000) + after_children + "COMMIT"});
    request.set_load(true);
    return rig.run(request).find(text) != std::string::npos;
  }
  bool has_children(int rows) {
    return rig.run(test::query({"SELECT count(*) FROM c WHERE p > 0"})).ends_with("[[" + std::to_string(rows) + "]]}");
  }

  const std::string parents = insert("p(id)", 1, 1000);
  test::Rig rig;
};

TEST_F(DeferredLoad, ParentsDoNotScanTheirChildren) {
  start();
  EXPECT_FALSE(load_says(parents + "DELETE FROM p WHERE id = 1;", "error"));
  EXPECT_TRUE(has_children(999));
}

TEST_F(DeferredLoad, TheyDoInAnEarlierFeatureVersion) {
  rig.options().apply_rules = 14;
  start();
  EXPECT_TRUE(load_says(parents, "statement stopped"));
}

TEST_F(DeferredLoad, InALargeDatabaseScanningEndsAfterSomeRows) {
  start();
  rig.run(test::execute({"INSERT INTO p VALUES(0, zeroblob(200000))"}));
  EXPECT_TRUE(load_says(parents, "statement stopped"));
  EXPECT_FALSE(load_says(insert("p(id)", 1, 20) + insert("p(id)", 21, 1000), "error"));
  EXPECT_TRUE(has_children(1000));
}

TEST_F(DeferredLoad, ViolationsAreStillFound) {
  start();
  for (const std::string& rest :
       {insert("p(id)", 2, 1000), parents + "INSERT INTO c VALUES(-2);", parents + "UPDATE p SET id = 0 WHERE id = 1;",
        "SAVEPOINT s;" + parents + "ROLLBACK TO s;", "INSERT INTO at_once VALUES(1);" + parents}) {
    EXPECT_TRUE(load_says(rest, "FOREIGN KEY constraint failed"));
    EXPECT_TRUE(has_children(0));
  }
}

}  // namespace
}  // namespace rq::executor
