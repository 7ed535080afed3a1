// Nodes that start empty with one key between them, in one thread: each call to the store and each write is a moment at
// which others go on, the process dies, or the answer is lost. RQ_SEEDS (default 3000) runs, from RQ_SEED on.
#include "cluster/key_formation.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <memory>

#include "base/log.h"
#include "cluster/founding_file.h"
#include "cluster/leader_reporter.h"
#include "cluster/membership.h"
#include "cluster/test_peers.h"
#include "support/memory_disk.h"

namespace rq::cluster {
namespace {

using discovery::LeaderKey;
using discovery::LeaderNote;
using test::MemoryDisk;
using test::SeededRng;

struct Crash {};

enum class Mistake : std::uint8_t {
  None,
  StoreOverwrites,  // a key that is there can be created
  DiskForgets,      // founding.json doesn't outlive the process
};

class World;

class Node {
 public:
  Node(World& world, int number);

  // One thing that a running node does. False: it died of it.
  bool act();
  void die();
  void lose_disk();
  bool has_data() const { return cluster != 0; }
  bool expects(std::uint64_t id);  // has data of that cluster, or will found it

  World& world;
  const replica::Member self;
  std::uint64_t cluster = 0;  // whose data it has
  bool busy = false;          // in the middle of something

 private:
  void start();
  void belong_to(std::uint64_t id);

  MemoryDisk disk_;
  struct Process;
  std::shared_ptr<Process> process_;
};

class World {
 public:
  World(std::uint64_t seed, Mistake planted) : rng(seed), mistake(planted) {
    for (std::uint64_t i = 0, count = 1 + rng.below(5); i < count; ++i) nodes.emplace_back(*this, static_cast<int>(i));
  }

  // Empty: all nodes came to be in one cluster, and there never was another beside it.
  std::string run() {
    for (std::uint64_t steps = rng.below(60); steps > 0 && problem.empty(); --steps) {
      Node& node = any();
      if (rng.below(12) == 0)
        node.die();
      else if (rng.below(40) == 0)
        node.lose_disk();
      else if (rng.below(20) == 0)
        tidy_up();
      else
        (void)node.act();
    }
    calm = true;
    arrive();
    for (int round = 0; round < 30 && problem.empty(); ++round) {
      for (Node& node : nodes) (void)node.act();
      if (round % 10 == 9) tidy_up();
    }
    const std::uint64_t cluster = nodes.front().cluster;
    for (const Node& node : nodes)
      if (problem.empty() && (!node.has_data() || node.cluster != cluster))
        problem = node.self.node_id + " is in no cluster";
    if (problem.empty() && (!key || key->note.cluster_id != cluster)) problem = "the key names another cluster";
    return problem;
  }

  // A moment between two steps of `node`.
  void moment() {
    if (calm || !problem.empty()) return;
    if (rng.below(25) == 0) throw Crash();
    if (rng.below(10) == 0) arrive();
    if (rng.below(3) == 0) (void)any().act();
  }
  bool lost() { return !calm && rng.below(8) == 0; }
  Node& any() { return nodes[rng.below(nodes.size())]; }

  // Requests that were given up may still get there.
  void arrive() {
    for (const auto& write : std::exchange(late, {})) (void)write();
  }
  // What the operator does about a stale key: nobody has data of that cluster, or will found it.
  void tidy_up() {
    if (!key || key_is_of_use()) return;
    if (disks_lost == 0) problem = "the key names a cluster that nobody founds";
    key.reset();
  }
  bool key_is_of_use();
  void look_for_two() {
    for (const Node& a : nodes)
      for (const Node& b : nodes)
        if (a.has_data() && b.has_data() && a.cluster != b.cluster) problem = "there are two clusters";
  }

  SeededRng rng;
  const Mistake mistake;
  StillClock clock;
  std::optional<LeaderKey::Found> key;
  std::uint64_t version = 0;
  std::vector<std::function<bool()>> late;
  std::deque<Node> nodes;
  bool calm = false;
  int disks_lost = 0;
  std::string problem;
};

class Store final : public LeaderKey {
 public:
  explicit Store(World& world) : world_(world) {}
  Result<std::optional<Found>> read(const net::Patience&) override {
    world_.moment();
    const std::optional<Found> found = world_.key;
    world_.moment();
    if (world_.lost()) return fail(Errc::Timeout);
    return found;
  }
  Result<bool> create(const LeaderNote& note, const net::Patience&) override {
    return write([&world = world_, note] {
      if (world.key && world.mistake != Mistake::StoreOverwrites) return false;
      world.key = Found{note, std::to_string(++world.version)};
      return true;
    });
  }
  Result<bool> replace(const LeaderNote& note, const std::string& version, const net::Patience&) override {
    return write([&world = world_, note, version] {
      if (!world.key || world.key->version != version) return false;
      world.key = Found{note, std::to_string(++world.version)};
      return true;
    });
  }
  std::string name() const override { return "key"; }
  std::string removal_command() const override { return "rm key"; }

 private:
  Result<bool> write(const std::function<bool()>& effect) {
    world_.moment();
    if (world_.lost()) {
      world_.late.push_back(effect);
      return fail(Errc::Timeout);
    }
    const bool done = effect();
    world_.moment();
    if (world_.lost()) return fail(Errc::Closed);
    return done;
  }

  World& world_;
};

struct Node::Process {
  Process(Node& node, MemoryDisk& disk, KeyFormation::Actions actions)
      : key(node.world), view(node.self, node.world.clock),
        formation(view, key, disk, "/data", node.world.clock, node.world.rng, std::move(actions)),
        reporter(view, key, node.world.clock) {}
  Store key;
  Membership view;
  KeyFormation formation;
  LeaderReporter reporter;
};

Node::Node(World& where, int number)
    : world(where), self{.raft_id = RaftId{static_cast<std::uint64_t>(number) + 1},
                         .node_id = "n" + std::to_string(number),
                         .raft_addr = "h" + std::to_string(number) + ":1"} {}

void Node::start() {
  process_ = std::make_shared<Process>(
      *this, disk_,
      KeyFormation::Actions{.found = [this](std::uint64_t id) -> Result<> {
                              world.moment();
                              belong_to(id);
                              world.moment();
                              return {};
                            },
                            .join = [this](const std::string& addr) -> Result<> {
                              world.moment();
                              const auto other = std::ranges::find_if(
                                  world.nodes, [&](const Node& node) { return node.self.raft_addr == addr; });
                              if (!other->has_data() || other->process_ == nullptr) return fail(Errc::Unreachable);
                              belong_to(other->cluster);
                              world.moment();
                              return {};
                            }});
  if (has_data()) belong_to(cluster);
}

void Node::belong_to(std::uint64_t id) {
  cluster = id;
  replica::MembershipRecord record{.cluster_id = id};
  record.members.put(self);
  process_->view.set(record, {.voters = {self.raft_id}, .learners = {}});
  process_->view.set_leader(self.raft_id);  // of those that have data any may lead
  world.look_for_two();
}

bool Node::act() {
  if (busy || !world.problem.empty()) return true;
  busy = true;
  try {
    if (!process_) start();
    const std::shared_ptr<Process> process = process_;
    if (has_data()) {
      EXPECT_TRUE(remove_founding(disk_, "/data"));  // as the start does
      (void)process->reporter.report();
    } else {
      EXPECT_TRUE(process->formation.turn());
    }
  } catch (const Crash&) {
    busy = false;
    die();
    return false;
  }
  busy = false;
  return true;
}

void Node::die() {
  if (busy) return;
  process_.reset();
  disk_.lose_power(world.rng, MemoryDisk::Loss::Suffix);
  if (world.mistake == Mistake::DiskForgets) (void)remove_founding(disk_, "/data");
}

void Node::lose_disk() {
  if (busy) return;
  die();
  EXPECT_TRUE(remove_founding(disk_, "/data"));
  cluster = 0;
  ++world.disks_lost;
}

bool Node::expects(std::uint64_t id) {
  const auto promise = read_founding(disk_, "/data");
  return cluster == id || (promise && *promise && (*promise)->cluster_id == id);
}

bool World::key_is_of_use() {
  return std::ranges::any_of(nodes, [&](Node& node) { return node.expects(key->note.cluster_id); });
}

std::uint64_t number_in(const char* variable, std::uint64_t otherwise) {
  const char* const text = std::getenv(variable);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// The first seed that goes wrong, and how; empty: none.
std::string first_problem(Mistake mistake, std::uint64_t seeds) {
  const std::uint64_t first = number_in("RQ_SEED", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed)
    if (const std::string problem = World(seed, mistake).run(); !problem.empty())
      return "RQ_SEED=" + std::to_string(seed) + ": " + problem;
  return {};
}

class KeyFormationRuns : public ::testing::Test {
 protected:
  void SetUp() override { log::set_level(log::Level::Off); }
  void TearDown() override { log::set_level(log::Level::Info); }
};

TEST_F(KeyFormationRuns, AlwaysEndInOneCluster) {
  EXPECT_EQ(first_problem(Mistake::None, number_in("RQ_SEEDS", 3000)), "");
}

TEST_F(KeyFormationRuns, ShowMistakes) {
  EXPECT_NE(first_problem(Mistake::StoreOverwrites, 3000).find("there are two clusters"), std::string::npos);
  EXPECT_NE(first_problem(Mistake::DiskForgets, 3000).find("nobody founds"), std::string::npos);
}

}  // namespace
}  // namespace rq::cluster
