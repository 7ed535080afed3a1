// Members that need a snapshot, as the driver feeds them.
#include "replica/feeding.h"

#include "replica/test_rig.h"

namespace rq::replica {
namespace {

using namespace test;
using FeedingTest = DriverTest;

TEST_F(FeedingTest, AMemberOfAYoungClusterGetsTheLogFromItsBeginning) {
  lead();
  engine->now.last_index = Index{64};
  engine->wanted = {RaftId{4}};
  run(timing.tick);
  EXPECT_EQ(outputs.snapshots, 0);
  ASSERT_EQ(engine->provided.size(), 1u);
  const auto& [peer, descriptor] = engine->provided[0];
  EXPECT_EQ(peer, RaftId{4});
  EXPECT_EQ(descriptor.index, Index{1});
  EXPECT_EQ(descriptor.conf_state.learners, std::vector{RaftId{4}});  // else the engine sends nothing
}

TEST_F(FeedingTest, AMemberOfAnOlderClusterGetsAnImageThatOthersShare) {
  lead();
  engine->now.last_index = Index{65};
  engine->wanted = {RaftId{3}};
  run(timing.tick);
  run(timing.tick);
  EXPECT_EQ(outputs.snapshots, 1);  // one is enough, however long it takes
  EXPECT_TRUE(engine->provided.empty());
  driver.snapshot_made(raft::MachineSnapshot{.index = Index{60}, .term = Term{2}, .id = 11});
  engine->wanted = {RaftId{2}};
  run(timing.tick);
  EXPECT_EQ(outputs.snapshots, 1);
  ASSERT_EQ(engine->provided.size(), 2u);
  EXPECT_EQ(engine->provided[1].second.index, Index{60});
  EXPECT_EQ(driver.log_needed(), Index{61});
}

TEST_F(FeedingTest, AnImageThatCouldNotBeMadeIsTriedAgain) {
  lead();
  engine->now.last_index = Index{65};
  engine->wanted = {RaftId{3}};
  run(timing.tick);
  driver.snapshot_made(fail(Errc::NoSpace));
  run(timing.tick);
  EXPECT_EQ(outputs.snapshots, 1);
  run(1s);
  EXPECT_EQ(outputs.snapshots, 2);
}

TEST_F(FeedingTest, AReceiverThatReadsNothingIsGivenUpAndTheImageReleased) {
  lead();
  offer_image(11);
  send_snapshot();
  ASSERT_EQ(outputs.sent.size(), 1u);
  run(9s);
  driver.snapshot_used(11);
  run(9s);
  EXPECT_TRUE(engine->reports.empty());
  run(2s);
  EXPECT_EQ(engine->reports, (std::vector<std::pair<RaftId, bool>>{{RaftId{3}, false}}));
  EXPECT_TRUE(outputs.released.empty());
  engine->now.peers.clear();
  run(30s);
  EXPECT_EQ(outputs.released, std::vector<std::uint64_t>{11});
  EXPECT_EQ(driver.log_needed(), Index{UINT64_MAX});
}

// One without space for it, say: SQLite's WAL and the log of a leader that always held one for it would grow until its
// disk is full, too.
TEST_F(FeedingTest, AMemberThatTakesNoImageIsNotOfferedOneAllTheTime) {
  lead();
  engine->now.last_index = Index{65};
  engine->wanted = {RaftId{3}};
  std::uint64_t made = 0;
  std::size_t seconds_held = 0, told = 0;
  for (int second = 0; second < 600; ++second) {
    run(1s);
    if (static_cast<int>(made) < outputs.snapshots)
      driver.snapshot_made(raft::MachineSnapshot{.index = Index{60}, .term = Term{2}, .id = ++made});
    // The engine sends what it was given last, and again whenever it hears that this was lost.
    if (const std::size_t events = engine->provided.size() + engine->reports.size();
        events != std::exchange(told, events))
      send_snapshot();
    if (driver.log_needed() != Index{UINT64_MAX}) ++seconds_held;
  }
  EXPECT_GE(made, 5u);  // nor is it forgotten
  EXPECT_LT(seconds_held, 350u);
}

// Else the log is cut while it fetches what was written meanwhile, and it needs another image: for ever, under load.
TEST_F(FeedingTest, TheLogBehindAnImageIsKeptUntilItsReceiverHasCaughtUp) {
  lead();
  offer_image(5);
  send_snapshot();
  engine->now.last_index = Index{100000};
  engine->now.peers = {{.id = RaftId{3}, .match = Index{900}}};
  for (int i = 0; i < 5; ++i) {
    driver.step({{.type = raft::MessageType::HeartbeatResponse, .from = RaftId{3}, .to = RaftId{1}, .term = Term{2}}});
    run(1s);
  }
  EXPECT_EQ(outputs.released, std::vector<std::uint64_t>{5});
  EXPECT_EQ(driver.log_needed(), Index{901});
  engine->now.peers = {{.id = RaftId{3}, .match = Index{99990}}};
  run(1s);
  EXPECT_EQ(driver.log_needed(), Index{UINT64_MAX});
}

TEST_F(FeedingTest, AnImageOfAWrongStateIsOfferedNoMore) {
  lead();
  offer_image(11);
  send_snapshot();
  driver.snapshots_disowned();
  EXPECT_EQ(outputs.released, std::vector<std::uint64_t>{11});
  EXPECT_EQ(driver.log_needed(), Index{UINT64_MAX});
  run(timing.tick);
  EXPECT_EQ(engine->reports, (std::vector<std::pair<RaftId, bool>>{{RaftId{3}, false}}));
  engine->wanted = {RaftId{3}};
  run(timing.tick);
  EXPECT_EQ(outputs.snapshots, 2);
}

TEST_F(FeedingTest, AReceiverThatCannotBeReachedIsProbedAgain) {
  lead();
  offer_image(11);
  driver.unreachable(RaftId{3});
  EXPECT_TRUE(engine->reports.empty());  // nothing was sent yet
  send_snapshot();
  driver.unreachable(RaftId{3});
  EXPECT_EQ(engine->reports, (std::vector<std::pair<RaftId, bool>>{{RaftId{3}, false}}));
}

TEST_F(FeedingTest, AReleasedImageIsNotSentButMadeAnew) {
  lead();
  offer_image(11);
  run(31s);
  ASSERT_EQ(outputs.released.size(), 1u);
  send_snapshot();
  EXPECT_TRUE(outputs.sent.empty());
  EXPECT_EQ(outputs.snapshots, 2);
}

}  // namespace
}  // namespace rq::replica
