#include "cluster/membership.h"

#include <gtest/gtest.h>

#include "cluster/test_peers.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;

replica::MembershipRecord record_of(std::initializer_list<std::uint64_t> ids) {
  replica::MembershipRecord record{.cluster_id = 7};
  for (const std::uint64_t id : ids)
    record.members.put({.raft_id = RaftId{id}, .node_id = "n" + std::to_string(id), .raft_addr = std::to_string(id)});
  return record;
}

class MembershipTest : public testing::Test {
 protected:
  StillClock clock_;
  Membership membership_{{.raft_id = RaftId{1}, .node_id = "n1"}, clock_};
};

TEST_F(MembershipTest, TellsWhenThisNodeWasRemovedAndForgetsItWhenItReturns) {
  EXPECT_TRUE(membership_.set(record_of({2}), {}));  // not one yet
  EXPECT_FALSE(membership_.removed_at());
  EXPECT_TRUE(membership_.set(record_of({1, 2}), {}));
  EXPECT_FALSE(membership_.set(record_of({2}), {}));
  EXPECT_EQ(membership_.removed_at(), clock_.now());
  EXPECT_TRUE(membership_.set(record_of({2, 3}), {}));  // said once
  EXPECT_TRUE(membership_.removed_at());
  EXPECT_TRUE(membership_.set(record_of({1, 2}), {}));
  EXPECT_FALSE(membership_.removed_at());
}

TEST_F(MembershipTest, ALeaderCountsAsOneBeforeItsAddressIsKnown) {
  const auto change = membership_.set_leader(RaftId{2});
  ASSERT_TRUE(change);
  EXPECT_FALSE(change->now);
  EXPECT_TRUE(membership_.has_leader());
  EXPECT_FALSE(membership_.leader());
  membership_.set(record_of({1, 2}), {});
  ASSERT_TRUE(membership_.leader());
  EXPECT_EQ(membership_.leader()->member.node_id, "n2");
  EXPECT_FALSE(membership_.leads());
  EXPECT_FALSE(membership_.set_leader(RaftId{2}));
  const auto own = membership_.set_leader(RaftId{1});
  ASSERT_TRUE(own && own->before);
  EXPECT_EQ(own->before->node_id, "n2");
  EXPECT_TRUE(membership_.leads());
}

TEST_F(MembershipTest, TheClusterIdAuthenticatesOnlyUntilThereIsASecret) {
  replica::MembershipRecord record = record_of({1, 2});
  membership_.set(record, {});
  EXPECT_TRUE(membership_.is_member(7, RaftId{2}));
  record.secret = {.peer_key = 8, .session_key = 9, .baton_key = 10};
  membership_.set(record, {});
  EXPECT_FALSE(membership_.is_member(7, RaftId{2}));
  EXPECT_FALSE(membership_.is_member(10, RaftId{2}));
  EXPECT_TRUE(membership_.is_member(8, RaftId{2}));
}

TEST_F(MembershipTest, WaitsEndWithTheirDeadlineTheirConditionOrTheNode) {
  EXPECT_FALSE(membership_.wait_until(clock_.now(), [] { return false; }));
  EXPECT_TRUE(membership_.wait_until(clock_.now(), [] { return true; }));
  membership_.stop_waits();
  EXPECT_TRUE(membership_.stopping());
  EXPECT_FALSE(membership_.wait_until(clock_.now() + 1h, [] { return true; }));
}

}  // namespace
}  // namespace rq::cluster
