// Nodes with the production Prober, on disks in memory that a test mounts, empties and breaks under them.
#include "archive/prober.h"

#include <gtest/gtest.h>

#include <array>
#include <deque>

#include "archive/test_storage.h"
#include "support/memory_disk.h"

namespace rq::archive {
namespace {

using testing::MemoryFiles;
using testing::MemoryStorage;
using namespace std::chrono_literals;

struct ProberClock final : Clock {
  [[nodiscard]] SteadyTime now() const override { return SteadyTime(elapsed); }
  [[nodiscard]] WallTime wall() const override { return WallTime(elapsed); }
  std::chrono::nanoseconds elapsed = 1h;
};

class ProberTest : public ::testing::Test {
 protected:
  struct Node {
    std::size_t disk = 0;  // that its path leads to
    bool running = true;
    std::map<MemoryStorage::Call, Errc> faults;
    MemoryFiles view;  // has the files of the disk while the node works
    std::optional<MemoryStorage> storage;
    std::optional<Prober> prober;
  };

  // One node for each letter, which names its disk.
  void start(std::string_view disks) {
    nodes_.clear();
    for (const char disk : disks) {
      mount(nodes_.emplace_back(), disk);
      restart(nodes_.back());
    }
  }
  static void mount(Node& node, char disk) { node.disk = static_cast<std::size_t>(disk - 'a'); }
  void restart(Node& node) {
    node.storage.emplace(node.view, clock_, [&node](MemoryStorage::Call call, const std::string& /*name*/) {
      return node.faults.contains(call) ? MemoryStorage::Fault{node.faults.at(call)} : MemoryStorage::Fault();
    });
    node.prober.emplace(options_, *node.storage, clock_, rng_);
  }
  void on(Node& node, const std::function<void(Prober&)>& work) {
    node.view.swap(disks_.at(node.disk));
    work(node.prober.value());  // NOLINT(bugprone-unchecked-optional-access)
    node.view.swap(disks_.at(node.disk));
  }
  void step(std::size_t self) {
    Prober::Peers peers;
    for (std::size_t other = 0; other < nodes_.size(); ++other)
      if (other != self) peers.emplace(RaftId{other + 1}, "n" + std::to_string(other + 1));
    std::optional<std::uint64_t> probe;
    on(nodes_[self], [&](Prober& prober) { probe = prober.step(peers); });
    if (!probe) return;
    for (const auto& peer : peers) {
      between_calls_();
      std::optional<PeerReport> report;
      if (Node& other = nodes_[peer.first.value - 1]; other.running)
        on(other, [&](Prober& prober) { report = prober.read_probe(*probe); });
      on(nodes_[self], [&](Prober& prober) { prober.heard(peer.first, report); });
    }
  }
  // Returns the state of each node: checking, Shared, Unconfirmed, Not shared, Missing or Failing.
  std::string run(std::chrono::seconds time = 25s) {
    std::string states;
    for (const auto end = clock_.elapsed + time; clock_.elapsed < end; clock_.elapsed += 200ms) {
      states.clear();
      for (std::size_t self = 0; self < nodes_.size(); ++self) {
        if (nodes_[self].running) step(self);
        on(nodes_[self], [&](Prober& prober) { states += "-cSUNMF"[static_cast<int>(prober.sharing().state)]; });
      }
      seen_ += states;
    }
    return states;
  }

  ProberClock clock_;
  rq::test::SeededRng rng_{1};
  Volume volume_{"/mnt"};
  Prober::Options options_{.prefix = "probes/", .location = "/mnt", .volume = &volume_};
  std::array<MemoryFiles, 5> disks_;
  std::deque<Node> nodes_;
  std::function<void()> between_calls_ = [] {};
  std::string seen_;  // all states so far
};

TEST_F(ProberTest, JudgesEachLayoutFromTheStart) {
  for (const auto& [disks, states] : {std::pair("a", "-"),
                                      {"aaa", "SSS"},
                                      {"baa", "MSS"},
                                      {"aab", "SSM"},
                                      {"abc", "NNN"},
                                      {"aabb", "NNNN"},
                                      {"aabcd", "SSMMM"}}) {
    start(disks);
    EXPECT_EQ(run(), states) << disks;
  }
}

TEST_F(ProberTest, ANodeWithoutTheMountIsNeverTrustedWhileTheOthersStart) {
  start("baa");
  run();
  for (std::size_t at = 0; at < seen_.size(); at += 3) ASSERT_TRUE(seen_[at] == 'c' || seen_[at] == 'M') << seen_;
}

TEST_F(ProberTest, RequiredSharingRefusesLocalDirectories) {
  options_.required = true;
  start("abc");
  EXPECT_EQ(run(), "MMM");
  mount(nodes_[1], 'a');
  EXPECT_EQ(run(), "SSM");
}

TEST_F(ProberTest, FollowsAMountThatVanishesAndReturns) {
  start("aaa");
  run();
  mount(nodes_[0], 'b');
  EXPECT_EQ(run(1s), "MSS");
  mount(nodes_[1], 'c');
  EXPECT_EQ(run(), "MMU");
  mount(nodes_[2], 'd');
  EXPECT_EQ(run(), "MMM");
  for (Node& node : nodes_) mount(node, 'e');
  EXPECT_EQ(run(), "SSS");
}

TEST_F(ProberTest, ACopyOfTheStorageIsAnotherStorage) {
  start("aaa");
  run();
  disks_[1] = disks_[0];
  mount(nodes_[2], 'b');
  EXPECT_EQ(run(), "SSM");
}

TEST_F(ProberTest, EmptyingTheStorageAtAnyMomentRaisesNoAlarm) {
  start("aaa");
  between_calls_ = [this] {
    if (rng_.below(4) == 0) disks_[0].clear();
  };
  run(300s);
  EXPECT_EQ(seen_.find_first_of("NMF"), std::string::npos);
  between_calls_ = [] {};
  EXPECT_EQ(run(), "SSS");
}

TEST_F(ProberTest, NeitherSilenceNorAnErrorEndsARefusal) {
  start("aab");
  run();
  nodes_[0].running = nodes_[1].running = false;
  EXPECT_EQ(run().back(), 'M');
  nodes_[2].faults[MemoryStorage::Call::Upload] = Errc::Io;
  EXPECT_EQ(run().back(), 'M');
}

TEST_F(ProberTest, SilentNodesDelayTheJobsOnlyForAWhile) {
  start("aaa");
  nodes_[1].running = nodes_[2].running = false;
  EXPECT_EQ(run(Prober::kConclusionTime - 1s).front(), 'c');
  EXPECT_EQ(run(2s).front(), 'U');
}

TEST_F(ProberTest, ReportsANodeThatCanOnlyRead) {
  for (Volume* const volume : {&volume_, static_cast<Volume*>(nullptr)}) {
    options_.volume = volume;
    start("aaa");
    nodes_[1].faults[MemoryStorage::Call::Upload] = Errc::Unauthorized;
    EXPECT_EQ(run(), "SFS");
    nodes_[1].faults.clear();
    EXPECT_EQ(run(), "SSS");
  }
}

TEST_F(ProberTest, LeavesNoGrowingNumberOfFiles) {
  disks_[0]["probes/abandoned"] = {"", clock_.wall() - 30min};
  clock_.elapsed += 1h;
  options_.volume = nullptr;
  start("aaa");
  EXPECT_EQ(run(), "SSS");
  EXPECT_TRUE(disks_[0].empty());
  for (Node& node : nodes_) node.faults[MemoryStorage::Call::Remove] = Errc::Unauthorized;
  EXPECT_EQ(run(3 * Prober::kObjectStoreInterval), "SSS");
  EXPECT_EQ(disks_[0].size(), 3U);
}

TEST(SharingRules, WeighAMountPointOnlyInProductionAndNeverAnotherLocation) {
  const auto state = [](const std::string& location, Standing standing, bool production) {
    const PeerReport report{.outcome = PeerReport::Outcome::Missing, .location = location, .standing = standing};
    return judge_sharing({.peers = {{"n2", report}}, .location = "/mnt", .production = production}).state;
  };
  EXPECT_EQ(state("/mnt", {.mount_depth = 1}, true), Sharing::State::Missing);
  EXPECT_EQ(state("/mnt", {.mount_depth = 1}, false), Sharing::State::NotShared);
  EXPECT_EQ(state("/mnt", {.was_shared = true}, false), Sharing::State::Missing);
  EXPECT_EQ(state("/old", {.was_shared = true}, true), Sharing::State::NotShared);
}

}  // namespace
}  // namespace rq::archive
