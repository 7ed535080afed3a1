#include "executor/settings.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

constexpr std::uint64_t kTestQuota = 131072;

void apply_quota(test::Rig& rig, std::uint64_t bytes) {
  pb::Proposal proposal;
  proposal.set_quota(bytes);
  test::Entry entry = test::entry_of(rig.next(), {});
  entry.proposals.push_back(proposal.SerializeAsString());
  ASSERT_TRUE(rig.apply_entry(entry, false));
}

bool exceeds_quota(test::Rig& rig) {
  return rig.run(test::execute({"INSERT INTO t VALUES(zeroblob(200000))"})).find("quota of 131072 bytes") !=
         std::string::npos;
}

TEST(Quota, SharesTheRegisterWithOtherSettings) {
  ledger::Registers others;
  others.settings = 0x3000007ff;
  set_apply_rules(others, 256);
  set_captured(others, true);
  for (std::uint64_t bytes = 4096; bytes <= std::uint64_t{1} << 43; bytes *= 2) {
    ledger::Registers registers = others;
    set_quota(registers, UINT64_MAX);
    set_quota(registers, bytes + 4095);
    EXPECT_EQ(quota(registers), bytes);
    set_quota(registers, 0);
    EXPECT_EQ(registers, others);
  }
  EXPECT_EQ(quota(others), 0U);
  EXPECT_EQ(effective_quota(1), 4096U);
}

TEST(Quota, LastsUntilAnEntryRemovesIt) {
  test::Rig rig;
  rig.open();
  rig.run(test::execute({"CREATE TABLE t(v)"}));
  apply_quota(rig, kTestQuota);
  EXPECT_TRUE(exceeds_quota(rig));
  rig.run(test::execute({"PRAGMA max_page_count=100000"}));
  rig.reopen();
  EXPECT_TRUE(exceeds_quota(rig));
  EXPECT_EQ(rig.executor().status().database_bytes, 8192U);
  apply_quota(rig, 0);
  EXPECT_FALSE(exceeds_quota(rig));
  EXPECT_GT(rig.executor().status().database_bytes, 200000U);
}

TEST(Quota, HasNoEffectUnderEarlierRules) {
  test::Rig rig;
  rig.options().apply_rules = kDatabases - 1;
  rig.open();
  rig.run(test::execute({"CREATE TABLE t(v)"}));
  apply_quota(rig, kTestQuota);
  EXPECT_FALSE(exceeds_quota(rig));
  EXPECT_EQ(rig.rows("SELECT count(*) FROM t"), "1\n");
}

// One node restarts after every entry, so that SQLite forgets the limit that it had derived from an earlier size.
TEST(Quota, DoesNotDependOnRestarts) {
  test::Rig steady, restarted;
  for (test::Rig* rig : {&steady, &restarted}) {
    rig->open();
    rig->run(test::execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(zeroblob(300000)), (zeroblob(300000))"}));
    apply_quota(*rig, kTestQuota);
  }
  for (const char* sql : {"DELETE FROM t WHERE rowid = 1", "INSERT INTO t VALUES(zeroblob(100000))", "VACUUM",
                          "INSERT INTO t VALUES(zeroblob(100000))", "DELETE FROM t", "VACUUM"}) {
    restarted.reopen();
    EXPECT_EQ(steady.run(test::execute({sql})), restarted.run(test::execute({sql}))) << sql;
    EXPECT_EQ(steady.executor().status().chain, restarted.executor().status().chain) << sql;
  }
  EXPECT_TRUE(exceeds_quota(steady));
}

}  // namespace
}  // namespace rq::executor
