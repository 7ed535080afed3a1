// Single decisions: the errors that operators see, and the limits that model_test.cc does not reach.
#include <gtest/gtest.h>

#include "catalog/coordinator_rules.h"
#include "catalog/node_rules.h"
#include "catalog/request_rules.h"

namespace rq::catalog {
namespace {

// The voters n1 to n3 and the read replica n4, all up. The database `shop` is ready on the voters, and n1 leads it.
class CatalogRules : public ::testing::Test {
 protected:
  using enum Request::Kind;

  CatalogRules() {
    for (const char* const node : {"n1", "n2", "n3", "n4"}) {
      observed.members[node] = {RaftId{observed.members.size() + 1}, node[1] != '4'};
      observed.reports[node] = {.node = node};
    }
    add("shop");
  }

  Entry& add(const std::string& name) {
    const Entry entry{.id = DatabaseId{++ids}, .name = name, .state = State::Ready, .replicas = 3, .voters = voters};
    observed.reports["n1"].copies[entry.id] = {.open = true, .voters = voters, .leads = Term{1}};
    return catalog.databases[name] = entry;
  }
  Entry& shop() { return catalog.databases.at("shop"); }
  Catalog granted(const Request& request) { return decide(catalog, observed, request, {DatabaseId{++ids}}).value(); }
  ::testing::AssertionResult refuses(const Request& request, Errc code, std::string_view text) {
    const Result<Catalog> decided = decide(catalog, observed, request, {DatabaseId{++ids}});
    if (!decided && decided.error().code == code && decided.error().text().find(text) != std::string::npos)
      return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << (decided ? "granted" : decided.error().text());
  }

  const Nodes voters = {"n1", "n2", "n3"};
  Catalog catalog{.version = 1};
  Observed observed{.settled = true};
  std::uint64_t ids = 0;
};

TEST_F(CatalogRules, RefusesBadNames) {
  for (const std::string name : {"", "Shop", "1a", "a_b", "../a", "a\n"})
    EXPECT_TRUE(refuses({.name = name}, Errc::BadRequest, "invalid database name")) << name;
  EXPECT_TRUE(refuses({.name = std::string(64, 'a')}, Errc::BadRequest, "up to 63"));
  EXPECT_TRUE(check_name(std::string(63, 'a')));
  for (const char* const name : {"default", "v2", "v3-protobuf"})
    EXPECT_TRUE(refuses({.name = name}, Errc::BadRequest, "is reserved")) << name;
  for (const Request::Kind kind : {Alter, Drop, Recover}) {
    EXPECT_TRUE(refuses({.kind = kind, .name = "main"}, Errc::BadRequest, "the database main cannot"));
    EXPECT_TRUE(refuses({.kind = kind, .name = "other"}, Errc::NotFound, "no such database: other"));
  }
}

TEST_F(CatalogRules, RefusesBadOptions) {
  EXPECT_TRUE(refuses({.name = "a", .max_bytes = 65535}, Errc::BadRequest, "at least 65536"));
  EXPECT_EQ(granted({.name = "a", .max_bytes = 65536}).find("a")->max_bytes, 65536);
  EXPECT_TRUE(refuses({.name = "a", .replicas = 4}, Errc::BadRequest, "only 3 nodes can hold one"));
  EXPECT_TRUE(refuses({.name = "a", .replicas = 2, .nodes = {"n1"}}, Errc::BadRequest, "give only one"));
  EXPECT_TRUE(refuses({.name = "a", .nodes = {"n9"}}, Errc::BadRequest, "no such node: n9"));
  EXPECT_TRUE(refuses({.name = "a", .nodes = {"n4"}}, Errc::BadRequest, "-database-host"));
  EXPECT_TRUE(refuses({.kind = Alter, .name = "shop", .foreign_keys = true}, Errc::BadRequest, "only at creation"));
  observed.reports["n4"].hosts = true;
  EXPECT_EQ(granted({.name = "a", .replicas = 4}).find("a")->voters.size(), 4);
}

TEST_F(CatalogRules, ARepeatedCreationChangesNothing) {
  EXPECT_EQ(granted({.name = "shop"}), catalog);
  EXPECT_EQ(granted({.name = "shop", .replicas = 3}), catalog);
  EXPECT_TRUE(refuses({.name = "shop", .replicas = 1}, Errc::AlreadyExists, "other options"));
  EXPECT_TRUE(refuses({.name = "shop", .foreign_keys = true}, Errc::AlreadyExists, "other options"));
}

TEST_F(CatalogRules, RefusesWhatTheStateForbids) {
  EXPECT_TRUE(refuses({.kind = Recover, .name = "shop"}, Errc::AlreadyExists, "needs no recovery"));
  observed.reports["n3"].copies[shop().id].recovery = 1;
  EXPECT_EQ(granted({.kind = Recover, .name = "shop"}).find("shop")->state, State::Recovering);
  shop().state = State::Dropping;
  EXPECT_TRUE(refuses({.name = "shop"}, Errc::Busy, "is being dropped"));
  EXPECT_TRUE(refuses({.kind = Recover, .name = "shop"}, Errc::AlreadyExists, "is dropping"));
  shop().state = State::Lost;
  EXPECT_TRUE(refuses({.name = "shop"}, Errc::AlreadyExists, "drop it first"));
  EXPECT_TRUE(refuses({.kind = Alter, .name = "shop", .replicas = 1}, Errc::AlreadyExists, "is lost"));
}

TEST_F(CatalogRules, CreatesWhileAMinorityIsDown) {
  observed.reports.erase("n3");
  EXPECT_EQ(granted({.name = "a"}).find("a")->voters, voters);
  EXPECT_EQ(granted({.name = "a", .replicas = 3}).find("a")->voters, (Nodes{"n1", "n2"}));
  EXPECT_TRUE(refuses({.name = "a", .nodes = voters}, Errc::Busy, "n3 is unreachable"));
  observed.reports.erase("n2");
  EXPECT_TRUE(refuses({.name = "a"}, Errc::Busy, "too few of the nodes n1, n2, n3"));
  EXPECT_TRUE(refuses({.name = "a", .replicas = 3}, Errc::Busy, "only 1 of the nodes"));
}

TEST_F(CatalogRules, ADatabaseWithoutALeaderIsDroppedOnlyByForce) {
  observed.reports.erase("n1");
  EXPECT_TRUE(refuses({.kind = Drop, .name = "shop"}, Errc::AlreadyExists, "add ?force"));
  EXPECT_TRUE(granted({.kind = Drop, .name = "shop", .force = true}).was_dropped(shop().id));
}

TEST_F(CatalogRules, RefusesToRemoveANodeThatIsNeeded) {
  observed.reports["n1"].copies.clear();
  EXPECT_TRUE(refuses({.kind = RemoveNode, .name = "n3"}, Errc::AlreadyExists, "would lose their quorum: shop"));
  observed.reports.erase("n4");
  shop().state = State::Recovering;
  EXPECT_TRUE(refuses({.kind = RemoveNode, .name = "n4"}, Errc::AlreadyExists, "shop"));
  observed.reports.erase("n2");
  EXPECT_TRUE(refuses({.kind = RemoveNode, .name = "n3"}, Errc::BadRequest, "would not form a quorum"));
  catalog.leaving = {{"n2", observed.members["n2"].raft_id}, {"n3", observed.members["n3"].raft_id}};
  EXPECT_TRUE(refuses({.kind = RemoveNode, .name = "n1"}, Errc::BadRequest, "the only voter"));
  EXPECT_TRUE(refuses({.name = "a", .nodes = {"n3"}}, Errc::AlreadyExists, "n3 is being removed"));
}

TEST_F(CatalogRules, KeepsTheLimitsOfNodesAndOfTheCluster) {
  observed.reports["n2"].capacity = 1;
  EXPECT_TRUE(refuses({.name = "a"}, Errc::AlreadyExists, "n2 has reached its limit of 1"));
  EXPECT_TRUE(refuses({.name = "a", .nodes = {"n2"}}, Errc::AlreadyExists, "-databases-open-max"));
  EXPECT_TRUE(refuses({.name = "a", .replicas = 3}, Errc::AlreadyExists, "only 2 nodes are below their limit"));
  EXPECT_EQ(granted({.name = "a", .replicas = 2}).find("a")->voters, (Nodes{"n1", "n3"}));
  while (catalog.databases.size() < kDatabasesMax) add("d" + std::to_string(ids));
  EXPECT_TRUE(refuses({.name = "a"}, Errc::AlreadyExists, "limit of 1024 databases"));
}

TEST_F(CatalogRules, ARecoveryWaitsAWhileForACopyThatCouldNotBeRead) {
  shop().state = State::Recovering;
  observed.reports["n1"].copies[shop().id] = {.error = "too many open files"};
  observed.reports["n2"].copies[shop().id] = {.last_term = Term{2}, .last_index = Index{9}};
  observed.reports["n3"].copies[shop().id] = {.last_term = Term{3}, .last_index = Index{8}};
  EXPECT_EQ(next_catalog(catalog, observed, 0), catalog);
  observed.unchanged[shop().id] = std::chrono::minutes(1);
  EXPECT_EQ(next_catalog(catalog, observed, 0).find("shop")->founder, "n3");
}

TEST_F(CatalogRules, ADropWaitsForAMajorityOfTheOldVotersAndOfTheNew) {
  const auto completes = [this](const Nodes& actual, const Nodes& down) {
    observed.reports["n1"].copies[shop().id].voters = actual;
    const Catalog dropping = granted({.kind = Drop, .name = "shop"});
    Observed later = observed;
    for (auto& [node, report] : later.reports) report = {.node = node, .version = dropping.version};
    for (const NodeId& node : down) later.reports.erase(node);
    return next_catalog(dropping, later, 0).databases.empty();
  };
  EXPECT_TRUE(completes(voters, {"n3"}));
  EXPECT_FALSE(completes(voters, {"n2", "n3"}));
  EXPECT_TRUE(completes({"n1"}, {"n3"}));
  EXPECT_FALSE(completes({"n1"}, {"n2", "n3"}));  // they may have become voters since the report
}

TEST_F(CatalogRules, ARecoveryBeginsAgainIfItsGroupFails) {
  Entry& entry = shop();
  entry.state = State::Recovering;
  entry.founder = "n2";
  entry.recovery = 5;
  EXPECT_EQ(status_of(catalog, observed).group(entry.id), nullptr);  // n1 leads the old group
  EXPECT_EQ(next_catalog(catalog, observed, 0).find("shop")->founder, "");
  observed.unchanged[entry.id] = kPatience;
  Copy& founder = observed.reports["n2"].copies[entry.id];
  EXPECT_EQ(granted({.kind = Recover, .name = "shop"}), catalog);
  founder.recovery = 5;
  EXPECT_EQ(granted({.kind = Recover, .name = "shop"}).find("shop")->founder, "");
}

TEST_F(CatalogRules, AVoterThatAnOldStatusOmitsIsNotRemovedEarly) {
  const NodeId self = "n1";
  const Status status{.members = voters, .live = {"n1", "n2"}, .settled = true};
  Copy leader{.voters = {"n1", "n2", "n5"}};
  EXPECT_EQ(next_leader_step({catalog, &status, self}, shop(), leader).node, "");
  leader.silent = {"n5"};
  EXPECT_EQ(next_leader_step({catalog, &status, self}, shop(), leader).node, "n5");
}

TEST_F(CatalogRules, ACopyOfAForgottenDropIsKept) {
  const DatabaseId id = shop().id;
  const NodeId self = "n2";
  const Copy copy;
  forget(catalog, id);
  for (std::size_t i = 1; i < kDroppedMax; ++i) forget(catalog, DatabaseId{++ids});
  EXPECT_EQ(next_copy_step({catalog, nullptr, self}, id, &copy, 0), CopyStep::Trash);
  forget(catalog, DatabaseId{++ids});
  EXPECT_EQ(next_copy_step({catalog, nullptr, self}, id, &copy, 0), CopyStep::None);
}

TEST_F(CatalogRules, ANodeDownloadsFewCopiesAtATime) {
  const NodeId self = "n2";
  const Status status = status_of(catalog, observed);
  const NodeFacts facts{catalog, &status, self};
  EXPECT_EQ(next_copy_step(facts, shop().id, nullptr, kFetchesMax - 1), CopyStep::Create);
  EXPECT_EQ(next_copy_step(facts, shop().id, nullptr, kFetchesMax), CopyStep::None);
  EXPECT_TRUE(is_fetching(facts, shop().id, {.open = true}));
  EXPECT_FALSE(is_fetching(facts, shop().id, {.open = true, .complete = true}));
  EXPECT_FALSE(is_fetching(facts, shop().id, {.error = "disk"}));
}

TEST_F(CatalogRules, ADamagedCopyIsReplacedOnlyWhileAnotherNodeLeads) {
  const NodeId self = "n2";
  const Copy copy{.error = "corrupt", .damaged = true};
  Status status = status_of(catalog, observed);
  EXPECT_EQ(next_copy_step({catalog, &status, self}, shop().id, &copy, 0), CopyStep::Trash);
  status.groups.clear();
  EXPECT_EQ(next_copy_step({catalog, &status, self}, shop().id, &copy, 0), CopyStep::Open);
}

TEST_F(CatalogRules, ACopyIsMissingWithoutALeaderOnlyIfAnotherNodeHasData) {
  const NodeId self = "n2";
  for (const bool has_data : {false, true}) {
    observed.reports["n1"].copies[shop().id] = {.open = true, .complete = has_data};
    const Status status = status_of(catalog, observed);
    EXPECT_EQ(is_missing({catalog, &status, self}, shop(), nullptr), has_data);
  }
}

TEST_F(CatalogRules, ANodeIsAwaitedOnlyByADatabaseThatLacksACopy) {
  observed.members["n5"] = {RaftId{5}, true};
  observed.reports["n5"] = {.node = "n5"};
  EXPECT_FALSE(is_awaited(catalog, observed, "n5"));
  shop().replicas = 0;
  EXPECT_TRUE(is_awaited(catalog, observed, "n5"));
  EXPECT_FALSE(is_awaited(catalog, observed, "n1"));
}

TEST_F(CatalogRules, ARemovalCanBeWithdrawn) {
  observed.reports["n4"].hosts = true;
  catalog = granted({.kind = RemoveNode, .name = "n3"});
  EXPECT_TRUE(catalog.leaving.contains("n3"));
  EXPECT_TRUE(granted({.kind = KeepNode, .name = "n3"}).leaving.empty());
}

TEST_F(CatalogRules, ACopyThatHasNotJoinedNeverServes) {
  const NodeId self = "n2";
  const NodeFacts facts{catalog, nullptr, self};
  EXPECT_FALSE(serves(facts, *catalog.find("shop"), {.open = true}, /*last_resort=*/true));
  EXPECT_TRUE(serves(facts, *catalog.find("shop"), {.open = true, .complete = true}, /*last_resort=*/true));
}

}  // namespace
}  // namespace rq::catalog
