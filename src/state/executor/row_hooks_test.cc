#include <gtest/gtest.h>

#include "executor/test_rig.h"

namespace rq::executor::test {
namespace {

TEST(RowHooks, ATrialFiresATriggerOnAFullTextTableThatIsNotConnected) {
  Rig rig;
  rig.open();
  rig.apply(
      {execute({"CREATE TABLE t(v); CREATE VIRTUAL TABLE f USING fts5(v); INSERT INTO f(rowid, v) VALUES(7, 'old')",
                "CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE f SET v = new.v WHERE rowid = new.rowid; END"})});
  rig.reopen();
  pb::Request write = execute({"INSERT INTO t VALUES('new')"});
  write.mutable_trial()->set_seed(std::string(16, 's'));
  write.mutable_trial()->add_rowids(7);
  EXPECT_EQ(rig.apply({write})[0].failed, 0U);
  const std::string found = rig.apply({execute({"DELETE FROM f WHERE f MATCH 'new'"})})[0].results;
  EXPECT_NE(found.find(R"("rows_affected":1)"), std::string::npos) << found;
}

}  // namespace
}  // namespace rq::executor::test
