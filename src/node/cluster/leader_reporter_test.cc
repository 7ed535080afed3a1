#include "cluster/leader_reporter.h"

#include <gtest/gtest.h>

#include "cluster/membership.h"
#include "cluster/test_peers.h"

namespace rq::cluster {
namespace {

using discovery::LeaderKey;
using discovery::LeaderNote;

constexpr std::uint64_t kCluster = 7, kRecovered = 5;

class Reporting : public ::testing::Test {
 protected:
  Reporting() {
    replica::MembershipRecord record{.cluster_id = kCluster, .earlier = {kRecovered}};
    record.members.put(self);
    record.members.put({.raft_id = RaftId{2}, .node_id = "n2", .raft_addr = "b:2"});
    view.set(record, {.voters = {RaftId{1}, RaftId{2}}, .learners = {}});
  }
  KeyDuty duty(const LeaderNote& note) { return duty_of(view, LeaderKey::Found{note, "1"}); }

  const replica::Member self{.raft_id = RaftId{1}, .node_id = "n1", .raft_addr = "a:2", .api_addr = "a:1"};
  StillClock clock;
  Membership view{self, clock};
};

TEST_F(Reporting, TheKeyNamesThePresentLeader) {
  EXPECT_EQ(duty_of(view, std::nullopt), KeyDuty::Create);
  EXPECT_EQ(duty({"n1", "http://a:1", "a:2", kCluster}), KeyDuty::Nothing);
  EXPECT_EQ(duty({"n1", "https://a:1", "a:2", kCluster}), KeyDuty::Replace);
  EXPECT_EQ(duty({"n2", "http://b:1", "b:2", kCluster}), KeyDuty::Replace);
  EXPECT_EQ(duty({"n9", "http://x:1", "x:2", kRecovered}), KeyDuty::Replace);
  EXPECT_EQ(duty({"n1", "http://a:1", "a:2", 8}), KeyDuty::Replace);  // it was emptied, and founded anew
}

TEST_F(Reporting, AnotherClustersKeyStays) {
  EXPECT_EQ(duty({"n1", "http://x:1", "x:2", 8}), KeyDuty::Leave);
  EXPECT_EQ(duty({"n2", "http://b:1", "b:2", 8}), KeyDuty::Leave);
  EXPECT_EQ(duty({"n1", "http://x:1", "x:2", 0}), KeyDuty::Leave);
}

TEST_F(Reporting, AKeyOfRqliteIsOursWhenItNamesAMember) {
  EXPECT_EQ(duty({"n1", "http://a:1", "a:2", 0}), KeyDuty::Replace);
  EXPECT_EQ(duty({"old", "http://b:1", "b:2", 0}), KeyDuty::Replace);
}

}  // namespace
}  // namespace rq::cluster
