// A store that captures changes or doesn't, and hours that pass at once.
#include "database/capture_switch.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <thread>

#include "cluster/membership.h"
#include "cluster/test_peers.h"
#include "io/posix_disk.h"

namespace rq::database {
namespace {

using namespace std::chrono_literals;

class CaptureSwitchTest : public ::testing::Test, private replica::Replica::Events {
 protected:
  void SetUp() override {
    std::string pattern = (std::filesystem::temp_directory_path() / "rq-capture-XXXXXX").string();
    dir_ = mkdtemp(pattern.data());
    auto opened = store::Store::open({.data_dir = dir_, .self = kSelf}, disk_, clock_, rng_, metrics_, *this);
    ASSERT_TRUE(opened) << opened.error().text();
    store_ = *std::move(opened);
    replica::MembershipRecord record{.cluster_id = 7};
    record.members.put(self());
    record.members.put({.raft_id = kOther, .node_id = "n2", .raft_addr = "h:2"});
    membership_.set(record, {});
    ASSERT_TRUE(store_->replica().bootstrap(record, {.voters = {kSelf}, .learners = {kOther}}));
    ASSERT_TRUE(store_->start());
    while (!store_->replica().may_serve_weak() || !store_->ready()) std::this_thread::yield();
    membership_.set_leader(kSelf);
    door_.open();
  }
  void TearDown() override {
    store_.reset();
    std::filesystem::remove_all(dir_);
  }
  static replica::Member self() { return {.raft_id = kSelf, .node_id = "n1", .raft_addr = "h:1"}; }
  bool captured() const { return store_->journal().held().on; }
  // Looks for so long, once a second; true: capture was switched meanwhile.
  bool switches(CaptureSwitch& it, std::chrono::seconds time) {
    const bool before = captured();
    for (const SteadyTime end = still_.time + time; still_.time < end; still_.time += 1s) {
      it.look();
      const SteadyTime patience = clock_.now() + 20ms;  // for an entry that it may have made
      while (captured() == before && clock_.now() < patience && still_.time + 1s >= end) std::this_thread::yield();
      if (captured() != before) return true;
    }
    return false;
  }

  static constexpr RaftId kSelf{11}, kOther{12};
  io::PosixDisk disk_;
  SystemClock clock_;
  cluster::StillClock still_;
  SystemRng rng_;
  Metrics metrics_;
  std::string dir_;
  std::unique_ptr<store::Store> store_;
  cluster::Membership membership_{self(), clock_};
  cluster::PeerDoor door_{membership_, nullptr, metrics_};
  cluster::NotedTransport network_;

 private:
  void send(std::vector<raft::Message>&&) override {}
  void membership_changed(const replica::MembershipRecord&, const raft::ConfState&) override {}
  void role_changed(const raft::Status&) override {}
};

TEST_F(CaptureSwitchTest, IsOnWhileAnotherMemberWantsChangesAndTenMinutesMore) {
  CaptureSwitch it(false, membership_, *store_, network_, door_, still_);
  EXPECT_FALSE(switches(it, 5s));
  pb::WantChangesRequest request;
  request.mutable_reader()->set_peer_key(7);
  request.mutable_reader()->set_raft_id(kOther.value);
  const auto answer = std::make_shared<cluster::NotedAnswer>();
  door_.receive(transport::CallType::WantChanges, request.SerializeAsString(), answer);
  ASSERT_TRUE(answer->answer && *answer->answer);
  const SteadyTime deadline = clock_.now() + 20s;
  while (!switches(it, 2s)) ASSERT_LT(clock_.now(), deadline);
  EXPECT_FALSE(switches(it, 9min));
  while (!switches(it, 2min)) ASSERT_LT(clock_.now(), deadline);
  EXPECT_FALSE(captured());
  EXPECT_FALSE(switches(it, 5s));
}

TEST_F(CaptureSwitchTest, AMemberTellsEachLeader) {
  CaptureSwitch it(true, membership_, *store_, network_, door_, still_);
  membership_.set_leader(kOther);
  it.look();
  ASSERT_EQ(network_.calls.size(), 1u);
  EXPECT_EQ(network_.calls[0].addr, "h:2");
  EXPECT_EQ(network_.calls[0].type, transport::CallType::WantChanges);
  network_.calls[0].answer(fail(Errc::Unsupported, "unknown call"));  // an older version: that is no end
  it.look();
  EXPECT_EQ(network_.calls.size(), 1u) << "not all the time";
  still_.time += 2s;
  it.look();
  EXPECT_EQ(network_.calls.size(), 2u) << "until changes are captured";
  membership_.set_leader(kSelf);
  const SteadyTime deadline = clock_.now() + 20s;
  while (!captured()) {
    ASSERT_LT(clock_.now(), deadline);
    still_.time += 1s;
    it.look();
    std::this_thread::sleep_for(1ms);
  }
  EXPECT_FALSE(switches(it, 30min)) << "it goes on wanting them";
}

}  // namespace
}  // namespace rq::database
