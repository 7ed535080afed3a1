#include "health/cluster.h"

#include <gtest/gtest.h>

#include <functional>
#include <vector>

#include "base/strings.h"
#include "health/default_databases.h"
#include "health/test_cluster.h"

namespace rq::health {
namespace {

TEST(NeedingSelf, NamesTheDatabasesWhoseOtherVotersAreNoCurrentQuorum) {
  const std::vector<std::pair<std::string, std::function<void(TestCluster&)>>> cases = {
      {"", [](TestCluster&) {}},
      {"", [](TestCluster& test) { test.copy(1).set_current(false); }},
      {"", [](TestCluster& test) { test.member(3).status = nullptr; }},  // an earlier release
      {"main, shop", [](TestCluster& test) { test.stop(3); }},
      {"shop", [](TestCluster& test) { test.copy(3).set_current(false); }},
      {"shop", [](TestCluster& test) { test.copy(3).set_last_index(99); }},
      {"shop", [](TestCluster& test) { test.copy(3).set_leader("n1"); }},
      {"shop", [](TestCluster& test) { test.shop(3).clear_copy(); }},
      {"shop", [](TestCluster& test) { test.copy(3).mutable_voters()->RemoveLast(); }},  // a new copy of n3
      {"shop", [](TestCluster& test) { test.copy(2).mutable_voters()->RemoveLast(); }},  // two voters
      {"shop", [](TestCluster& test) { test.copy(2).set_leads(false); }},
      {"shop", [](TestCluster& test) { test.shop(1).set_state("recovering"); }},
      {"new", [](TestCluster& test) { TestCluster::add_database(test.node(2), "new"); }}};
  for (std::size_t i = 0; i < cases.size(); ++i) {
    TestCluster test;
    cases[i].second(test);
    EXPECT_EQ(joined(needing_self(test.cluster, test.node(1))), cases[i].first) << "case " << i;
  }
}

TEST(QuorumAdvantage, IsThatOfTheFullestDiskInTheBestQuorum) {
  constexpr std::int64_t kGiB = TestCluster::kGiB;
  TestCluster test;
  const auto advantage = [&test](std::int64_t second, std::int64_t third) {
    test.member(2).room_advantage = second;
    test.member(3).room_advantage = third;
    return quorum_advantage(test.cluster, test.shop(1));
  };
  EXPECT_EQ(advantage(-kGiB, 5 * kGiB), 0);
  EXPECT_EQ(advantage(-kGiB, -5 * kGiB), -kGiB);
  EXPECT_EQ(advantage(kGiB, 5 * kGiB), kGiB - test.node(1).disk().reserve());
  EXPECT_EQ(advantage(1000, 2000), 0);
  test.stop(3);
  EXPECT_EQ(advantage(-kGiB, 0), -kGiB);
}

TEST(RoomierLeader, IsChosenOnlyIfAQuorumHasSpace) {
  TestCluster test;
  test.copy(1).set_leads(true);
  test.member(3).room_advantage = 2 * TestCluster::kGiB;
  test.node(1).mutable_disk()->set_room(-1);
  EXPECT_EQ(roomier_leader(test.cluster, test.shop(1)), "");
  test.member(2).room_advantage = TestCluster::kGiB;
  EXPECT_EQ(roomier_leader(test.cluster, test.shop(1)), "n3");
  test.node(1).mutable_disk()->set_room(1);
  EXPECT_EQ(roomier_leader(test.cluster, test.shop(1)), "");
}

TEST(BetterLeader, IsCurrentHealthyAndWilling) {
  TestCluster test;
  for (const std::size_t number : {1U, 2U, 3U}) {
    test.copy(number).set_leads(number == 1);
    test.copy(number).set_leader("n1");
  }
  const auto chosen = [&test] { return better_leader(test.cluster, test.shop(1), test.node(1)); };
  test.copy(3).set_applied_index(1);
  EXPECT_EQ(chosen(), "n3");
  test.node(3).set_avoids_leading(true);
  EXPECT_EQ(chosen(), "n2");
  test.copy(2).set_last_index(99);
  EXPECT_EQ(chosen(), "");
  test.copy(2).set_last_index(100);
  test.copy(2).set_current(false);  // it is shutting down
  EXPECT_EQ(chosen(), "");
  test.copy(2).set_current(true);
  test.node(2).mutable_disk()->set_room(0);
  EXPECT_EQ(chosen(), "");
}

TEST(DefaultDatabases, ANodeDissentsIfItWouldServeTheUserElsewhere) {
  pb::health::Access access;
  access.add_users()->set_name("ada");
  access.mutable_users(0)->set_database("shop");
  DefaultDatabases others;
  others.set({{"n2", std::make_shared<DefaultDatabases::Users>(access)}});
  EXPECT_FALSE(others.only_main());
  EXPECT_EQ(others.dissenter("ada", "shop"), "");
  EXPECT_EQ(others.dissenter("ada", ""), "n2");
  EXPECT_EQ(others.dissenter("new", "shop"), "");
  access.set_admits_strangers(true);
  others.set({{"n2", std::make_shared<DefaultDatabases::Users>(access)}});
  EXPECT_EQ(others.dissenter("new", "shop"), "n2");
  EXPECT_EQ(others.dissenter("new", ""), "");
}

}  // namespace
}  // namespace rq::health
