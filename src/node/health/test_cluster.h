// A healthy cluster of n1 to n3 with the databases `main` and `shop`, as n1 sees it. n2 leads both.
#pragma once

#include <array>
#include <memory>
#include <string>

#include "health/cluster.h"

namespace rq::health {

struct TestCluster {
  static constexpr std::int64_t kGiB = std::int64_t{1} << 30;

  TestCluster() {
    for (const char* const id : {"n1", "n2", "n3"}) {
      Node& node = *(nodes.at(cluster.members.size()) = std::make_shared<Node>());
      node.set_id(id);
      node.mutable_disk()->set_capacity(100 * kGiB);
      node.mutable_disk()->set_room(50 * kGiB);
      node.mutable_disk()->set_reserve(64 << 20);
      for (const char* const name : {"main", "shop"}) add_database(node, name);
      cluster.members.push_back({.id = id, .raft_addr = "host:4002", .status = nodes.at(cluster.members.size())});
    }
  }
  static void add_database(Node& node, const char* name) {
    Database& database = *node.add_databases();
    database.set_name(name);
    database.set_state("ready");
    database.set_leader("n2");
    Copy& copy = *database.mutable_copy();
    copy.set_leader("n2");
    copy.set_leads(node.id() == "n2");
    copy.set_current(true);
    copy.set_commit_index(100);
    copy.set_last_index(100);
    for (const char* const voter : {"n1", "n2", "n3"}) {
      database.add_voters(voter);
      copy.add_voters(voter);
    }
  }

  Node& node(std::size_t number) { return *nodes.at(number - 1); }
  Member& member(std::size_t number) { return cluster.members.at(number - 1); }
  Database& shop(std::size_t number) { return *node(number).mutable_databases(1); }
  Copy& copy(std::size_t number) { return *shop(number).mutable_copy(); }
  void stop(std::size_t number) {
    member(number).status = nullptr;
    member(number).error = "connection refused";
  }

  std::array<std::shared_ptr<Node>, 3> nodes;
  Cluster cluster{.now = WallTime(std::chrono::hours(24 * 1000))};
};

}  // namespace rq::health
