// Whole networks of nodes that start empty, under the real rules: crashes, messages that are lost or late, addresses
// that become known one by one. At most one cluster may ever be founded, and when the network is calm again all nodes
// must end in it. That these checks find anything is tried with mistakes that are planted around the rules.
//
//   RQ_SEEDS=100000 RQ_FIRST_SEED=1 build/release/bin/test_cluster --gtest_filter='FoundingSim.*'
#include <gtest/gtest.h>

#include <cstdlib>
#include <functional>
#include <map>
#include <memory>

#include "cluster/founding_rules.h"
#include "support/memory_disk.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;

enum class Mistake : std::uint8_t {
  None,
  PromiseNotStored,         // a grant is forgotten in a crash
  AnswerBeforeStored,       // the disk has it a moment after the founder
  AnybodyEndsPromises,      // who isn't the founder says that the cluster was given up
  RefusalsCount,            // the founder takes any answer for a promise
  MemberForgetsItsCluster,  // after a restart it grants like an empty node
};

enum class Trouble : std::uint8_t {
  Usual,         // crashes, lost and late messages, addresses that become known one by one
  LostDisk,      // and a node that loses its data directory
  TooManyNodes,  // N is only half of them
};

struct World {
  struct Node {
    replica::Member self;
    // on disk
    std::optional<Founding> promise;
    std::uint64_t cluster_id = 0;  // it has this cluster's data
    // in memory
    std::unique_ptr<FoundingRules> rules;  // null: it is down
    int life = 0;                          // grows with each start: what was asked before isn't answered any more
    std::set<std::string> known;           // addresses that the names have given
  };

  World(std::uint64_t seed, Mistake planted, Trouble kind) : rng(seed), mistake(planted), trouble(kind) {
    const std::size_t sizes[] = {1, 2, 3, 3, 5};
    expect = kind == Trouble::LostDisk ? 3 : sizes[rng.below(std::size(sizes))];
    const std::size_t more = kind == Trouble::LostDisk ? rng.below(2) : rng.below(expect);  // a lost disk counts twice
    const std::size_t voters = kind == Trouble::TooManyNodes ? 2 * expect : expect + more, replicas = rng.below(2);
    for (std::size_t i = 0; i < voters + replicas; ++i) {
      const std::string name = "n" + std::to_string(i + 1);
      nodes.push_back(
          {.self = {
               .raft_id = RaftId{i + 1}, .node_id = name, .raft_addr = name + ":4002", .read_replica = i >= voters}});
      nodes.back().known.insert(nodes.back().self.raft_addr);
      after(rng.below(kind == Trouble::TooManyNodes ? 100 : 20'000), [this, i] { turn(i); });
    }
  }

  void after(std::uint64_t ms, std::function<void()> work) {
    events.emplace(now + std::chrono::milliseconds(ms), std::move(work));
  }
  bool chance(std::uint64_t percent) { return !calm && rng.below(100) < percent; }
  std::uint64_t delay() { return chance(5) ? rng.below(9'000) : 1 + rng.below(calm ? 20 : 300); }

  static std::uint64_t promised_to(const Node& node) {
    return node.rules && node.rules->promise() ? node.rules->promise()->cluster_id : 0;
  }
  // It works: a member is there, and of its founders a majority that takes part.
  bool works(std::uint64_t cluster) const {
    const auto members = founded.find(cluster);
    if (members == founded.end()) return false;
    std::size_t there = 0, with_data = 0;
    for (const Node& node : nodes) {
      if (!node.rules || !members->second.contains(node.self.raft_id)) continue;
      with_data += node.cluster_id == cluster ? 1 : 0;
      there += node.cluster_id == cluster || promised_to(node) == cluster ? 1 : 0;
    }
    return with_data > 0 && 2 * there > members->second.size();
  }

  void start(Node& node) {
    ++node.life;
    const bool forgets = mistake == Mistake::MemberForgetsItsCluster;
    node.rules = std::make_unique<FoundingRules>(FoundingRules::Settings{.self = node.self,
                                                                         .expect = node.self.read_replica ? 0 : expect,
                                                                         .promise = node.promise,
                                                                         .cluster_id = forgets ? 0 : node.cluster_id},
                                                 rng);
  }
  void crash(Node& node) { node.rules.reset(); }

  void empty_directory(Node& node) {
    crash(node);
    const std::uint64_t had = std::exchange(node.cluster_id, 0);
    node.promise.reset();
    node.self.raft_id = RaftId{++last_raft_id};
    if (std::ranges::none_of(nodes, [&](const Node& other) { return other.cluster_id == had; })) founded.erase(had);
  }
  // Does what the log says: "empty the data directories of ...".
  void obey(const Node& node) {
    if (node.rules->waiting().find("so empty the data directories of") == std::string::npos) return;
    ++obeyed;
    const std::uint64_t promised = promised_to(node);
    for (Node& other : nodes)
      if (promised_to(other) == promised) empty_directory(other);
  }

  void turn(std::size_t i) {
    Node& node = nodes[i];
    after(100 + rng.below(300), [this, i] { turn(i); });
    if (!node.rules) {
      if (calm || rng.below(100) < 15) start(node);
      return;
    }
    if (chance(2)) return crash(node);
    if (trouble == Trouble::LostDisk && !node.self.read_replica && last_raft_id == 100 && chance(2))
      return empty_directory(node);
    if (trouble == Trouble::LostDisk && calm) obey(node);
    if (!node.rules) return;
    if (calm || rng.below(10) == 0) node.known.insert(nodes[rng.below(nodes.size())].self.raft_addr);
    if (chance(90) || calm) node.rules->addresses_are(now, {node.known.begin(), node.known.end()});
    if (node.cluster_id == 0 && works(promised_to(node)) && rng.below(4) == 0) {  // Raft feeds it
      node.cluster_id = promised_to(node);
      node.promise.reset();
    }
    if (mistake != Mistake::MemberForgetsItsCluster) node.rules->belongs_to(node.cluster_id, works(node.cluster_id));
    node.rules->time_is(now);
    settle(i, {});
  }

  // What the shell does after each event: the promise first, then all that leaves the node.
  void settle(std::size_t i, const std::function<void()>& answer) {
    Node& node = nodes[i];
    if (chance(1)) return crash(node);
    if (mistake == Mistake::AnswerBeforeStored) {
      after(500, [this, i, life = node.life, promise = node.rules->promise()] {
        if (nodes[i].rules && nodes[i].life == life && nodes[i].cluster_id == 0) nodes[i].promise = promise;
      });
    } else if (mistake != Mistake::PromiseNotStored && node.cluster_id == 0) {
      node.promise = node.rules->promise();
    }
    if (chance(1)) return crash(node);
    if (answer) answer();
    FoundingRules::Work work = node.rules->take_work();
    if (work.found) {
      if (chance(10)) return crash(node);
      for (const replica::Member& member : work.found->members) founded[work.found->cluster_id].insert(member.raft_id);
      node.cluster_id = work.found->cluster_id;
      node.rules->belongs_to(node.cluster_id, false);
      if (chance(10)) return crash(node);
    }
    for (auto& [addr, question] : work.questions) ask(i, addr, std::move(question));
    if (!work.join.empty()) after(delay(), [this, i, life = node.life, addr = work.join] { join(i, life, addr); });
  }

  Node& at(const std::string& addr) {
    return *std::ranges::find_if(nodes, [&](const Node& node) { return node.self.raft_addr == addr; });
  }
  std::size_t index(const Node& node) const { return static_cast<std::size_t>(&node - nodes.data()); }

  void ask(std::size_t i, const std::string& addr, FoundingQuestion question) {
    const auto told = [this, i, life = nodes[i].life, addr](const std::function<void(FoundingRules&)>& tell) {
      if (!nodes[i].rules || nodes[i].life != life) return;
      tell(*nodes[i].rules);
      settle(i, {});
    };
    const auto silent = [this, told, addr](FoundingRules::Silence how) {
      told([&](FoundingRules& rules) { rules.unanswered(now, addr, how, "no answer"); });
    };
    after(delay(), [this, addr, question, told, silent] {
      Node& other = at(addr);
      if (chance(10)) return after(2000, [silent] { silent(FoundingRules::Silence::Unknown); });
      if (!other.rules) return after(1, [silent] { silent(FoundingRules::Silence::Nobody); });
      if (chance(3)) return after(1, [silent] { silent(FoundingRules::Silence::Unclear); });  // it is still starting
      const FoundingAnswer answer = other.rules->asked(now, question);
      settle(index(other), [this, addr, question, answer, told] {
        if (chance(10)) return;
        after(delay(), [this, addr, question, answer, told] {
          told([&](FoundingRules& rules) { plant_and_answer(rules, addr, question, answer); });
        });
      });
    });
  }

  void plant_and_answer(FoundingRules& rules, const std::string& addr, const FoundingQuestion& question,
                        FoundingAnswer answer) {
    if (mistake == Mistake::AnybodyEndsPromises && answer.given_up && rules.promise())
      answer.from.node.raft_id = rules.promise()->founder;
    if (mistake == Mistake::RefusalsCount && question.claim) answer.verdict = FoundingAnswer::Verdict::Granted;
    rules.answered(now, addr, question, answer);
  }

  void join(std::size_t i, int life, const std::string& addr) {
    Node& node = nodes[i];
    if (!node.rules || node.life != life) return;
    const Node& member = at(addr);
    if (node.cluster_id == 0 && member.rules && works(member.cluster_id)) {
      for (Node& founder : nodes)  // that it is a member is in the logs of a majority
        if (promised_to(founder) == member.cluster_id) founder.cluster_id = member.cluster_id;
      node.cluster_id = member.cluster_id;
      node.promise.reset();
      node.rules->belongs_to(node.cluster_id, true);
    } else {
      node.rules->not_joined("no leader");
    }
  }

  // False: not all nodes ended in one cluster.
  bool run() {
    const SteadyTime calm_from = now + 40s, end = now + 200s;
    while (founded.size() < 2 && now < end) {
      const auto next = events.begin();
      now = next->first;
      const auto work = std::move(next->second);
      events.erase(next);
      calm = now >= calm_from;
      work();
      if (std::ranges::all_of(nodes, [](const Node& node) { return node.cluster_id != 0; })) break;
    }
    return founded.size() == 1 &&
           std::ranges::all_of(nodes, [this](const Node& node) { return node.cluster_id == founded.begin()->first; });
  }

  test::SeededRng rng;
  const Mistake mistake;
  const Trouble trouble;
  int obeyed = 0;
  std::uint64_t last_raft_id = 100;  // of directories that were emptied
  std::size_t expect = 0;
  SteadyTime now{1h};
  bool calm = false;
  std::vector<Node> nodes;
  std::multimap<SteadyTime, std::function<void()>> events;
  std::map<std::uint64_t, std::set<RaftId>> founded;  // cluster -> its founders; without those of which no data is left
};

std::uint64_t number(const char* name, std::uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// How often the log's advice was followed.
int expect_one_cluster(Trouble trouble, std::uint64_t seeds) {
  int obeyed = 0;
  const std::uint64_t first = number("RQ_FIRST_SEED", 1), end = first + number("RQ_SEEDS", seeds);
  for (std::uint64_t seed = first; seed < end; ++seed) {
    World world(seed, Mistake::None, trouble);
    const bool ended = world.run();
    obeyed += world.obeyed;
    EXPECT_LE(world.founded.size(), 1u) << "two clusters, seed " << seed;
    for (const World::Node& node : world.nodes)
      EXPECT_TRUE(ended) << "seed " << seed << ", " << node.self.node_id << ": "
                         << (node.rules ? node.rules->waiting() : "down");
    if (::testing::Test::HasFailure()) break;
  }
  return obeyed;
}

TEST(FoundingSim, AtMostOneClusterIsFoundedAndAllNodesEndInIt) {
  EXPECT_EQ(expect_one_cluster(Trouble::Usual, 2000), 0);
}

TEST(FoundingSim, SoItIsWhenADiskIsLostAndTheLogIsObeyed) { EXPECT_GT(expect_one_cluster(Trouble::LostDisk, 1000), 0); }

class PlantedMistake : public ::testing::TestWithParam<Mistake> {};

TEST_P(PlantedMistake, LeadsToTwoClusters) {
  const std::uint64_t seeds = number("RQ_SEEDS", 2000);
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    World world(seed, GetParam(), Trouble::Usual);
    (void)world.run();
    if (world.founded.size() > 1) return RecordProperty("first_seed", static_cast<int>(seed));
  }
  FAIL() << "not found in " << seeds << " runs";
}

// Why N has to be more than half of all nodes, which the rules can only tell when they see that many.
TEST(FoundingSim, TwoClustersAreFoundedWhereHalfOfTheNodesAreEnough) {
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    World world(seed, Mistake::None, Trouble::TooManyNodes);
    (void)world.run();
    if (world.founded.size() > 1) return;
  }
  FAIL() << "the model never splits its nodes";
}

INSTANTIATE_TEST_SUITE_P(FoundingSim, PlantedMistake,
                         ::testing::Values(Mistake::PromiseNotStored, Mistake::AnswerBeforeStored,
                                           Mistake::AnybodyEndsPromises, Mistake::RefusalsCount,
                                           Mistake::MemberForgetsItsCluster));

}  // namespace
}  // namespace rq::cluster
