// One case per rule. tests/cluster/recovery_random_test.py searches for more with real processes.
#include "cluster/recovery_rules.h"

#include <gtest/gtest.h>

namespace rq::cluster {
namespace {

using Kind = RecoveryStep::Kind;
using Stage = RecoveryReport::Stage;

constexpr std::uint64_t kOriginal = 11;
constexpr std::uint64_t kRecovered = 21;

replica::LogOutline log_until(std::uint64_t index) {
  const replica::LogPoint last{Term{2}, Index{index}};
  return {.last = last, .committed = last, .term_starts = {{Term{2}, Index{2}}}};
}

RecoveryReport empty() { return {.stage = Stage::Pending}; }

RecoveryReport recovered(std::uint64_t index) {
  return {.stage = Stage::Recovered,
          .number = 1,
          .cluster = kRecovered,
          .log = log_until(index),
          .lineage = {kOriginal},
          .voters = {"a", "b", "c"}};
}

// A member of the original cluster.
RecoveryReport original(Stage stage, std::uint64_t index) {
  RecoveryReport report = recovered(index);
  report.stage = stage;
  report.number = 0;
  report.cluster = kOriginal;
  return report;
}

// A member of the recovered cluster, which has been running.
RecoveryReport resumed(Stage stage, std::uint64_t index) {
  RecoveryReport report = recovered(index);
  report.stage = stage;
  report.lineage.push_back(kRecovered);
  return report;
}

RecoveryReport with_leader(RecoveryReport report) {
  report.has_leader = true;
  return report;
}

RecoveryPeer up(RecoveryReport report) { return {.report = std::move(report)}; }
RecoveryPeer down() { return {.error = "connection refused"}; }
RecoveryPeer overdue() { return {.error = "connection refused", .overdue = true}; }

RecoveryFacts facts(RecoveryReport a, RecoveryPeer b, RecoveryPeer c) {
  const std::uint32_t next = a.stage == Stage::Pending ? a.number + 1 : a.number;
  return {.file = {{"a", "h:1"}, {"b", "h:2"}, {"c", "h:3"}},
          .self = "a",
          .own = std::move(a),
          .next_number = next,
          .peers = {{"b", std::move(b)}, {"c", std::move(c)}}};
}

RecoveryStep step(RecoveryReport a, RecoveryPeer b, RecoveryPeer c) {
  return next_recovery_step(facts(std::move(a), std::move(b), std::move(c)));
}

testing::AssertionResult waits(const RecoveryStep& step, std::string_view why) {
  if (step.kind == Kind::Wait && step.why.find(why) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "step " << static_cast<int>(step.kind) << ": " << step.why;
}

TEST(RecoveryRules, EmptyNodesStartAnEmptyDatabaseOnlyIfAllAreEmpty) {
  EXPECT_TRUE(waits(step(empty(), up(empty()), overdue()), "waiting for c (connection refused)"));
  EXPECT_TRUE(waits(step(empty(), up(empty()), up(original(Stage::Running, 9))), "c has the newest data"));
  EXPECT_EQ(step(empty(), up(empty()), up(recovered(9))).kind, Kind::Enter);
  EXPECT_EQ(step(empty(), up(empty()), up(empty())).kind, Kind::ApplyEmpty);
}

TEST(RecoveryRules, OnlyTheNewestLogMayRequestVotes) {
  const RecoveryStep stale = step(recovered(5), up(recovered(5)), up(recovered(9)));
  EXPECT_EQ(stale.kind, Kind::Start);
  EXPECT_EQ(stale.floor, log_until(9).last);
}

TEST(RecoveryRules, AQuorumOfTheEarlierVotersStartsAfterTheGracePeriod) {
  EXPECT_TRUE(waits(step(recovered(5), up(recovered(9)), down()), "waiting for c"));
  EXPECT_EQ(step(recovered(5), up(recovered(9)), overdue()).kind, Kind::Start);
  EXPECT_TRUE(waits(step(recovered(5), up(empty()), overdue()), "waiting for c"));
  RecoveryReport of_five = recovered(9);
  of_five.voters = {"a", "b", "c", "d", "e"};
  EXPECT_TRUE(waits(step(recovered(5), up(of_five), overdue()), "waiting for c"));
}

TEST(RecoveryRules, AQuorumMustHaveTheFile) {
  const RecoveryPeer without = up(original(Stage::Running, 5));
  EXPECT_TRUE(waits(step(recovered(9), without, without), "waiting for b, c to be restarted"));
  EXPECT_EQ(step(recovered(9), up(recovered(5)), without).kind, Kind::Start);
}

TEST(RecoveryRules, CommittedEntriesAreNeverOverwritten) {
  RecoveryReport fork = recovered(5);
  fork.lineage.push_back(99);
  EXPECT_TRUE(waits(step(recovered(9), up(fork), up(recovered(9))), "b has committed writes that a lacks"));
  RecoveryReport higher_term = recovered(5);
  higher_term.log.last.term = Term{3};
  higher_term.log.term_starts.insert(higher_term.log.term_starts.begin(), higher_term.log.last);
  EXPECT_TRUE(waits(step(recovered(9), up(higher_term), up(empty())), "a has committed writes that b lacks"));
}

TEST(RecoveryRules, AnUncommittedTailMayBeOverwritten) {
  RecoveryReport tail = recovered(20);
  tail.log.committed = log_until(5).last;
  EXPECT_EQ(step(tail, up(with_leader(resumed(Stage::Running, 9))), down()).kind, Kind::Start);
}

TEST(RecoveryRules, ALateNodeKeepsWritesThatTheClusterLacks) {
  EXPECT_TRUE(waits(step(recovered(20), up(with_leader(resumed(Stage::Running, 9))), down()),
                    "this node has committed writes"));
}

TEST(RecoveryRules, ANonVoterWithNewerDataStopsTheRecovery) {
  RecoveryFacts in = facts(recovered(5), up(recovered(5)), up(recovered(9)));
  in.file[2].non_voter = true;
  EXPECT_TRUE(waits(next_recovery_step(in), "the non-voter c has committed writes"));
  in.peers["c"] = overdue();
  in.own.voters.clear();
  EXPECT_EQ(next_recovery_step(in).kind, Kind::Start);
}

TEST(RecoveryRules, NoSecondClusterStartsBesideOneWithALeader) {
  EXPECT_TRUE(waits(step(recovered(9), up(recovered(9)), up(with_leader(original(Stage::Running, 9)))),
                    "c still runs in a cluster that has a leader"));
}

TEST(RecoveryRules, AWipedNodeDoesNotTakeItsFormerPlace) {
  const RecoveryReport running = resumed(Stage::Running, 9);
  EXPECT_EQ(step(empty(), up(with_leader(running)), down()).kind, Kind::Join);
  EXPECT_EQ(step(empty(), up(running), up(running)).kind, Kind::Wait);
  EXPECT_TRUE(waits(step(empty(), up(resumed(Stage::Pending, 9)), up(empty())), "waiting for b to apply"));
}

TEST(RecoveryRules, ARepeatedFileIsAppliedOnlyIfTheQuorumIsLost) {
  const RecoveryReport own = resumed(Stage::Pending, 9);
  EXPECT_EQ(step(own, up(with_leader(resumed(Stage::Running, 9))), down()).kind, Kind::Ignore);
  EXPECT_EQ(step(own, up(own), overdue()).kind, Kind::Ignore);
  EXPECT_TRUE(waits(step(own, up(empty()), overdue()), "waiting for c"));
  const RecoveryStep again = step(own, up(empty()), up(empty()));
  EXPECT_EQ(again.kind, Kind::Apply);
  EXPECT_EQ(again.number, 2U);
}

TEST(RecoveryRules, AFileThatRestatesTheMembershipIsIgnoredWhileTheClusterRuns) {
  const RecoveryReport own = original(Stage::Pending, 5);
  const RecoveryStep ignored = step(own, up(original(Stage::Running, 9)), overdue());
  EXPECT_EQ(ignored.kind, Kind::Ignore);
  EXPECT_EQ(ignored.floor, log_until(9).committed);
  EXPECT_EQ(step(own, up(own), up(own)).kind, Kind::Apply);
  EXPECT_EQ(step(own, up(recovered(5)), down()).kind, Kind::Apply);
}

TEST(RecoveryRules, NodesOfAnOlderVersionCountOnlyAsMembersOfTheSameRecovery) {
  const RecoveryPeer member = up({.stage = Stage::OlderVersion, .number = 1});
  EXPECT_EQ(step(resumed(Stage::Pending, 9), member, member).kind, Kind::Ignore);
  EXPECT_EQ(step(recovered(9), member, member).kind, Kind::Start);
  EXPECT_TRUE(waits(step(empty(), up(empty()), member), "c (runs an older version"));
}

}  // namespace
}  // namespace rq::cluster
