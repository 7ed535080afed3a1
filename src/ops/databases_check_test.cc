#include "ops/databases_check.h"

#include <gtest/gtest.h>

#include "ops/database_summary.h"

namespace rq::ops {
namespace {

// This node is n1. It follows n2 in the database `shop`.
class DatabasesCheckTest : public ::testing::Test {
 protected:
  static std::string block_of(const DatabaseSummary& database) {
    JsonTree tree;
    put_summary(tree, ClusterSummary{.databases = {database}, .count = 1, .count_max = 1024, .open_max = 64});
    std::string json;
    tree.write(json);
    return json;
  }
  void expect_finding(const std::string& expected) const {
    std::string text;
    for (const Finding& finding : check_databases(block_of(shop), [this](const std::string&) { return of_leader; }))
      text += finding_text(finding);
    EXPECT_TRUE(text.starts_with(expected)) << text;
  }

  DatabaseSummary shop{.name = "shop",
                       .state = "ready",
                       .nodes = {"n1", "n2", "n3"},
                       .voters = {"n1", "n2", "n3"},
                       .leader = "n2",
                       .copy = CopySummary()};
  std::optional<std::string> of_leader;
};

TEST_F(DatabasesCheckTest, SaysNothingWithoutDatabasesOrAboutAnotherResponse) {
  for (const char* json : {"{}", "", "[1]", R"({"by_name":7,"open":"x"})"})
    EXPECT_TRUE(check_databases(json, nullptr).empty()) << json;
  EXPECT_TRUE(check_databases(R"({"hidden":true})", nullptr).at(0).skipped);
}

TEST_F(DatabasesCheckTest, ReportsWorseningStates) {
  expect_finding("[ ok ] databases: 1 of 1");
  shop.down = std::set<std::string>{"n3"};
  expect_finding("[warn] database shop: 2 of 3 voters reachable, 2 needed: one more failure");
  shop.leader = "";
  expect_finding("[warn] database shop: this node knows no leader");
  shop.down->insert("n2");
  expect_finding("[BAD!] database shop: no quorum");
  shop.state = "recovering";
  expect_finding("[BAD!] database shop: it is recovering");
  shop.copy->apply_running_seconds = 65;
  expect_finding("[BAD!] database shop: a write has blocked all others for 1m5s");
  shop.copy->quarantined = true;
  expect_finding("[BAD!] database shop: this node's copy is quarantined");
}

TEST_F(DatabasesCheckTest, WarnsFromNineTenthsOfTheQuota) {
  shop.max_bytes = 1000;
  for (const auto& [bytes, level] : {std::pair(899, "[ ok ]"), std::pair(900, "[warn]"), std::pair(1000, "[BAD!]")}) {
    shop.bytes = bytes;
    expect_finding(level);
  }
}

TEST_F(DatabasesCheckTest, AsksTheLeaderAboutArchiving) {
  shop.copy->history_error = "";
  expect_finding("[warn] databases: the check of backups, archiving and CDC is skipped for shop");
  DatabaseSummary there = shop;
  there.copy->unrestorable_seconds = 301;
  of_leader = block_of(there);
  expect_finding("[warn] database shop: the oldest write that is not restorable is 5m1s old");
  there.copy->history_error = "denied";
  of_leader = block_of(there);
  expect_finding("[BAD!] database shop: archiving fails on the leader n2: denied");
}

TEST_F(DatabasesCheckTest, FindsACatalogErrorByItsFieldOrByThePrefixOfAnOlderNode) {
  const auto findings = [](const std::string& job) {
    const std::string json = R"({"by_name":{"main":{"leader":"n1","copy":{"is_leader":true,"history":)" + job + "}}}}";
    std::string text;
    for (const Finding& finding : check_databases(json, nullptr)) text += finding_text(finding);
    return text;
  };
  constexpr std::string_view kFinding = "cannot save the list of databases: denied";
  EXPECT_NE(findings(R"({"error":"any text","catalog_error":"denied"})").find(kFinding), std::string::npos);
  EXPECT_NE(findings(R"({"error":"catalog: denied"})").find(kFinding), std::string::npos);
  EXPECT_EQ(findings(R"({"error":"catalog: denied","catalog_error":""})").find(kFinding), std::string::npos);
}

}  // namespace
}  // namespace rq::ops
