#include "cluster/join_rules.h"

#include <gtest/gtest.h>

namespace rq::cluster {
namespace {

constexpr std::uint64_t kCluster = 77;

replica::Member member(std::uint64_t raft_id, const std::string& node_id, const std::string& addr) {
  return {.raft_id = RaftId{raft_id}, .node_id = node_id, .raft_addr = addr, .api_addr = addr + "0"};
}

// The leader n1, a follower n2 and a read replica n3; n4 asks.
JoinFacts facts() {
  JoinFacts out{.joiner = member(4, "n4", "d:4"), .leader = member(1, "n1", "a:1"), .cluster_id = kCluster};
  out.members.put(out.leader);
  out.members.put(member(2, "n2", "b:2"));
  replica::Member reads = member(3, "n3", "c:3");
  reads.read_replica = true;
  out.members.put(reads);
  return out;
}

TEST(JudgeJoin, LetsANewNodeIn) {
  const Result<Admission> admission = judge_join(facts());
  ASSERT_TRUE(admission);
  EXPECT_EQ(admission->member, facts().joiner);
  EXPECT_FALSE(admission->known);
  EXPECT_FALSE(admission->replaces);
}

TEST(JudgeJoin, ANewNodeEvictsNoLiveMember) {
  for (const replica::Member& joiner : {member(4, "n2", "d:4"), member(4, "n4", "b:2")}) {
    JoinFacts in = facts();
    in.joiner = joiner;
    in.live = {RaftId{3}};
    EXPECT_TRUE(judge_join(in));
    in.live = {RaftId{2}};
    const Result<Admission> admission = judge_join(in);
    ASSERT_FALSE(admission);
    EXPECT_NE(admission.error().detail.find("the running member n2 at b:2"), std::string::npos);
  }
  JoinFacts in = facts();
  in.joiner = member(4, "n1", "d:4");
  EXPECT_FALSE(judge_join(in));
}

TEST(JudgeJoin, RefusesAVersionThatTheSecretWouldLockOut) {
  JoinFacts in = facts();
  in.lacks_secret = true;
  EXPECT_FALSE(judge_join(in));
}

TEST(JudgeJoin, RefusesAVersionThatWouldDropTheCatalog) {
  JoinFacts in = facts();
  in.lacks_databases = true;
  EXPECT_FALSE(judge_join(in));
}

TEST(JudgeJoin, RefusesTheDataOfAnotherCluster) {
  JoinFacts in = facts();
  in.data_of = kCluster + 1;
  const Result<Admission> admission = judge_join(in);
  ASSERT_FALSE(admission);
  EXPECT_EQ(admission.error(),
            (Error{Errc::BadRequest,
                   "node n4 has the data of another cluster, or of this one before it was recovered: start it with an "
                   "empty data directory"}));
  in.data_of = kCluster;
  EXPECT_TRUE(judge_join(in));
}

TEST(JudgeJoin, RefusesACopyOfANodeThatRunsElsewhere) {
  JoinFacts in = facts();
  in.joiner = member(2, "n2", "moved:2");
  in.heard_at = "b:2";
  const Result<Admission> admission = judge_join(in);
  ASSERT_FALSE(admission);
  EXPECT_EQ(admission.error(),
            (Error{Errc::BadRequest,
                   "node with ID n2, at moved:2, has the data of a node that is still connected from b:2; stop that "
                   "node if it is running; if it has moved, this resolves automatically"}));
  in.heard_at = "moved:2";
  EXPECT_TRUE(judge_join(in));
}

TEST(JudgeJoin, RefusesACopyOfTheLeaderItself) {
  JoinFacts in = facts();
  in.joiner = member(1, "n4", "d:4");
  const Result<Admission> admission = judge_join(in);
  ASSERT_FALSE(admission);
  EXPECT_EQ(admission.error().code, Errc::BadRequest);
  EXPECT_NE(admission.error().detail.find("still connected from a:1"), std::string::npos) << admission.error().detail;
}

TEST(JudgeJoin, AMemberStaysWhatItIs) {
  JoinFacts in = facts();
  in.joiner = member(3, "n3", "c:3");  // now asks to vote
  const Result<Admission> admission = judge_join(in);
  ASSERT_TRUE(admission);
  EXPECT_TRUE(admission->member.read_replica);
  EXPECT_TRUE(admission->known);
  EXPECT_FALSE(admission->replaces);
}

TEST(JudgeJoin, AnotherDataDirectoryUnderAKnownNodeIdReplacesIt) {
  JoinFacts in = facts();
  in.joiner = member(9, "n2", "b:2");
  const Result<Admission> admission = judge_join(in);
  ASSERT_TRUE(admission);
  EXPECT_TRUE(admission->replaces);
  EXPECT_FALSE(admission->known);
}

TEST(JudgeJoin, APlaceThatWasKeptForANodeIsTakenNotReplaced) {
  JoinFacts in = facts();
  replica::Member kept = member(2, "n2", "b:2");
  kept.api_addr.clear();
  in.members.put(kept);
  in.joiner = member(2, "n2", "x:2");
  const Result<Admission> admission = judge_join(in);
  ASSERT_TRUE(admission);
  EXPECT_FALSE(admission->replaces);
  EXPECT_FALSE(admission->known);
}

}  // namespace
}  // namespace rq::cluster
