#include "health/findings.h"

#include <gtest/gtest.h>

#include <functional>
#include <vector>

#include "health/test_cluster.h"

namespace rq::health {
namespace {

// Such as "warning quota shop, critical disk_full n2".
std::string problems_of(const TestCluster& test) {
  std::string out;
  for (const Finding& finding : diagnose(test.cluster)) {
    if (finding.level == Finding::Level::Ok) continue;
    EXPECT_FALSE(finding.text.empty() || finding.advice.empty()) << finding.code;
    out.append(out.empty() ? "" : ", ").append(severity_of(finding.level)).append(" " + finding.code);
    for (const std::string& subject : {finding.database, finding.node}) out += subject.empty() ? "" : " " + subject;
  }
  return out;
}

using Cases = std::vector<std::pair<std::string, std::function<void(TestCluster&)>>>;

void expect(const Cases& cases) {
  for (const auto& [expected, change] : cases) {
    TestCluster test;
    change(test);
    EXPECT_EQ(problems_of(test), expected);
  }
}

TEST(Findings, AHealthyClusterHasNone) {
  expect({{"", [](TestCluster&) {}},
          {"", [](TestCluster& test) { test.member(2).status = nullptr; }},  // the leader runs an earlier release
          {"", [](TestCluster& test) { test.shop(1).set_moving(true); }},
          {"", [](TestCluster& test) { test.copy(2).set_apply_running_seconds(4); }},
          {"", [](TestCluster& test) { test.copy(3).mutable_cdc()->set_error("from when it was the leader"); }}});
}

TEST(Findings, NameTheNodesThatLackTheStorage) {
  using Check = pb::health::StorageCheck;
  const auto states = [](std::array<Check::State, 3> of_nodes, bool production = false) {
    return [=](TestCluster& test) {
      for (std::size_t node = 1; node <= 3; ++node) {
        test.node(node).set_production(production);
        Check& check = *test.node(node).mutable_databases(0)->mutable_copy()->mutable_backup()->mutable_storage();
        check.set_state(of_nodes.at(node - 1));
        check.set_denied(check.state() == Check::FAILING);
      }
    };
  };
  expect({{"", states({Check::SHARED, Check::CHECKING, Check::UNCONFIRMED})},
          {"critical storage_missing n3", states({Check::SHARED, Check::SHARED, Check::MISSING})},
          {"warning storage_failing n1", states({Check::FAILING, Check::SHARED, Check::SHARED})},
          {"", states({Check::FAILING, Check::FAILING, Check::UNCHECKED})},
          {"warning storage_not_shared", states({Check::NOT_SHARED, Check::NOT_SHARED, Check::NOT_SHARED})},
          {"critical storage_not_shared", states({Check::NOT_SHARED, Check::NOT_SHARED, Check::NOT_SHARED}, true)}});
}

TEST(Findings, CompareTheClusterWithWhatWasIntended) {
  const auto main_of = [](TestCluster& test, std::size_t node) {
    return test.node(node).mutable_databases(0)->mutable_copy();
  };
  const auto backed_up_on = [&](std::size_t nodes) {
    return [&, nodes](TestCluster& test) {
      test.node(2).set_production(true);
      for (std::size_t node = 1; node <= nodes; ++node) main_of(test, node)->mutable_backup();
    };
  };
  expect({{"", [](TestCluster& test) { test.node(3).set_intended_voters(3); }},
          {"warning few_voters main", [](TestCluster& test) { test.node(3).set_intended_voters(5); }},
          {"warning few_voters shop", [](TestCluster& test) { test.shop(1).set_replicas(5); }},
          {"warning no_backups", backed_up_on(0)},
          {"warning no_backups", backed_up_on(2)},
          {"", backed_up_on(3)},
          {"critical not_restored", [&](TestCluster& test) { main_of(test, 2)->mutable_earlier(); }},
          {"critical awaits_rebuild", [&](TestCluster& test) { main_of(test, 2)->mutable_earlier()->set_waits(true); }},
          {"", [&](TestCluster& test) { main_of(test, 3)->mutable_earlier()->set_waits(true); }},  // it is joining
          {"critical awaits_rebuild n3",
           [&](TestCluster& test) { main_of(test, 3)->mutable_earlier()->set_error("denied"); }}});
}

TEST(Findings, OfNodes) {
  const auto expires_in = [](std::int64_t days) {
    return [days](TestCluster& test) { test.node(3).add_certificates()->set_not_after_unix((1000 + days) * 86400); };
  };
  expect({{"warning not_ready n3", [](TestCluster& test) { test.node(3).set_unready("store not ready"); }},
          {"warning disk_low n2", [](TestCluster& test) { test.node(2).mutable_disk()->set_room(500 << 20); }},
          {"critical disk_full n2", [](TestCluster& test) { test.node(2).mutable_disk()->set_room(-1); }},
          {"warning disk_slow n1", [](TestCluster& test) { test.node(1).mutable_disk()->set_slow_sync_ms(900); }},
          {"warning memory n1", [](TestCluster& test) { test.node(1).set_short_of_memory(true); }},
          {"warning clock n2", [](TestCluster& test) { test.member(2).clock_offset_ms = -4000; }},
          {"warning descriptors n1",
           [](TestCluster& test) {
             test.node(1).set_descriptors(700);
             test.node(1).set_descriptors_max(1024);
           }},
          {"", expires_in(21)},
          {"warning certificate n3", expires_in(20)},
          {"critical certificate n3", expires_in(-1)},
          {"critical users_file n2", [](TestCluster& test) { test.node(2).mutable_access()->set_error("line 3"); }},
          {"warning open_access n2", [](TestCluster& test) { test.node(2).mutable_access()->set_open_at(":4001"); }},
          {"warning token_expired", [](TestCluster& test) { test.node(1).mutable_access()->add_expiring(); }},
          {"warning token_expiring",
           [](TestCluster& test) { test.node(1).mutable_access()->add_expiring()->set_expires_ms(4'000'000'000'000); }},
          {"critical auth_differs", [](TestCluster& test) { test.node(2).mutable_access()->set_has_users(true); }},
          {"warning users_differ", [](TestCluster& test) {
             for (const auto& node : test.nodes) node->mutable_access()->set_has_users(true);
             test.node(3).mutable_access()->set_digest("other");
           }}});
}

TEST(Findings, OfANodeThatTheOthersRefuse) {
  const auto refuse = [](TestCluster& test, std::size_t number) {
    test.stop(number);
    test.member(number).refuses = true;
  };
  TestCluster test;
  refuse(test, 2);
  EXPECT_FALSE(is_removed(test.cluster)) << "n2 may have missed the join";
  refuse(test, 3);
  EXPECT_EQ(problems_of(test), "critical removed n1");
  test.cluster.members.push_back({.id = "n4", .status = test.nodes[2]});
  EXPECT_TRUE(is_removed(test.cluster)) << "n4 may have been removed too";
  test.member(4).status = test.nodes[1];
  EXPECT_FALSE(is_removed(test.cluster)) << "the leader knows best";
}

TEST(Findings, OfQuorums) {
  expect({{"warning unreachable n3, warning no_redundancy main, warning no_redundancy shop",
           [](TestCluster& test) { test.stop(3); }},
          {"warning no_leader shop", [](TestCluster& test) { test.copy(2).set_leads(false); }},
          {"critical copy_failed shop n3, warning no_redundancy shop",
           [](TestCluster& test) {
             test.shop(3).clear_copy();
             test.shop(3).set_error("the log is corrupt");
           }},
          {"warning unreachable n2, warning no_redundancy main, critical no_quorum shop",
           [](TestCluster& test) {
             test.stop(2);
             test.shop(3).clear_copy();
           }},
          {"critical lost shop", [](TestCluster& test) { test.shop(1).set_state("lost"); }}});
}

TEST(Findings, MainHasTheSameAsAnyOtherDatabase) {
  const std::vector<std::pair<std::string, std::function<void(Copy&)>>> cases = {
      {"critical blocked", [](Copy& copy) { copy.set_apply_running_seconds(5); }},
      {"critical diverged", [](Copy& copy) { copy.set_divergence("no majority"); }},
      {"critical backup_failing", [](Copy& copy) { copy.mutable_backup()->set_error("denied"); }},
      {"critical catalog_unsaved", [](Copy& copy) { copy.mutable_backup()->set_catalog_error("denied"); }},
      {"critical cdc_failing", [](Copy& copy) { copy.mutable_cdc()->set_error("refused"); }},
      {"critical history_failing", [](Copy& copy) { copy.mutable_history()->set_error("denied"); }},
      {"warning history_lags", [](Copy& copy) { copy.mutable_archive()->set_unrestorable_seconds(61); }},
      {"warning history_damaged", [](Copy& copy) { copy.mutable_archive()->set_damage("a file is missing"); }},
      {"warning history_contested", [](Copy& copy) { copy.mutable_archive()->set_contested_timeline("1"); }},
      {"critical test_restore", [](Copy& copy) { copy.mutable_test_restore()->set_error("it differs"); }}};
  for (const auto& [expected, change] : cases) {
    for (const int database : {0, 1}) {
      TestCluster test;
      for (const auto& node : test.nodes) node->mutable_databases(database)->mutable_copy()->mutable_history();
      change(*test.node(2).mutable_databases(database)->mutable_copy());
      EXPECT_EQ(problems_of(test), expected + (database == 0 ? " main" : " shop"));
    }
  }
}

TEST(Findings, OfQuotasAndOfNodesThatArchiveDifferently) {
  const auto uses = [](std::int64_t bytes, std::int64_t records) {
    return [=](TestCluster& test) {
      test.shop(1).set_max_bytes(1000);
      test.copy(2).set_bytes(bytes);
      test.copy(2).set_record_bytes(records);
    };
  };
  expect({{"", uses(899, 0)},
          {"warning quota shop", uses(900, 0)},
          {"critical quota shop", uses(1000, 0)},
          {"", uses(5000, 4500)},
          {"warning history_differs main n3, critical history_failing main",
           [](TestCluster& test) { test.node(3).mutable_databases(0)->mutable_copy()->mutable_history(); }}});
}

}  // namespace
}  // namespace rq::health
