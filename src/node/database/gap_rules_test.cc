#include "database/gap_rules.h"

#include <gtest/gtest.h>

#include "database/gap_messages.h"

namespace rq::database {
namespace {

using namespace std::chrono_literals;
using Step = GapPlan::Step;
using Check = store::CheckReport::State;

constexpr Index kScrub{10};

// Member 1 leads. All members are upgraded and have finished a scrub.
class GapRulesTest : public ::testing::Test {
 protected:
  void voters_have(std::initializer_list<std::uint64_t> hashes) {
    for (const std::uint64_t hash : hashes) add(hash).voter = true;
  }
  GapMember& add(std::uint64_t hash) {
    facts_.members.push_back({.id = RaftId{facts_.members.size() + 1},
                              .responds = true,
                              .open = true,
                              .engine = 7,
                              .applied = Index{20},
                              .scrub = {kScrub, hash},
                              .takes_orders = true});
    return facts_.members.back();
  }
  GapMember& member(std::size_t id) { return facts_.members.at(id - 1); }
  void checked(std::size_t id, Check state) { member(id).check = {kScrub, state, {}}; }
  void copied(std::size_t id, std::uint64_t hash) {
    member(id).scrub = {};
    member(id).check = {};
    member(id).copy = {.copied = {kScrub, hash}};
  }
  void elect(std::uint64_t id) {
    facts_.leader = RaftId{id};
    rules_ = GapRules(10s);
  }
  static std::pair<Step, std::uint64_t> step(Step step, std::uint64_t member = 0) { return {step, member}; }
  std::pair<Step, std::uint64_t> next() {
    rules_.update(facts_);
    return {rules_.plan().step, rules_.plan().member.value};
  }

  GapFacts facts_{.leader = RaftId{1}};
  GapRules rules_{10s};
  SteadyTime now_{1h};
};

TEST_F(GapRulesTest, WithoutAGapDifferentFilesAreNotItsBusiness) {
  voters_have({5, 6, 7});
  for (GapMember& m : facts_.members) m.open = false;
  EXPECT_EQ(next(), step(Step::None));
  EXPECT_FALSE(rules_.mark_due(now_));
}

TEST_F(GapRulesTest, WaitsForEveryVoter) {
  voters_have({5, 5, 5});
  const GapMember ready = member(3);
  member(3).engine = 8;
  EXPECT_EQ(next(), step(Step::Wait, 3));
  (member(3) = ready).responds = false;
  EXPECT_EQ(next(), step(Step::Wait, 3));
  (member(3) = ready).quarantined = true;
  EXPECT_EQ(next(), step(Step::Wait, 3));
  (member(3) = ready).scrub.hash = 0;
  EXPECT_EQ(next(), step(Step::Scrubbing, 3));
  (member(3) = ready).scrub = {};
  member(3).applied = Index{9};
  EXPECT_EQ(next(), step(Step::Scrubbing, 3));
  member(3) = ready;
  facts_.joint = true;
  EXPECT_EQ(next(), step(Step::Wait));
}

TEST_F(GapRulesTest, EqualFilesCloseTheGapWithoutACheckOrCopy) {
  voters_have({5, 5, 5});
  member(2).scrub = {};  // it restarted
  EXPECT_EQ(next(), step(Step::Scrub));
  EXPECT_TRUE(rules_.mark_due(now_).value_or(pb::ProofMark()).scrub());
  EXPECT_FALSE(rules_.mark_due(now_));
  EXPECT_TRUE(rules_.mark_due(now_ + 10s));
  member(2).scrub = {kScrub, 5};
  EXPECT_EQ(next(), step(Step::Close));
  const pb::ProofMark mark = rules_.mark_due(now_ + 10s).value_or(pb::ProofMark());
  EXPECT_TRUE(mark.begin_chain());
  EXPECT_TRUE(store::knows_chain_after(mark, false, {kScrub, 4, 5}));
  EXPECT_FALSE(store::knows_chain_after(mark, false, {kScrub, 6, 6}));
  EXPECT_FALSE(store::knows_chain_after(mark, true, {})) << "a member that was not compared opens a gap";
}

TEST_F(GapRulesTest, CopiesCountTowardTheMajorityUnderANewLeader) {
  voters_have({5, 6, 7});
  EXPECT_EQ(next(), step(Step::Check, 1));
  checked(1, Check::Passed);
  EXPECT_EQ(next(), step(Step::Copy, 3));
  EXPECT_EQ(rules_.plan().order.source, RaftId{1});
  member(3).copy.copying = true;
  elect(2);
  EXPECT_EQ(next(), step(Step::Copying, 3));
  copied(3, 5);
  EXPECT_EQ(next(), step(Step::Transfer, 1));
  elect(1);
  EXPECT_EQ(next(), step(Step::Copy, 2));
  copied(2, 5);
  EXPECT_EQ(next(), step(Step::Scrub)) << "only a scrub closes the gap";
}

TEST_F(GapRulesTest, TheLargestGroupOutranksTheLeader) {
  voters_have({5, 6, 7, 6, 8});
  checked(2, Check::Running);
  EXPECT_EQ(next(), step(Step::Check, 2));
}

TEST_F(GapRulesTest, TriesEachVoterThenBlocksUntilTheNextScrub) {
  voters_have({5, 5, 6});
  add(7);  // a read replica is no candidate
  for (const std::size_t id : {1U, 2U, 3U}) {
    EXPECT_EQ(next(), step(Step::Check, id));
    checked(id, Check::Failed);
  }
  EXPECT_EQ(next(), step(Step::Blocked));
  EXPECT_EQ(next(), step(Step::Blocked));
  for (GapMember& m : facts_.members) m.scrub.index = Index{15};
  EXPECT_EQ(next(), step(Step::Check, 1));
  EXPECT_EQ(rules_.plan().check_number, Index{15});
}

TEST_F(GapRulesTest, AScrubDoesNotRestartALongCheck) {
  voters_have({5, 6});
  EXPECT_EQ(next(), step(Step::Check, 1));
  for (GapMember& m : facts_.members) m.scrub.index = Index{15};
  checked(1, Check::Passed);
  EXPECT_EQ(next(), step(Step::Copy, 2));
}

TEST_F(GapRulesTest, AFileThatCannotBeScrubbedIsReplaced) {
  voters_have({0, 6});
  member(1).scrub_failed = true;
  EXPECT_EQ(next(), step(Step::Check, 2));
}

TEST_F(GapRulesTest, AnAlarmWaitsForTheOperatorWhoseChoiceNeedsNoCheck) {
  voters_have({5, 6, 6});
  facts_.contradiction = true;
  EXPECT_EQ(next(), step(Step::Wait));
  checked(1, Check::Failed);
  rules_.trust_leader();
  EXPECT_EQ(next(), step(Step::Copy, 3));
  EXPECT_TRUE(rules_.plan().order.trusted);
}

TEST_F(GapRulesTest, AFailingMemberDoesNotDelayTheNextNorJoinIt) {
  voters_have({5, 6, 7});
  checked(1, Check::Passed);
  member(3).copy.error = "no space";
  EXPECT_EQ(next(), step(Step::Copy, 2));
  member(3).copy.error.clear();
  EXPECT_EQ(next(), step(Step::Copy, 2));
  copied(2, 5);
  member(3).copy.error = "no space";
  EXPECT_EQ(next(), step(Step::Wait, 3));
  EXPECT_TRUE(rules_.plan().reason.ends_with("no space"));
}

TEST_F(GapRulesTest, ReadReplicasFollowTheVoters) {
  voters_have({5, 5, 5});
  add(6);
  EXPECT_EQ(next(), step(Step::Close));
  for (const std::size_t id : {1U, 2U, 3U}) member(id).open = false;
  checked(1, Check::Passed);
  EXPECT_EQ(next(), step(Step::Copy, 4));
  member(4).engine = 8;
  EXPECT_EQ(next(), step(Step::None));
}

TEST_F(GapRulesTest, AnOlderVersionIsTheBaselineOnlyAsAMajority) {
  voters_have({5, 6, 6});
  member(2).takes_orders = member(3).takes_orders = false;
  EXPECT_EQ(next(), step(Step::Transfer, 3));
  member(2).scrub.hash = 7;
  checked(1, Check::Failed);
  EXPECT_EQ(next(), step(Step::Blocked));
}

TEST(GapMessages, AnOlderVersionIsToldTheBaselineAsTheAgreedScrub) {
  const GapPlan plan{.step = Step::Copy, .order = {.source = RaftId{2}, .scrub = {kScrub, 5}}};
  pb::ProofRequest older;
  add_order(plan, {.now = {Index{20}, {.engine = 7}}}, older);
  EXPECT_FALSE(older.has_copy());
  EXPECT_EQ(older.agreed_scrub().value(), 5U);
  EXPECT_EQ(older.agreed_scrub().engine(), 7U);
  pb::ProofRequest newer;
  add_order(plan, {.takes_orders = true}, newer);
  EXPECT_FALSE(newer.has_agreed_scrub());
  EXPECT_EQ(decode_order(newer.copy()).scrub, plan.order.scrub);
}

}  // namespace
}  // namespace rq::database
