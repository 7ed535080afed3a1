// For model_test.cc: hosting/calls.cc, on a network that loses and delays requests and responses.
#pragma once

#include "catalog/test_invariants.h"

namespace rq::catalog::model {

struct Call {
  enum class Kind : std::uint8_t { Report, Found, Join, Release };
  Kind kind = Kind::Report;
  std::uint64_t version = 0;
  CatalogPtr catalog;
  Report report;
  DatabaseId database;
  std::uint32_t recovery = 0;
  Member member;
  NodeId sender;
  RaftId sender_id;  // in `main`
};
struct Response {
  CatalogPtr catalog;
  std::shared_ptr<const Status> status;
  std::map<DatabaseId, NodeId> transfers;
};
using Reply = std::function<void(const Result<Response>&)>;

// What all nodes share.
struct Environment {
  struct Listener {
    const Machine* machine;
    std::function<void(const Call&, const Reply&)> serve;
  };

  void send(const Replica& main, const NodeId& node, Call call, Ms timeout, Reply done) {
    const Machine& from = main.machine;
    const Reply once = [pending = std::make_shared<Reply>(std::move(done))](const Result<Response>& response) {
      if (*pending) std::exchange(*pending, nullptr)(response);
    };
    const Listener& to = listeners.at(node);
    if (!main.record.members.contains(node) || !to.machine->up)
      return world.after(from, 1, [once] { once(fail(Errc::Unreachable)); });
    world.after(from, timeout, [once] { once(fail(Errc::Timeout)); });
    const auto arrives = [this, &from, &to] {
      return &from == to.machine || (World::connected(from, *to.machine) && !world.mishap(3));
    };
    if (!arrives()) return;
    const Reply reply = [this, &from, life = from.life, arrives, once](const Result<Response>& response) {
      if (from.life == life && arrives()) world.after(from, world.latency(), [once, response] { once(response); });
    };
    call.sender = from.name;
    call.sender_id = main.id;
    world.after(*to.machine, world.latency(), [&to, call = std::move(call), reply] { to.serve(call, reply); });
  }

  World world;
  std::map<NodeId, Disk> disks;
  Invariants invariants{world, disks};
  Replicas replicas{.world = world, .committed = [this](const Replica& leader) { invariants.committed(leader); }};
  std::map<NodeId, Listener> listeners;
};

}  // namespace rq::catalog::model
