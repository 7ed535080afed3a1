#include "routing/route.h"

#include <gtest/gtest.h>

#include <set>

#include "routing/follower_read.h"

namespace rq::routing {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Leader = Cluster::Leader;

constexpr SteadyTime kStart{std::chrono::hours(1)};

class RouteTest : public ::testing::Test {
 public:
  State attempt(Need need, Errc code, WriteEffect effect = WriteEffect::None) {
    route.start(need);
    return route.failed({code, {}, effect}, request, cluster);
  }
  State first(Need need, Errc code, WriteEffect effect = WriteEffect::None) {
    route = {};
    return attempt(need, code, effect);
  }

  Route route;
  Request request{.begun = kStart};
  Cluster cluster{.now = kStart, .leader = Leader::Other};
};

TEST_F(RouteTest, WhatAnElectionKeptFromRunningIsRetried) {
  for (const Kind kind : {Kind::Write, Kind::Read, Kind::IdempotentWrite, Kind::Transaction}) {
    request.kind = kind;
    for (const Errc code : {Errc::NotLeader, Errc::LeaderNotFound, Errc::TransferInProgress, Errc::Unreachable,
                            Errc::Closed, Errc::Canceled, Errc::NotOpen})
      EXPECT_EQ(first(Need::Leader, code), State::Waiting);
    EXPECT_EQ(first(Need::ThisNode, Errc::NotLeader), State::Forwarded);
    EXPECT_EQ(first(Need::ThisNode, Errc::TransferInProgress), State::Waiting);
    EXPECT_EQ(first(Need::Leader, Errc::KeyReused), State::Failed);
  }
}

TEST_F(RouteTest, TheWaitEndsWithAnErrorThatClientsRetry) {
  for (const Errc code : {Errc::NotLeader, Errc::Canceled}) {
    first(Need::Leader, code);
    cluster.now += kWaitMax;
    ASSERT_EQ(attempt(Need::Leader, code), State::Failed);
    EXPECT_EQ(route.error(), without_effect(Errc::LeaderNotFound));
  }
}

TEST_F(RouteTest, OnlyARecentLossOfTheLeaderIsWaitedOut) {
  cluster.leader = Leader::Unknown;
  EXPECT_EQ(first(Need::ThisNode, Errc::LeaderNotFound), State::Failed);
  cluster.had_leader_at = kStart - seconds(1);
  EXPECT_EQ(first(Need::ThisNode, Errc::LeaderNotFound), State::Waiting);
  request.client_retries = true;
  EXPECT_EQ(first(Need::ThisNode, Errc::LeaderNotFound), State::Failed);
  cluster.had_leader_at = kStart - milliseconds(100);
  EXPECT_EQ(first(Need::ThisNode, Errc::LeaderNotFound), State::Waiting);
  request.client_gone = true;
  EXPECT_EQ(first(Need::ThisNode, Errc::LeaderNotFound), State::Failed);
}

TEST_F(RouteTest, ALostWriteIsLookedUpInTheLog) {
  EXPECT_EQ(first(Need::Leader, Errc::Canceled, WriteEffect::Unknown), State::Failed);
  EXPECT_EQ(route.error().code, Errc::LeadershipLost);
  request.watched = true;
  EXPECT_EQ(first(Need::Leader, Errc::Timeout, WriteEffect::Unknown), State::Failed);
  EXPECT_EQ(route.error().code, Errc::Timeout);
  ASSERT_EQ(first(Need::Leader, Errc::Closed, WriteEffect::Unknown), State::Resolving);
  EXPECT_EQ(route.failed(without_effect(Errc::LeaderNotFound), request, cluster), State::Waiting);
}

TEST_F(RouteTest, ReadsAndIdempotentWritesAreSentAgainUnlessTheirTimeIsOver) {
  for (const Kind kind : {Kind::Read, Kind::IdempotentWrite}) {
    request.kind = kind;
    for (const Errc code : {Errc::Closed, Errc::Canceled, Errc::LeadershipLost})
      EXPECT_EQ(first(Need::Leader, code, WriteEffect::Unknown), State::Waiting);
    EXPECT_EQ(first(Need::ThisNode, Errc::LeadershipLost, WriteEffect::Unknown), State::Waiting);
    EXPECT_EQ(first(Need::Leader, Errc::Timeout, WriteEffect::Unknown), State::Failed);
  }
}

TEST_F(RouteTest, ATransactionThatTheClientHasNotSeenIsOpenedAgainThreeTimes) {
  request = {.kind = Kind::Transaction, .begun = kStart, .may_reopen = true};
  for (const State expected : {State::Reopening, State::Reopening, State::Reopening, State::Failed}) {
    route.start(Need::Leader);
    EXPECT_EQ(route.failed({Errc::TransactionLost, {}, WriteEffect::None, Cause::Failover}, request, cluster),
              expected);
  }
}

// Tries every sequence of failures up to a length, and keeps its own account of what may have taken effect.
struct Explorer {
  void visit(Route route, bool may_have_effect, int failures) {
    const State state = route.state();
    reached.insert(state);
    if (state == State::Failed) return check_report(route, may_have_effect);
    if (request.kind == Kind::Write && may_have_effect) {
      ASSERT_EQ(state, State::Resolving) << "a write is sent again";
    }
    if (state == State::Waiting) {
      for (const Need need : {Need::ThisNode, Need::Leader, Need::AnotherNode}) {
        Route next = route;
        next.start(need);
        visit(next, may_have_effect, failures);
      }
      route.give_up({Errc::NotOpen, {}}, request);
      return check_report(route, may_have_effect);
    }
    if (failures > 0) fail_in_each_way(route, may_have_effect && state != State::Resolving, failures);
    if (state != State::Resolving) {
      ASSERT_EQ(route.responded(Route::Response::Refusal) == State::Failed, may_have_effect);
    }
  }

  void fail_in_each_way(const Route& route, bool earlier, int failures) {
    for (const Errc code : {Errc::NotLeader, Errc::Closed, Errc::Timeout, Errc::Unauthorized}) {
      for (const WriteEffect effect : {WriteEffect::None, WriteEffect::Unknown}) {
        for (const Cluster& cluster : {Cluster{kStart, Leader::Other}, Cluster{kStart + seconds(60)}}) {
          Route next = route;
          next.failed({code, {}, effect}, request, cluster);
          visit(next, earlier || (effect != WriteEffect::None && request.kind != Kind::Read), failures - 1);
        }
      }
    }
  }

  void check_report(const Route& route, bool may_have_effect) const {
    ASSERT_EQ(route.error().effect, may_have_effect ? WriteEffect::Unknown : WriteEffect::None);
  }

  Request request;
  std::set<State> reached;
};

TEST(Route, NoSequenceOfFailuresRepeatsAWriteOrMisreportsItsEffect) {
  Explorer explorer;
  for (const Kind kind : {Kind::Write, Kind::Read, Kind::IdempotentWrite, Kind::Transaction}) {
    for (const bool retries : {false, true}) {
      explorer.request = {
          .kind = kind, .begun = kStart, .client_retries = retries, .watched = true, .may_commit = true};
      explorer.visit({}, false, 3);
    }
  }
  EXPECT_EQ(explorer.reached, (std::set{State::Waiting, State::Running, State::Forwarded, State::Relayed,
                                        State::Resolving, State::Failed}));
}

TEST(FollowerRead, AResultThatIsAheadCountsOnlyIfTheLeaderHasAppliedTheSame) {
  using Step = FollowerRead::Step;
  FollowerRead read{Index{}};
  ASSERT_EQ(read.heard({Index{5}, Index{5}, 1}), Step::CatchUp);
  EXPECT_EQ(FollowerRead(read).caught_up(0), Step::Forward);
  ASSERT_EQ(read.caught_up(1), Step::Read);
  EXPECT_EQ(FollowerRead(read).has_read(Index{5}), Step::Deliver);
  ASSERT_EQ(read.has_read(Index{6}), Step::Confirm);
  EXPECT_EQ(FollowerRead(read).heard({Index{5}, Index{6}, 1}), Step::Forward);
  EXPECT_EQ(FollowerRead(read).heard({Index{6}, Index{6}, 2}), Step::Forward);
  EXPECT_EQ(read.heard({Index{6}, Index{6}, 1}), Step::Deliver);
}

}  // namespace
}  // namespace rq::routing
