#include "cluster/leader_call.h"

#include <gtest/gtest.h>

#include "cluster/membership.h"
#include "cluster/test_peers.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;

// Node n1 of three; tells what became of an operation.
class LeaderCallTest : public testing::Test {
 protected:
  LeaderCallTest() {
    replica::MembershipRecord record{.cluster_id = 1};
    for (std::uint64_t id = 1; id <= 3; ++id) record.members.put(member(id));
    membership_.set(record, {.voters = {RaftId{1}, RaftId{2}, RaftId{3}}});
  }
  static replica::Member member(std::uint64_t id) {
    const std::string name = "n" + std::to_string(id);
    return {.raft_id = RaftId{id}, .node_id = name, .raft_addr = name + ":raft", .api_addr = name + ":api"};
  }
  void run(int retries) {
    std::make_shared<LeaderCall>(
        membership_, transport_, clock_, [this](std::function<void()> work) { later_.push_back(std::move(work)); },
        LeaderCall::Operation{.type = transport::CallType::RemoveNode,
                              .payload = "payload",
                              .here = [this](const std::function<void(Result<>)>& done) { here_.push_back(done); },
                              .timeout = 5s,
                              .retries = retries},
        [this](const Result<>& result, const std::string& served_by) {
          ends_.push_back((result ? "done" : result.error().text()) + " by " + served_by);
        })
        ->run();
  }
  void try_waiting() {
    for (const auto& work : std::exchange(later_, {})) work();
  }

  StillClock clock_;
  NotedTransport transport_;
  Membership membership_{member(1), clock_};
  std::vector<std::function<void()>> later_;
  std::vector<std::function<void(Result<>)>> here_;
  std::vector<std::string> ends_;
};

TEST_F(LeaderCallTest, WithoutALeaderItEndsAtOnce) {
  run(100);
  EXPECT_EQ(ends_, std::vector<std::string>{"leader not found by "});
  EXPECT_TRUE(later_.empty());
}

TEST_F(LeaderCallTest, TheLeaderDoesItHere) {
  membership_.set_leader(RaftId{1});
  run(1);
  ASSERT_EQ(here_.size(), 1u);
  here_[0]({});
  EXPECT_EQ(ends_, std::vector<std::string>{"done by n1:api"});
  EXPECT_TRUE(transport_.calls.empty());
}

TEST_F(LeaderCallTest, AnotherNodeAsksTheLeader) {
  membership_.set_leader(RaftId{2});
  run(1);
  ASSERT_EQ(transport_.calls.size(), 1u);
  EXPECT_EQ(transport_.calls[0].addr, "n2:raft");
  EXPECT_EQ(transport_.calls[0].payload, "payload");
  EXPECT_EQ(transport_.calls[0].deadline, clock_.now() + 5s);
  transport_.calls[0].answer(std::string());
  EXPECT_EQ(ends_, std::vector<std::string>{"done by n2:raft"});
}

TEST_F(LeaderCallTest, WhatTheLeaderRefusesIsNotTriedAgain) {
  membership_.set_leader(RaftId{2});
  run(100);
  transport_.calls[0].answer(fail(Errc::BadRequest, "no such node"));
  EXPECT_EQ(ends_, std::vector<std::string>{"no such node by n2:raft"});
}

TEST_F(LeaderCallTest, FindsTheSuccessorOfALeaderThatHasHandedOver) {
  membership_.set_leader(RaftId{2});
  run(100);
  membership_.set_leader(RaftId{});
  transport_.calls[0].answer(fail(Errc::NotLeader));
  try_waiting();  // there is none yet
  EXPECT_TRUE(ends_.empty());
  membership_.set_leader(RaftId{3});
  try_waiting();
  ASSERT_EQ(transport_.calls.size(), 2u);
  EXPECT_EQ(transport_.calls[1].addr, "n3:raft");
  transport_.calls[1].answer(std::string());
  EXPECT_EQ(ends_, std::vector<std::string>{"done by n3:raft"});
}

TEST_F(LeaderCallTest, ALeaderThatHandsOverMeanwhileAsksItsSuccessor) {
  membership_.set_leader(RaftId{1});
  run(1);
  membership_.set_leader(RaftId{3});
  here_[0](fail(Errc::NotLeader));
  ASSERT_EQ(transport_.calls.size(), 1u);
  EXPECT_EQ(transport_.calls[0].addr, "n3:raft");
}

TEST_F(LeaderCallTest, GivesUpWhenItsRetriesAreOver) {
  membership_.set_leader(RaftId{2});
  run(2);
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(ends_.empty()) << i;
    transport_.calls.back().answer(fail(Errc::NotLeader));
    try_waiting();
  }
  EXPECT_EQ(transport_.calls.size(), 3u);
  EXPECT_EQ(ends_, std::vector<std::string>{"not leader by n2:raft"});
}

}  // namespace
}  // namespace rq::cluster
