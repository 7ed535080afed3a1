// Clusters of the shipped Agent, with its host, its coordinator and the rules of `catalog`, in virtual time. Only what
// context.h declares is simulated: test_process.h, test_copies.h and test_network.h implement it on the abstract Raft
// groups of test_raft.h. test_invariants.h is checked throughout, and test_convergence.h at the end of each run.
//
// Not modelled: the messages of Raft, log compaction, corrupt files, full disks, changed addresses, one-way partitions,
// graceful shutdown, rolling upgrades, restores, users, nodes that peers.json omits but that keep running, and more
// than kDroppedMax drops.
//
// RQ_MODEL_SEEDS=N runs N seeds and both downtimes of every crash, RQ_MODEL_SEED=N one seed with a trace.
#include <gtest/gtest.h>

#include <cstdlib>

#include "base/log.h"
#include "coordination/test_chaos.h"
#include "coordination/test_convergence.h"

namespace rq::coordination::model {
namespace {

using Kind = Request::Kind;

std::uint64_t number_from(const char* variable, std::uint64_t otherwise) {
  const char* const text = std::getenv(variable);
  return text != nullptr ? std::strtoull(text, nullptr, 10) : otherwise;
}

class CatalogModel : public ::testing::Test {
  void SetUp() override { log::set_level(log::Level::Off); }
  void TearDown() override { log::set_level(log::Level::Info); }
};

void start_all(Cluster& cluster) {
  for (auto& [name, node] : cluster.nodes) cluster.start(node);
  cluster.world().run_for(2'500);
}

// Retries as an operator would, while a client writes through every node in turn.
void insist(Cluster& cluster, const Request& request, const std::function<bool()>& took_effect) {
  World& world = cluster.world();
  const auto outcome = std::make_shared<std::optional<bool>>(false);
  for (Ms waited = 0, asked = 0; *outcome != true && world.failure.empty(); waited += 100) {
    if (waited == 0 || (*outcome == false && waited >= asked + 1'000) || waited > asked + 30'000) {
      asked = waited;
      outcome->reset();
      cluster.request(request, [outcome, &world, took_effect](const Result<>& result) {
        world.require(!result || took_effect(), "a request succeeded before it had taken effect");
        *outcome = result || took_effect();
      });
    }
    cluster.write(world.any_of(cluster.nodes).second, "shop");
    world.run_for(100);
    world.require(waited < 120'000, "the request never succeeded");
  }
}

bool is_ready(Cluster& cluster, const std::string& name) {
  const Entry* const entry = cluster.catalog().find(name);
  return entry != nullptr && entry->state == State::Ready;
}

void create(Cluster& cluster, const Request& request) {
  insist(cluster, request, [&cluster, name = request.name] { return is_ready(cluster, name); });
}

void create_shop(Cluster& cluster) {
  create(cluster, {.name = "shop", .max_bytes = 1U << 20U, .nodes = {"n1", "n2", "n3"}});
}

void create_shop_and_write(Cluster& cluster) {
  create_shop(cluster);
  cluster.write(cluster.nodes.at("n2"), "shop");
  cluster.world().run_for(100);
}

struct Script {
  std::size_t nodes;
  std::function<void(Cluster&)> prepare, act;
  bool keeps_shop = true;  // with all its writes
};
using Fault = std::function<void(Cluster&)>;

// Returns the number of steps.
int play(const Script& script, int step, const Fault& fault) {
  Reached reached;
  Cluster cluster(1, /*trace=*/false, reached, std::vector<Flags>(script.nodes));
  World& world = cluster.world();
  start_all(cluster);
  script.prepare(cluster);
  const int first = world.steps;
  world.interrupt_at = first + step;
  world.interrupt = [&] { fault(cluster); };
  script.act(cluster);
  Convergence(cluster).await(1'000);
  EXPECT_EQ(world.failure, "") << "fault at step " << step;
  EXPECT_FALSE(world.interrupt) << "step " << step << " was not reached";
  EXPECT_TRUE(!script.keeps_shop || is_ready(cluster, "shop")) << "fault at step " << step;
  EXPECT_TRUE(!script.keeps_shop || reached["a recovery lost writes"] == 0) << "fault at step " << step;
  return world.steps - first;
}

void at_every_step(const Script& script, const Fault& fault, int first = 1, int stride = 1) {
  const int steps = play(script, 0, [](Cluster&) {});
  EXPECT_GT(steps, 10);
  for (int step = first; step <= steps && !::testing::Test::HasFailure(); step += stride) play(script, step, fault);
}

// A short downtime leaves the node's last report valid; after a long one the others have continued without it. To save
// time, the two alternate from step to step by default.
void crash_at_every_step(const Script& script) {
  const int stride = number_from("RQ_MODEL_SEEDS", 0) != 0 ? 1 : 2;
  for (int number = 1; std::cmp_less_equal(number, script.nodes); ++number)
    for (const int slow : {0, 1}) {
      const NodeId victim = "n" + std::to_string(number);
      const Ms downtime = slow != 0 ? 7'000 : 50;
      SCOPED_TRACE(victim + " crashes for " + std::to_string(downtime) + " ms");
      const auto crash = [&](Cluster& cluster) {
        cluster.crash(cluster.nodes.at(victim));
        cluster.world().after(downtime, [&] { cluster.start(cluster.nodes.at(victim)); });
      };
      at_every_step(script, crash, 1 + (number + slow) % stride, stride);
    }
}

TEST_F(CatalogModel, CreateWaitsForANodeThatIsNotReadyButNotForever) {
  for (const int refusals : {3, 1'000'000}) {
    const auto create_once = [refusals](Cluster& cluster) {
      cluster.foundings_to_refuse() = refusals;
      for (const auto& [name, node] : cluster.nodes) cluster.request({.name = name, .nodes = {name}});
      cluster.world().run_for(60'000);
      EXPECT_LT(cluster.foundings_to_refuse(), refusals);
      EXPECT_EQ(cluster.catalog().databases.size(), refusals == 3 ? 3U : 1U);  // the coordinator needs no RPC
    };
    play({3, [](Cluster&) {}, create_once, /*keeps_shop=*/false}, 0, [](Cluster&) {});
  }
}

TEST_F(CatalogModel, CreateSurvivesACrashAtEveryStep) {
  crash_at_every_step({3, [](Cluster&) {}, create_shop});
}

TEST_F(CatalogModel, DropSurvivesACrashAtEveryStep) {
  const auto drop = [](Cluster& cluster) {
    insist(cluster, {.kind = Kind::Drop, .name = "shop"}, [&] { return cluster.catalog().databases.empty(); });
  };
  crash_at_every_step({3, create_shop_and_write, drop, /*keeps_shop=*/false});
}

TEST_F(CatalogModel, MoveSurvivesACrashAtEveryStep) {
  const auto move = [](Cluster& cluster) {
    const Request request{.kind = Kind::Alter, .name = "shop", .nodes = {"n2", "n3", "n4"}};
    insist(cluster, request, [&cluster, request] { return cluster.catalog().find("shop")->voters == request.nodes; });
  };
  crash_at_every_step({4, create_shop_and_write, move});
}

TEST_F(CatalogModel, RemovalOfANodeSurvivesACrashAtEveryStep) {
  const auto remove = [](Cluster& cluster) {
    insist(cluster, {.kind = Kind::RemoveNode, .name = "n1"}, [&] { return cluster.catalog().count_on("n1") == 0; });
    for (int i = 0; i < 300 && cluster.is_member(cluster.nodes.at("n1")); ++i) cluster.world().run_for(100);
    cluster.retire(cluster.nodes.at("n1"));
  };
  crash_at_every_step({4, create_shop_and_write, remove});
}

TEST_F(CatalogModel, RecoverySurvivesACrashAtEveryStep) {
  const auto lose_quorum = [](Cluster& cluster) {
    create_shop_and_write(cluster);
    for (const char* const name : {"n1", "n2"}) {
      cluster.retire(cluster.nodes.at(name));
      cluster.world().run_for(3'000);
      cluster.reap(name);
      if (name[1] == '1') cluster.crash(cluster.nodes.at("n2"));  // before the group can shrink
    }
  };
  const auto recover = [](Cluster& cluster) {
    insist(cluster, {.kind = Kind::Recover, .name = "shop"},
           [&] { return is_ready(cluster, "shop") && cluster.catalog().find("shop")->recovery != 0; });
  };
  crash_at_every_step({5, lose_quorum, recover});
}

TEST_F(CatalogModel, RecoveryOfMainSurvivesACrashAtEveryStep) {
  const auto recover = [](Cluster& cluster) {
    cluster.recover_main({&cluster.nodes.at("n3"), &cluster.nodes.at("n4")});
    start_all(cluster);
  };
  crash_at_every_step({4, create_shop_and_write, recover});
}

// From n1 alone to n4 and n5, while a client writes through all nodes.
Script long_move() {
  const auto prepare = [](Cluster& cluster) { create(cluster, {.name = "shop", .nodes = {"n1"}}); };
  const auto move = [](Cluster& cluster) {
    cluster.write(cluster.nodes.at("n1"), "shop");
    cluster.request({.kind = Kind::Alter, .name = "shop", .nodes = {"n4", "n5"}});
    for (int i = 0; i < 40; ++i) {
      cluster.world().run_for(250);
      for (auto& [name, node] : cluster.nodes) cluster.write(node, "shop");
    }
  };
  return {5, prepare, move, /*keeps_shop=*/false};
}

TEST_F(CatalogModel, RecoveryOfMainDuringAMoveWaitsForTheOldNode) {
  at_every_step(long_move(), [](Cluster& cluster) {
    Node& old = cluster.nodes.at("n1");
    cluster.recover_main({&old, &cluster.nodes.at("n2"), &cluster.nodes.at("n4")});
    for (const char* const name : {"n2", "n4"}) cluster.start(cluster.nodes.at(name));
    cluster.world().after(12'000, [&] { cluster.start(old); });
  });
}

TEST_F(CatalogModel, DropDuringAMoveWaitsForThePartitionedNewNodes) {
  at_every_step(long_move(), [](Cluster& cluster) {
    cluster.request({.kind = Kind::Drop, .name = "shop"});
    for (const char* const name : {"n4", "n5"}) {
      Machine& machine = cluster.nodes.at(name).machine;
      machine.side = 1;
      cluster.world().after(8'000, [&machine] { machine.side = 0; });
    }
  });
}

// n1 and n2 are partitioned while the database is recovered on n3. Then only these three survive, and none of them has
// that recovery in its log of `main`.
TEST_F(CatalogModel, ARecoveryThatTheCatalogLostStillCounts) {
  Reached reached;
  Cluster cluster(1, /*trace=*/false, reached, std::vector<Flags>(7));
  start_all(cluster);
  create_shop_and_write(cluster);
  const std::vector<Node*> survivors = {&cluster.nodes.at("n1"), &cluster.nodes.at("n2"), &cluster.nodes.at("n3")};
  survivors[0]->machine.side = survivors[1]->machine.side = 1;
  survivors[2]->main->stalled_until = 1'000'000;
  if (survivors[2]->main->leads()) survivors[2]->main->transfer("n4");
  cluster.world().run_for(5'000);
  insist(cluster, {.kind = Kind::Recover, .name = "shop"}, [&] { return cluster.catalog().find("shop")->recovery; });
  cluster.world().run_for(2'000);
  bool acknowledged = false;
  cluster.write(*survivors[2], "shop", [&](DatabaseId) { acknowledged = true; });
  cluster.world().run_for(1'000);
  ASSERT_TRUE(acknowledged);
  reached.clear();  // the first recovery gave up what n1 and n2 wrote
  cluster.recover_main(survivors);
  survivors[0]->machine.side = survivors[1]->machine.side = 0;
  start_all(cluster);
  Convergence(cluster).await(1'000);
  EXPECT_EQ(cluster.world().failure, "");
  EXPECT_EQ(reached["rewinds the catalog"], 1);
  EXPECT_EQ(reached["a recovery lost writes"], 0);
  EXPECT_TRUE(is_ready(cluster, "shop"));
}

// The databases are created on all six nodes, or on three before the others join.
TEST_F(CatalogModel, TwelveDatabasesSpreadOverSixNodes) {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    Reached reached;
    Cluster cluster(seed, /*trace=*/false, reached, std::vector<Flags>(seed % 2 == 0 ? 6 : 3));
    start_all(cluster);
    for (int i = 0; i < 12; ++i) create(cluster, {.name = "d" + std::to_string(i), .replicas = 3});
    while (cluster.nodes.size() < 6) cluster.start(cluster.add({}));
    Convergence(cluster).await(7'000);
    ASSERT_EQ(cluster.world().failure, "") << "seed " << seed;
    std::map<NodeId, int> leaders;
    for (const auto& [name, entry] : cluster.catalog().databases) ++leaders[cluster.leader(entry.id)->machine.name];
    for (const auto& [name, node] : cluster.nodes) {
      EXPECT_EQ(cluster.disk(node).size(), 6) << name << ", seed " << seed;
      EXPECT_NEAR(leaders[name], 2, 1) << name << ", seed " << seed;
    }
  }
}

std::string run_randomly(std::uint64_t seed, bool trace, Reached& reached) {
  World dice(~seed, false, reached);
  std::vector<Flags> founders(1);
  for (Ms i = dice.between(0, 5); i > 0; --i) founders.push_back(random_flags(dice));
  Cluster cluster(seed, trace, reached, founders);
  start_all(cluster);
  Chaos(cluster).run(40'000);
  Convergence(cluster).await(7'000);
  return cluster.world().failure;
}

TEST_F(CatalogModel, RandomFaultsKeepTheInvariantsAndConverge) {
  const std::uint64_t only = number_from("RQ_MODEL_SEED", 0);
  const std::uint64_t last = only != 0 ? only : number_from("RQ_MODEL_SEEDS", 600);
  Reached reached;
  for (std::uint64_t seed = std::max<std::uint64_t>(only, 1); seed <= last; ++seed)
    EXPECT_EQ(run_randomly(seed, only != 0, reached), "") << "RQ_MODEL_SEED=" << seed;
  if (only != 0) return;
  for (const char* const what :
       {"PUT succeeded", "PATCH succeeded", "DELETE succeeded", "POST recover succeeded", "/remove succeeded",
        "abandoned", "lost", "unknown outcome", "ahead of its log", "rewinds the catalog", "a recovery lost writes",
        "is reaped", "rejoins", "spreads leaders", "trash", "delete"})
    EXPECT_GT(reached[what], 0) << what;
}

}  // namespace
}  // namespace rq::coordination::model
