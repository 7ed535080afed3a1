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

class Leases : public Queries {
 protected:
  void obtain(std::chrono::nanoseconds round_trip = 0ns) {
    query();
    confirm(engine->read_contexts.back(), round_trip);
  }
  bool has_lease() {
    const std::size_t before = outputs.served.size();
    driver.confirm_query([](const Result<Index>&) {}, clock.now() + 2s, {}, Confirmation::LeaseOrQuorum);
    return outputs.served.size() > before;
  }
};

TEST_F(Leases, LastFromTheStartOfTheRoundAndOnlyOnRequest) {
  elect(5);
  EXPECT_FALSE(has_lease());
  obtain(20ms);
  EXPECT_TRUE(needs_round(0));
  clock.advance(29ms);
  EXPECT_TRUE(has_lease());
  clock.advance(1ms);
  EXPECT_FALSE(has_lease()) << "although the driver has not run since";
}

TEST_F(Leases, AreRenewedOnceAndOnlyByReads) {
  elect(5);
  obtain();
  engine->read_contexts.clear();
  run(24ms);
  EXPECT_TRUE(has_lease());
  run(2ms);
  EXPECT_TRUE(engine->read_contexts.empty());
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(has_lease());
    run();
  }
  ASSERT_EQ(engine->read_contexts.size(), 1U);
  confirm(engine->read_contexts.back());
  run(49ms);
  EXPECT_TRUE(has_lease());
}

TEST_F(Leases, EndWithTheTermAndBeforeAMembershipChange) {
  elect(5);
  obtain();
  become(raft::Role::Leader, 1, 3);
  EXPECT_FALSE(has_lease());
  obtain();
  EXPECT_TRUE(has_lease());
  driver.remove("n3", clock.now() + 1s, note_conf());
  EXPECT_FALSE(has_lease());
}

TEST_F(Leases, ANewLeaderWaits) {
  elect(4);
  EXPECT_EQ(driver.commits_from(), clock.now() + kLeaseWait);
  run(64ms);
  EXPECT_EQ(driver.next_deadline(), clock.now() + 1ms);
  run(1ms);
  EXPECT_FALSE(driver.commits_from());
}

TEST_F(Leases, TheOnlyVoterDoesNotWait) {
  record.base_conf.voters = {RaftId{1}};
  elect(4);
  EXPECT_FALSE(driver.commits_from());
}

TEST(ReadLease, EitherClockEndsIt) {
  const LeaseTime began{SteadyTime(1h), WallTime(1h)};
  ReadLease lease;
  lease.extend(began);
  EXPECT_EQ(lease.left({began.steady + 10ms, began.wall + 20ms}), 30ms);
  EXPECT_LE(lease.left({began.steady, began.wall + 1s}), 0ms) << "the machine was suspended";
  EXPECT_LE(lease.left({began.steady + 1s, began.wall}), 0ms);
  EXPECT_LE(lease.left({began.steady, began.wall - 1s}), 0ms) << "the clock was set back";
}

}  // namespace
}  // namespace rq::replica::test
