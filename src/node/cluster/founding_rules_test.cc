// One node, by hand. Whole networks: founding_rules_sim_test.cc.
#include "cluster/founding_rules.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;
using State = Standing::State;
using Silence = FoundingRules::Silence;
using Verdict = FoundingAnswer::Verdict;

replica::Member node(std::uint64_t number, std::uint64_t directory = 0) {
  const std::string name = "n" + std::to_string(number);
  return {.raft_id = RaftId{directory == 0 ? number : directory}, .node_id = name, .raft_addr = name + ":4002"};
}

class FoundingRulesTest : public ::testing::Test {
 protected:
  // n1, which is told these addresses of others.
  void start(std::size_t expect, std::vector<std::string> addresses, std::optional<Founding> promise = {},
             std::uint64_t cluster_id = 0) {
    rules_.emplace(
        FoundingRules::Settings{
            .self = node(1), .expect = expect, .promise = std::move(promise), .cluster_id = cluster_id},
        rng_);
    rules_->addresses_are(now_, std::move(addresses));
    work_ = rules_->take_work();
  }
  void is_there(const replica::Member& who, State state = State::Free, std::uint64_t cluster_id = 0,
                bool has_leader = false) {
    const Standing from{.node = who, .state = state, .cluster_id = cluster_id, .has_leader = has_leader};
    rules_->answered(now_, who.raft_addr, {}, {.from = from});
  }
  void silent(const std::string& addr, Silence how = Silence::Nobody, const std::string& why = "connection refused") {
    rules_->unanswered(now_, addr, how, why);
  }
  FoundingRules::Work work() {
    rules_->time_is(now_);
    return rules_->take_work();
  }
  // The claim that others are asked to promise themselves to.
  std::optional<Founding> claim() {
    for (const auto& question : work().questions)
      if (question.question.claim) return question.question.claim;
    return std::nullopt;
  }
  static Founding founding_by(std::uint64_t founder, std::uint64_t cluster_id = 5) {
    Founding out{.cluster_id = cluster_id, .founder = RaftId{founder}};
    for (const std::uint64_t i : {1, 2, 3}) out.members.push_back({RaftId{i}, node(i).node_id, node(i).raft_addr});
    return out;
  }
  Verdict verdict_on(const Founding& founding) {
    const Standing from{.node = node(founding.founder.value), .state = State::Promised};
    return rules_->asked(now_, {.from = from, .claim = founding}).verdict;
  }

  test::SeededRng rng_{1};
  SteadyTime now_{1h};
  std::optional<FoundingRules> rules_;
  FoundingRules::Work work_;
};

TEST_F(FoundingRulesTest, FoundsWithThePromisesOfAllOthersAndNotBefore) {
  start(3, {"n2:4002", "n3:4002"});
  is_there(node(2));
  EXPECT_FALSE(claim());
  is_there(node(3));
  const std::optional<Founding> claimed = claim();
  ASSERT_TRUE(claimed);
  EXPECT_EQ(claimed->members, founding_by(1).members);
  for (const std::uint64_t i : {2, 2, 3}) {
    EXPECT_FALSE(work().found);
    const Standing from{.node = node(i), .state = State::Promised};
    rules_->answered(now_, node(i).raft_addr, {.claim = claimed}, {.from = from, .verdict = Verdict::Granted});
  }
  const auto found = work().found;
  ASSERT_TRUE(found);
  EXPECT_EQ(found->cluster_id, claimed->cluster_id);
}

TEST_F(FoundingRulesTest, WaitsForWhoIsMissingAndSaysSo) {
  start(3, {"10.0.0.3:4002", "n2:4002"});
  is_there(node(2));
  silent("10.0.0.3:4002");
  EXPECT_EQ(rules_->waiting(), "waiting for 1 more of 3 nodes: have n1, n2; 10.0.0.3:4002: connection refused");
}

TEST_F(FoundingRulesTest, CountsAPromisedNodeButNotOneThatCannotBeCalled) {
  start(3, {"n2:4002", "n3:4002"});
  is_there(node(2), State::Promised);
  silent("n3:4002", Silence::Unknown, "bad certificate");
  (void)rules_->asked(now_, {.from = {.node = node(3)}});
  EXPECT_EQ(rules_->waiting(), "waiting for 1 more of 3 nodes: have n1, n2; n3:4002: bad certificate");
  is_there(node(3));
  EXPECT_EQ(rules_->waiting(), "waiting for n1 to found the cluster, have n1, n2, n3");
}

TEST_F(FoundingRulesTest, DeadAddressesHoldUpNobody) {
  start(3, {"n2:4002", "n3:4002", "old:4002", "off:4002"});
  is_there(node(2));
  is_there(node(3));
  EXPECT_FALSE(claim());  // somebody may still answer there
  silent("old:4002");
  silent("off:4002", Silence::Unknown, "i/o timeout");
  EXPECT_TRUE(claim());
}

TEST_F(FoundingRulesTest, AMemberThatAnswersEndsAllFounding) {
  start(3, {"n2:4002", "n3:4002", "n4:4002"});
  is_there(node(2));
  is_there(node(3));
  is_there(node(4), State::Member, 7);
  EXPECT_FALSE(claim());
  EXPECT_EQ(rules_->waiting(), "n4 belongs to a cluster without leader");
  EXPECT_EQ(verdict_on(founding_by(2)), Verdict::Refused);
  now_ += 2min;  // it was stopped, and its cluster is still there
  silent("n4:4002");
  is_there(node(2));
  is_there(node(3));
  EXPECT_FALSE(claim());
  is_there(node(4), State::Member, 7, true);
  now_ += 1s;
  EXPECT_EQ(work().join, "n4:4002");
}

TEST_F(FoundingRulesTest, AMemberThatIsHeardDuringAClaimEndsIt) {
  start(2, {"n2:4002"});
  is_there(node(2));
  const std::optional<Founding> claimed = claim();
  ASSERT_TRUE(claimed);
  is_there(node(3), State::Member, 7);
  rules_->answered(now_, "n2:4002", {.claim = claimed}, {.from = {.node = node(2)}, .verdict = Verdict::Granted});
  EXPECT_FALSE(work().found);
}

TEST_F(FoundingRulesTest, ANodeThatDoesNotSayHowItIsEndsFoundingWhileItRuns) {
  start(3, {"n2:4002", "n3:4002", "n4:4002"});
  is_there(node(2));
  is_there(node(3));
  silent("n4:4002", Silence::Unclear, "still starting");
  EXPECT_FALSE(claim());
  EXPECT_EQ(rules_->waiting(), "waiting for n4:4002: still starting");
  silent("n4:4002", Silence::OlderNode, "runs an older version");
  EXPECT_EQ(work().join, "");  // it was looked a moment ago
  now_ += 1s;
  EXPECT_EQ(work().join, "n4:4002");
  rules_->not_joined("no leader");
  silent("n4:4002");
  EXPECT_TRUE(claim());
}

TEST_F(FoundingRulesTest, ANodeThatBelongsToAClusterWithoutDataWaitsForThatCluster) {
  start(3, {"n2:4002", "n3:4002"}, {}, 7);
  is_there(node(2));
  is_there(node(3));
  EXPECT_FALSE(claim());
  EXPECT_EQ(verdict_on(founding_by(2)), Verdict::Refused);
  is_there(node(2), State::Member, 8, true);
  now_ += 1s;
  EXPECT_EQ(work().join, "");
  is_there(node(3), State::Member, 7, true);
  now_ += 1s;
  EXPECT_EQ(work().join, "n3:4002");
}

TEST_F(FoundingRulesTest, APromiseEndsByTheWordOfItsFounderAlone) {
  start(3, {});
  const Founding first = founding_by(2, 5), second = founding_by(3, 6);
  EXPECT_EQ(verdict_on(first), Verdict::Granted);
  EXPECT_EQ(verdict_on(first), Verdict::Granted);
  EXPECT_EQ(verdict_on(second), Verdict::Refused);
  EXPECT_EQ(rules_->promise(), first);
  const auto given_up = [&](std::uint64_t by, std::uint64_t cluster) {
    rules_->answered(now_, node(by).raft_addr, {.promised = cluster},
                     {.from = {.node = node(by), .state = State::Joins}, .given_up = true});
  };
  given_up(3, 5);
  given_up(2, 4);
  EXPECT_EQ(rules_->promise(), first);
  given_up(2, 5);
  EXPECT_EQ(rules_->promise(), std::nullopt);
  EXPECT_EQ(verdict_on(second), Verdict::Granted);
}

TEST_F(FoundingRulesTest, AFounderThatGaveUpSaysSo) {
  start(2, {"n2:4002"});
  is_there(node(2));
  const std::uint64_t claimed = claim().value().cluster_id;
  const auto given_up = [&] { return rules_->asked(now_, {.from = {.node = node(2)}, .promised = claimed}).given_up; };
  EXPECT_FALSE(given_up());
  now_ += 5s;
  (void)work();
  EXPECT_TRUE(given_up());
  EXPECT_EQ(rules_->waiting(), "waiting for n1 to found the cluster, have n1, n2; n2 (n2:4002) did not agree in time");
}

TEST_F(FoundingRulesTest, SaysWhatToDoWhenTheFounderLostItsDisk) {
  start(3, {"n2:4002", "n3:4002"}, founding_by(2));
  (void)work();
  silent("n2:4002");
  const std::string waits = "waiting for n2 (n2:4002) to found the cluster";
  EXPECT_EQ(rules_->waiting(), waits + "; n2:4002: connection refused");
  is_there(node(2, 22));
  EXPECT_EQ(rules_->waiting(), waits);  // an old message may have come late
  now_ += 10s;
  is_there(node(2, 22));
  EXPECT_EQ(rules_->waiting(),
            "n2 was to found the cluster and has lost its data directory: waiting for n3 (n3:4002), which may have the "
            "cluster's data");
  const std::string advice =
      "n2 was to found the cluster and has lost its data directory: nothing is stored yet, so "
      "empty the data directories of ";
  is_there(node(3), State::Promised);
  EXPECT_EQ(rules_->waiting(), advice + "n1, n3 and start them again");
  now_ += 6s;
  is_there(node(2, 22));
  is_there(node(3, 33));  // that was done there
  EXPECT_EQ(rules_->waiting(), advice + "n1 and start them again");
}

TEST_F(FoundingRulesTest, TellsThatTooFewAreExpected) {
  start(2, {"n2:4002", "n3:4002", "n4:4002"});
  is_there(node(2));
  is_there(node(3));
  silent("n4:4002", Silence::Unknown, "i/o timeout");
  EXPECT_FALSE(claim());
  EXPECT_EQ(rules_->waiting(), "-bootstrap-expect 2 is too small for 4 nodes");
  silent("n4:4002");  // nobody is there
  EXPECT_TRUE(claim());
}

TEST_F(FoundingRulesTest, RefusesWhoExpectsFewer) {
  start(5, {"n2:4002"});
  is_there(node(2));
  EXPECT_EQ(verdict_on(founding_by(2)), Verdict::Refused);
}

TEST_F(FoundingRulesTest, TwoNodesOfOneNameFoundNothing) {
  start(2, {"n2:4002", "x:4002"});
  is_there(node(2));
  replica::Member twin = node(2, 22);
  twin.raft_addr = "x:4002";
  is_there(twin);
  EXPECT_FALSE(claim());
  EXPECT_EQ(rules_->waiting(), "the nodes at n2:4002 and x:4002 both have the ID n2; give each node its own -node-id");
}

TEST_F(FoundingRulesTest, TwoNodesAtOneAddressFoundNothing) {
  start(2, {"n2:4002"});
  replica::Member twin = node(2);
  twin.raft_addr = "n1:4002";
  (void)rules_->asked(now_, {.from = {.node = twin}});
  EXPECT_FALSE(claim());
  EXPECT_EQ(rules_->waiting(),
            "n2 advertises n1:4002, which is this node's address; give each node its own -raft-adv-addr");
}

TEST_F(FoundingRulesTest, JoinsNoneOfTwoClusters) {
  start(3, {"n2:4002", "n3:4002"});
  is_there(node(2), State::Member, 7, true);
  is_there(node(3), State::Member, 8, true);
  now_ += 1s;
  EXPECT_EQ(work().join, "");
  EXPECT_EQ(rules_->waiting(), "n2 and n3 belong to different clusters; list the nodes of only one cluster");
  is_there(node(3), State::Member, 8, false);  // what is left of one that was recovered, for instance
  now_ += 1s;
  EXPECT_EQ(work().join, "n2:4002");
}

}  // namespace
}  // namespace rq::cluster
