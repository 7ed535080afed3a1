#include "executor/settings.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

test::Entry raise(Index index, std::uint32_t level) {
  pb::Proposal proposal;
  proposal.set_apply_rules(level);
  test::Entry entry = test::entry_of(index, {});
  entry.proposals.push_back(proposal.SerializeAsString());
  return entry;
}

TEST(ApplyRules, ANewDirectoryBeginsWithTheNewest) {
  test::Rig rig;
  rig.open();
  EXPECT_EQ(rig.executor().status().apply_rules, kNewestApplyRules);
}

TEST(ApplyRules, AnOlderClusterGoesOverByAnEntryAndStaysThere) {
  test::Rig rig;
  rig.options().apply_rules = 1;
  rig.open();
  rig.apply({test::execute({"CREATE TABLE t(v)", "PRAGMA recursive_triggers=ON"})});
  EXPECT_EQ(rig.executor().status().apply_rules, 1u);
  ASSERT_TRUE(rig.apply_entry(raise(rig.next(), 2), false));
  EXPECT_EQ(rig.executor().status().apply_rules, 2u);
  rig.reopen();
  EXPECT_EQ(rig.executor().status().apply_rules, 2u);
  ASSERT_TRUE(rig.apply_entry(raise(rig.next(), 1), false));  // of a leader that hadn't heard of it
  rig.apply({test::execute({"INSERT INTO t VALUES(1)"})});
  rig.reopen();
  EXPECT_EQ(rig.executor().status().apply_rules, 2u);
  EXPECT_EQ(rig.run(test::query({"PRAGMA recursive_triggers"})),
            R"({"columns":["recursive_triggers"],"types":["integer"],"values":[[1]]})");
}

TEST(ApplyRules, WhatALaterVersionMeansIsRefused) {
  test::Rig rig;
  rig.open();
  const auto refused = rig.apply_entry(raise(rig.next(), kNewestApplyRules + 1), false);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, Errc::Unsupported);
  test::Rig later;
  later.options().apply_rules = kNewestApplyRules + 1;
  const auto opened = later.try_open();
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, Errc::Unsupported);
}

// A version that knows the first rules alone looks at the version of the lines.
TEST(ApplyRules, TheFirstVersionRefusesTheLedgerBehindThem) {
  ledger::Line line;
  EXPECT_EQ(ledger::encode(line)[5], 1);
  line.position.registers.settings = 0x3000007ff;
  EXPECT_EQ(ledger::encode(line)[5], 1);
  set_apply_rules(line.position.registers, 2);
  EXPECT_EQ(ledger::encode(line)[5], 2);
  const auto again = ledger::decode({ledger::encode(line).data(), ledger::kLineBytes});
  ASSERT_TRUE(again);
  EXPECT_EQ(apply_rules(again->position.registers), 2u);
}

}  // namespace
}  // namespace rq::executor
