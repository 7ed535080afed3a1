#include <gtest/gtest.h>

#include "replica/test_rig.h"

namespace rq::replica::test {
namespace {

// The leader's term begins at index 5.
class Queries : public DriverTest {
 protected:
  void elect(std::uint64_t commit) {
    start();
    engine->now.last_index = Index{5};
    engine->now.commit = Index{commit};
    become(raft::Role::Leader, 1, 2);
  }
  void query(std::uint64_t follower = 0) {
    driver.confirm_query([](const Result<Index>&) {}, clock.now() + 2s, RaftId{follower});
    run();
  }
  void confirm(const std::string& context, std::chrono::nanoseconds after = 0ns) {
    engine->say({.reads = {{engine->now.commit, context}}});
    run(after);
  }
  bool may_run(std::uint64_t applied, std::chrono::nanoseconds after) {
    return outputs.last_reads.at(0).may_run(engine->now.commit, Index{applied}, clock.now() + after);
  }
  bool needs_round(std::uint64_t follower) {
    const std::size_t before = outputs.served.size();
    query(follower);
    return outputs.served.size() == before;
  }
};

TEST_F(Queries, WaitBrieflyForTheCommitIndexAndAlwaysForTheTerm) {
  elect(9);
  query();
  confirm(engine->read_contexts.back());
  EXPECT_TRUE(may_run(9, 0ms));
  EXPECT_FALSE(may_run(8, 49ms));
  EXPECT_TRUE(may_run(5, 50ms));
  EXPECT_FALSE(may_run(4, 1h));

  query();
  confirm(engine->read_contexts.back(), 50ms);
  EXPECT_TRUE(may_run(5, 0ms)) << "the same write is still running";

  read();
  run();
  confirm(engine->read_contexts.back());
  EXPECT_FALSE(may_run(8, 1h)) << "a barrier";
}

TEST_F(Queries, AVoterAndTheLeaderAreAQuorumOfThree) {
  record.base_conf.learners = {RaftId{4}};
  elect(4);
  EXPECT_TRUE(needs_round(2)) << "nothing of this term is committed";
  engine->now.commit = Index{5};
  EXPECT_FALSE(needs_round(2));
  EXPECT_TRUE(needs_round(1));
  EXPECT_TRUE(needs_round(4));
}

TEST_F(Queries, AVoterAndTheLeaderAreNoQuorumOfFour) {
  record.base_conf.voters.emplace_back(RaftId{4});
  elect(5);
  EXPECT_TRUE(needs_round(2));
}

TEST_F(Queries, SlowRoundsOverlapAndConfirmOnlyEarlierReads) {
  elect(5);
  for (int i = 0; i < 8; ++i) {
    query();
    confirm(engine->read_contexts.back(), 2ms);
  }
  engine->read_contexts.clear();
  outputs.served.clear();
  for (int i = 0; i < 3; ++i) query();
  ASSERT_EQ(engine->read_contexts.size(), 3U);
  confirm(engine->read_contexts[1], 2ms);
  EXPECT_EQ(outputs.served.size(), 2U);
}

}  // namespace
}  // namespace rq::replica::test
