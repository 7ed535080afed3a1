#include "database/proof_book.h"

#include <gtest/gtest.h>

namespace rq::database {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kEngine = 7;

// The book of member 1 of three voters.
class ProofBookTest : public ::testing::Test {
 protected:
  ProofBookTest() {
    for (const std::uint64_t id : {1u, 2u, 3u}) conf.voters.emplace_back(id);
    book.set_leading(true);
  }

  static ProofValue at(std::uint64_t index, std::uint64_t value) { return {Index{index}, {kEngine, value}}; }
  // Its chain at the index that was asked for.
  static ProofAnswer chain(std::uint64_t index, std::uint64_t value) {
    return {.now = at(index, value), .known = {at(index, value)}};
  }
  static ProofAnswer scrub(std::uint64_t index, std::uint64_t value) {
    return {.now = at(index, 1), .known = {at(index, 1)}, .scrub = at(index, value)};
  }

  void hear(std::uint64_t member, ProofAnswer answer) { book.heard(RaftId{member}, std::move(answer), now); }
  // All answer; true: somebody was found to be odd.
  bool round(ProofAnswer one, ProofAnswer two, ProofAnswer three) {
    book.begin_round(one.now.index, now);
    hear(1, std::move(one));
    hear(2, std::move(two));
    hear(3, std::move(three));
    return book.judge(conf, now);
  }
  ProofBook::Finding check(std::uint64_t index, std::uint64_t value, const ProofValue& scrub = {}) const {
    return book.check(
        kEngine, [&](Index asked) { return asked == Index{index} ? std::optional(value) : std::nullopt; }, scrub);
  }

  Metrics metrics;
  SteadyTime now{1h};
  raft::ConfState conf;
  ProofBook book{RaftId{1}, {}, metrics, now};
};

TEST_F(ProofBookTest, ANewLeaderCallsNobodySilentBeforeItHasWaited) {
  EXPECT_FALSE(book.is_silent(RaftId{2}, now + 1h));
  book.begin_round(Index{10}, now);
  now += 9s;
  hear(3, chain(10, 1));
  EXPECT_FALSE(book.is_silent(RaftId{2}, now));
  EXPECT_TRUE(book.is_silent(RaftId{2}, now + 1s));
  EXPECT_FALSE(book.is_silent(RaftId{3}, now + 1s));
  EXPECT_TRUE(book.is_silent(RaftId{3}, now + 10s));
}

TEST_F(ProofBookTest, WhatAMajorityHasIsAgreedAndTheOddOneIsToldOnce) {
  EXPECT_EQ(book.begin_round(Index{10}, now), std::vector<Index>{Index{10}});
  hear(1, chain(10, 5));
  EXPECT_FALSE(book.judge(conf, now));
  EXPECT_TRUE(book.agreed().empty());
  hear(2, chain(10, 5));
  EXPECT_FALSE(book.judge(conf, now));
  ASSERT_EQ(book.newest_agreed(8).chains.size(), 1u);
  hear(3, chain(10, 6));
  EXPECT_TRUE(book.judge(conf, now));
  EXPECT_FALSE(book.judge(conf, now));
  EXPECT_TRUE(book.last().at(RaftId{3}).odd());
  EXPECT_FALSE(book.alarm());
  EXPECT_FALSE(check(10, 5).differs);
  EXPECT_TRUE(check(10, 6).differs);
  EXPECT_FALSE(check(10, 0).differs);  // it doesn't know
  EXPECT_FALSE(check(11, 6).differs);
  // Healed: it agrees.
  EXPECT_FALSE(round(chain(11, 8), chain(11, 8), chain(11, 8)));
  EXPECT_FALSE(book.last().at(RaftId{3}).odd());
}

TEST_F(ProofBookTest, AFollowerHearsWhatIsAgreed) {
  book.set_leading(false);
  book.told({.chains = {at(10, 5)}, .scrub = at(9, 4)});
  EXPECT_TRUE(check(10, 6).differs);
  EXPECT_TRUE(check(10, 5, at(9, 3)).differs);
  EXPECT_TRUE(check(10, 5, at(9, 4)).proven);
  EXPECT_FALSE(check(11, 5, at(9, 4)).proven);   // a database that is equal may have another past
  EXPECT_FALSE(check(10, 5, at(9, 0)).differs);  // it is at it
  book.forget_agreed();
  EXPECT_FALSE(check(10, 6).differs);
}

TEST_F(ProofBookTest, NobodyCanTellIsAnAlarmUntilAMajorityAgrees) {
  round(chain(10, 5), chain(10, 6), chain(10, 7));
  ASSERT_TRUE(book.alarm());
  EXPECT_NE(book.alarm()->find("the write checksums of the nodes differ at index 10"), std::string::npos);
  round(chain(11, 8), chain(11, 8), chain(11, 8));
  EXPECT_FALSE(book.alarm());
}

TEST_F(ProofBookTest, WhoDoesNotAnswerIsWaitedForBeforeTheAlarm) {
  book.begin_round(Index{10}, now);
  hear(1, chain(10, 5));
  hear(2, chain(10, 6));
  book.judge(conf, now);
  EXPECT_FALSE(book.alarm());
  now += 6s;
  book.judge(conf, now);
  EXPECT_TRUE(book.alarm());
  book.set_leading(false);
  EXPECT_FALSE(book.alarm());
}

TEST_F(ProofBookTest, DatabasesAndChainsHaveAlarmsOfTheirOwn) {
  round(scrub(10, 5), scrub(10, 6), scrub(10, 7));
  ASSERT_TRUE(book.alarm());
  EXPECT_NE(book.alarm()->find("the database hashes"), std::string::npos);
  round(scrub(10, 5), scrub(10, 6), scrub(10, 7));  // the chains agree all the time
  EXPECT_TRUE(book.alarm());
  round(scrub(12, 5), scrub(12, 5), scrub(12, 5));
  EXPECT_FALSE(book.alarm());
}

TEST_F(ProofBookTest, AScrubUnderWayIsWaitedFor) {
  round(scrub(10, 0), scrub(10, 6), scrub(10, 7));
  now += 60s;
  round(scrub(10, 0), scrub(10, 6), scrub(10, 7));
  EXPECT_FALSE(book.alarm());
  round(scrub(10, 5), scrub(10, 6), scrub(10, 7));
  EXPECT_TRUE(book.alarm());
}

TEST_F(ProofBookTest, WhatAQuarantinedMemberSaidCountsNoMore) {
  book.begin_round(Index{10}, now);
  hear(1, chain(10, 5));
  hear(2, chain(10, 6));
  hear(2, {.quarantined = true});
  now += 6s;
  book.judge(conf, now);
  EXPECT_FALSE(book.alarm());
  EXPECT_EQ(book.successor(conf), RaftId{});
}

TEST_F(ProofBookTest, TheSuccessorIsAVoterThatAgreesAndIsFurthest) {
  conf.learners = {RaftId{4}};
  round(chain(10, 6), chain(10, 5), chain(10, 5));
  hear(3, chain(12, 5));
  hear(4, chain(20, 5));
  EXPECT_TRUE(book.last().at(RaftId{1}).odd());
  EXPECT_EQ(book.successor(conf), RaftId{3});
  book.set_members({RaftId{1}, RaftId{2}});
  EXPECT_EQ(book.successor(conf), RaftId{2});
}

TEST_F(ProofBookTest, ChainsBeginAnewWhenWhatDifferedWasWrittenOver) {
  round(chain(10, 5), chain(10, 6), chain(10, 7));
  EXPECT_FALSE(book.mark_due(1h, now)->begin_chain());  // only a scrub
  for (const std::uint64_t member : {1u, 2u, 3u}) hear(member, {.now = at(12, 4 + member), .scrub = at(12, 9)});
  book.judge(conf, now);
  EXPECT_TRUE(book.mark_due(1h, now)->begin_chain());
  EXPECT_FALSE(book.mark_due(1h, now));  // said already
  EXPECT_TRUE(book.mark_due(1h, now + 10s)->begin_chain());
}

TEST_F(ProofBookTest, MembersInAGapContradictNobody) {
  const auto in_gap = [](std::uint64_t hash) { return ProofAnswer{.now = at(10, 0), .scrub = at(10, hash)}; };
  EXPECT_FALSE(round(scrub(10, 5), in_gap(6), in_gap(7)));
  now += 6s;
  EXPECT_FALSE(round(scrub(10, 5), in_gap(6), in_gap(6)));
  EXPECT_FALSE(book.alarm());
  EXPECT_EQ(book.agreed_scrub().index, Index{});
  EXPECT_FALSE(round(scrub(10, 5), scrub(10, 5), in_gap(6)));
  EXPECT_EQ(book.agreed_scrub().index, Index{10});
  EXPECT_FALSE(check(10, 0, in_gap(6).comparable_scrub()).differs);
}

// The voters went to another engine and back. The read replica never did, and has yet to apply the closing entry.
TEST_F(ProofBookTest, AScrubFromAGapIsNotComparedAfterIt) {
  conf.learners = {RaftId{4}};
  ProofAnswer closed{.now = at(12, 1), .scrub = at(10, 5), .gap_until = Index{12}};
  ProofAnswer copy = closed;
  copy.copy_of = {RaftId{1}};
  hear(4, scrub(10, 6));
  EXPECT_FALSE(round(closed, copy, copy));
  EXPECT_FALSE(book.alarm());
}

TEST_F(ProofBookTest, AGapClosesOnlyAfterAScrubOfAllVoters) {
  round(chain(10, 5), chain(10, 5), chain(10, 0));
  EXPECT_EQ(book.plan_gap(conf, now).step, GapPlan::Step::Scrub);
  EXPECT_FALSE(book.mark_due(1h, now)->begin_chain());
  round(scrub(11, 9), scrub(11, 9), {.now = at(11, 0), .scrub = at(11, 9)});
  EXPECT_EQ(book.plan_gap(conf, now).step, GapPlan::Step::Close);
  EXPECT_EQ(book.mark_due(1h, now)->equal_hash(), 9u);
  EXPECT_EQ(book.plan_gap(conf, now + 20s).step, GapPlan::Step::Wait);  // nobody was heard for long
}

TEST_F(ProofBookTest, ScrubsComeByTheClockAndWhenThereIsReason) {
  EXPECT_FALSE(book.scrub_due(std::nullopt, now));
  now += 25h;
  EXPECT_FALSE(book.scrub_due(1h, now));  // somebody asked for one not long ago
  EXPECT_TRUE(book.scrub_due(std::nullopt, now));
  EXPECT_FALSE(book.scrub_due(std::nullopt, now));
  ProofAnswer copy = chain(10, 5);
  copy.copy_of = {RaftId{1}};
  round(chain(10, 5), copy, chain(10, 5));
  EXPECT_TRUE(book.scrub_due(1h, now));
  EXPECT_FALSE(book.scrub_due(1h, now));
  EXPECT_TRUE(book.scrub_due(1h, now + 5min));  // the copy is not compared yet
  ProofAnswer doubt = chain(11, 5);
  doubt.suspects = true;
  round(chain(11, 5), chain(11, 5), doubt);
  EXPECT_TRUE(book.scrub_due(1h, now));
  EXPECT_FALSE(book.scrub_due(1h, now));
}

TEST_F(ProofBookTest, ARequestedScrubThatAMemberSkippedIsRepeatedOnce) {
  book.scrub_requested(Index{11});
  round(scrub(11, 5), scrub(11, 5), scrub(10, 5));
  EXPECT_FALSE(book.mark_due(1s, now));  // member 3 has not applied it yet
  hear(3, {.now = at(11, 1), .scrub = at(10, 0)});
  EXPECT_FALSE(book.mark_due(1s, now));  // it is still busy
  hear(3, {.now = at(11, 1), .scrub = at(10, 5)});
  EXPECT_TRUE(book.mark_due(1s, now));
  EXPECT_FALSE(book.mark_due(1s, now));
}

TEST_F(ProofBookTest, AScrubCanBeRequestedBeforeTheFirstRound) {
  book.set_leading(false);
  book.scrub_requested(Index{11});
  book.set_leading(true);
  round(scrub(11, 5), scrub(11, 5), {.now = at(11, 1), .scrub = at(10, 5)});
  EXPECT_TRUE(book.mark_due(1s, now));
}

TEST_F(ProofBookTest, ARequestedScrubEndsWithTheLeadership) {
  book.scrub_requested(Index{11});
  book.set_leading(false);
  book.set_leading(true);
  round(scrub(11, 5), scrub(11, 5), {.now = at(11, 1), .scrub = at(10, 5)});
  EXPECT_FALSE(book.mark_due(1s, now));
}

// A large database: one disk takes 280 s, the other 460.
TEST_F(ProofBookTest, ScrubsThatTakeLongMeetEachOther) {
  conf.voters.resize(2);
  std::uint64_t begun[3] = {}, index = 100;  // of members 1 and 2
  SteadyTime since[3];
  const SteadyTime end = now + 30min;
  for (; now < end && book.agreed_scrub().index == Index{}; now += 1s, ++index) {
    for (const std::uint64_t member : {1u, 2u}) {
      const auto spent = static_cast<std::uint64_t>((now - since[member]) / 1s);
      const std::uint64_t takes = member == 1 ? 280 : 460;
      ProofAnswer answer = scrub(begun[member], begun[member] != 0 && spent >= takes ? 9 : 0);
      answer.scrub_done = std::min(spent, takes);
      if (member == 2) answer.copy_of = {RaftId{1}};
      hear(member, std::move(answer));
    }
    book.judge(conf, now);
    if (!book.scrub_due(0s, now)) continue;
    for (const std::uint64_t member : {1u, 2u}) {
      const bool busy = begun[member] != 0 && now - since[member] < (member == 1 ? 280s : 460s);
      if (!busy) begun[member] = index, since[member] = now;
    }
  }
  EXPECT_NE(book.agreed_scrub().index, Index{});
}

TEST_F(ProofBookTest, AnUnknownChainIsNobodysMeasure) {
  hear(1, chain(10, 0));
  book.trust(now);
  book.judge(conf, now);
  EXPECT_TRUE(book.newest_agreed(8).chains.empty());
  book.told({.chains = {at(10, 0)}, .scrub = {}});
  EXPECT_FALSE(check(10, 5).differs);
}

TEST_F(ProofBookTest, WithoutAnIntervalOnlyDoubtAsksForAScrub) {
  ProofBook quiet(RaftId{1}, {.scrub_interval = 0s}, metrics, now);
  quiet.set_leading(true);
  quiet.heard(RaftId{2}, {.copy_of = {RaftId{1}}}, now);
  EXPECT_FALSE(quiet.scrub_due(std::nullopt, now + 100h));
  quiet.heard(RaftId{2}, {.suspects = true}, now);
  EXPECT_TRUE(quiet.scrub_due(std::nullopt, now + 100h));
}

TEST_F(ProofBookTest, TheOperatorsWordCountsForAWhile) {
  round(chain(10, 5), chain(10, 6), chain(10, 7));
  ASSERT_TRUE(book.alarm());
  book.trust(now);
  round(chain(10, 5), chain(10, 6), chain(10, 7));
  EXPECT_FALSE(book.alarm());
  EXPECT_EQ(book.agreed().at(10), (ProofReport{kEngine, 5}));
  // A majority of others is nothing against it.
  round(chain(11, 5), chain(11, 6), chain(11, 6));
  EXPECT_EQ(book.agreed().at(11), (ProofReport{kEngine, 5}));
  now += 6min;
  round(chain(12, 5), chain(12, 6), chain(12, 6));
  EXPECT_EQ(book.agreed().at(12), (ProofReport{kEngine, 6}));
}

TEST_F(ProofBookTest, AfterTrustAMemberAwaitsComparisonUntilItEqualsTheTrustedNode) {
  const auto awaits = [this](std::uint64_t member) { return book.awaits_comparison(RaftId{member}, now); };
  book.trust(now);
  round(chain(9, 5), chain(9, 5), chain(9, 6));
  EXPECT_FALSE(awaits(1));
  EXPECT_FALSE(awaits(2));
  EXPECT_TRUE(awaits(3));
  // Equal chains, but the two others share a damaged page. A scrub in progress proves nothing.
  round(scrub(10, 5), scrub(10, 6), scrub(10, 6));
  EXPECT_TRUE(awaits(2));
  round(scrub(11, 0), scrub(11, 0), scrub(11, 6));
  EXPECT_TRUE(awaits(2));
  ProofAnswer of_trusted = chain(11, 1), of_other = chain(11, 1);
  of_trusted.copy_of = {RaftId{1}};
  of_other.copy_of = {RaftId{2}};
  round(scrub(11, 5), of_trusted, of_other);
  EXPECT_FALSE(awaits(2));
  EXPECT_TRUE(awaits(3));
  round(scrub(12, 5), scrub(12, 5), scrub(12, 5));
  EXPECT_FALSE(awaits(3));
}

TEST_F(ProofBookTest, OnlyWhoLeadsListens) {
  book.set_leading(false);
  hear(2, chain(10, 5));
  EXPECT_TRUE(book.last().empty());
}

}  // namespace
TEST_F(ProofBookTest, GoesOverToNewRulesOnceEachMemberKnowsThem) {
  const std::vector<RaftId> members{RaftId{1}, RaftId{2}, RaftId{3}};
  const auto say = [&](std::uint64_t member, std::uint32_t level) {
    hear(member, {.now = at(10, 5), .knows_apply_rules = level});
  };
  say(1, 3);
  say(2, 2);
  EXPECT_FALSE(book.apply_rules_due(members, 1, now));  // one was not heard yet
  say(3, 1);
  EXPECT_FALSE(book.apply_rules_due(members, 1, now));  // one is of the old version
  say(3, 2);
  EXPECT_FALSE(book.apply_rules_due(members, 1, now + 1min));  // and now they are silent
  EXPECT_EQ(book.apply_rules_due(members, 1, now), 2u);
  EXPECT_FALSE(book.apply_rules_due(members, 1, now));  // said already
  say(1, 3);
  EXPECT_FALSE(book.apply_rules_due(members, 2, now + 11s));
}

}  // namespace rq::database
