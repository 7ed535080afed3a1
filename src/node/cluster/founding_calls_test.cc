#include "cluster/founding_calls.h"

#include <gtest/gtest.h>

#include "cluster/membership.h"
#include "cluster/test_peers.h"

namespace rq::cluster {
namespace {

using transport::CallType;
using Verdict = FoundingAnswer::Verdict;

const Standing kAsker{.node = {.raft_id = RaftId{2}, .node_id = "n2", .raft_addr = "h2:4002"},
                      .state = Standing::State::Free};
const Founding kClaim{
    .cluster_id = 5, .founder = RaftId{2}, .members = {{RaftId{1}, "n1", "h1:4002"}, {RaftId{2}, "n2", "h2:4002"}}};

class FoundingCallsTest : public ::testing::Test {
 protected:
  Result<std::string> call(CallType type, const std::string& payload) {
    auto responder = std::make_shared<NotedAnswer>();
    door_.receive(type, payload, responder);
    return responder->answer.value_or(fail(Errc::Internal, "no answer yet"));
  }
  Result<FoundingAnswer> ask(const FoundingQuestion& question) {
    RQ_TRY(const std::string answer, call(CallType::Founding, encode(question, {})));
    return decode_founding_answer(answer);
  }
  void belong_to(std::uint64_t cluster_id) { membership_.set({.cluster_id = cluster_id}, {}); }

  StillClock clock_;
  Metrics metrics_;
  Membership membership_{{.raft_id = RaftId{1}, .node_id = "n1", .raft_addr = "h1:4002"}, clock_};
  PeerDoor door_{membership_, nullptr, metrics_};
  FoundingCalls calls_{door_, membership_};
};

TEST_F(FoundingCallsTest, WhatIsAskedArrivesAndSoDoesTheAnswer) {
  FoundingQuestion heard;
  calls_.set_handler([&](FoundingQuestion question, const FoundingCalls::Reply& reply) {
    heard = std::move(question);
    reply({.from = {.node = membership_.self(), .state = Standing::State::Promised},
           .given_up = true,
           .verdict = Verdict::Refused,
           .why = "no"});
  });
  const Result<FoundingAnswer> answer = ask({.from = kAsker, .promised = 9, .claim = kClaim});
  EXPECT_EQ(heard.from.node, kAsker.node);
  EXPECT_EQ(heard.from.state, kAsker.state);
  EXPECT_EQ(heard.promised, 9u);
  EXPECT_EQ(heard.claim, kClaim);
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->from.node, membership_.self());
  EXPECT_EQ(answer->from.state, Standing::State::Promised);
  EXPECT_TRUE(answer->given_up);
  EXPECT_EQ(answer->verdict, Verdict::Refused);
  EXPECT_EQ(answer->why, "no");
}

TEST_F(FoundingCallsTest, ANodeThatDoesNotKnowYetWhetherItIsAMemberSaysNothing) {
  const Result<FoundingAnswer> answer = ask({.from = kAsker, .claim = kClaim});
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, Errc::NotOpen);
}

TEST_F(FoundingCallsTest, ANodeThatOnlyJoinsHoldsUpNobody) {
  calls_.only_joins();
  const Result<FoundingAnswer> answer = ask({.from = kAsker, .claim = kClaim});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->from.state, Standing::State::Joins);
  EXPECT_EQ(answer->verdict, Verdict::Refused);
}

TEST_F(FoundingCallsTest, AMemberPromisesNothingButItsOwnCluster) {
  belong_to(7);
  Result<FoundingAnswer> answer = ask({.from = kAsker, .promised = 5, .claim = kClaim});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->from.state, Standing::State::Member);
  EXPECT_EQ(answer->from.cluster_id, 7u);
  EXPECT_EQ(answer->verdict, Verdict::Refused);
  EXPECT_TRUE(answer->given_up);
  belong_to(5);
  answer = ask({.from = kAsker, .promised = 5, .claim = kClaim});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->verdict, Verdict::Granted);
  EXPECT_FALSE(answer->given_up);
}

TEST_F(FoundingCallsTest, WrongClaimsAreRefusedAtTheDoor) {
  Founding claim = kClaim;
  claim.founder = RaftId{3};
  const Result<FoundingAnswer> answer = ask({.from = kAsker, .claim = claim});
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error(),
            (Error{Errc::BadRequest, "invalid bootstrap request: the bootstrapping node is not a member"}));
  claim = kClaim;
  claim.members[0].node_id = std::string(64 * 1024, 'x');
  EXPECT_EQ(ask({.from = kAsker, .claim = claim}).error().code, Errc::TooLarge);
  Standing nobody = kAsker;
  nobody.node.raft_addr.clear();
  EXPECT_EQ(ask({.from = nobody}).error().code, Errc::BadRequest);
}

TEST_F(FoundingCallsTest, OlderNodesAreHeardAndNeverGrantedAnything) {
  calls_.set_handler([](const FoundingQuestion&, const FoundingCalls::Reply&) { FAIL(); });
  pb::NotifyRequest message;
  message.set_claim(5);
  const Result<std::string> answer = call(CallType::Notify, message.SerializeAsString());
  pb::NotifyResponse response;
  ASSERT_TRUE(answer && response.ParseFromString(*answer));
  EXPECT_FALSE(response.granted());
}

}  // namespace
}  // namespace rq::cluster
