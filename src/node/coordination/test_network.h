// For model_test.cc: a network that loses and delays requests and responses.
#pragma once

#include "coordination/calls.h"
#include "coordination/test_invariants.h"

namespace rq::coordination::model {

// What all nodes share.
struct Environment {
  struct Listener {
    const Machine* machine;
    std::function<void(const Calls::Call&, const Calls::Reply&)> receive;
  };

  World world;
  std::map<NodeId, Disk> disks;
  Invariants invariants{world, disks};
  Replicas replicas{.world = world, .committed = [this](const Replica& leader) { invariants.committed(leader); }};
  std::map<NodeId, Listener> listeners;
  int foundings_to_refuse = 0;  // as by a node that has not applied the cluster secret yet
};

class FakeNetwork final : public Network {
 public:
  FakeNetwork(Environment& env, const Replica& main) : env_(env), world_(env.world), main_(main) {}

  void send(const NodeId& node, Calls::Call call, std::chrono::nanoseconds timeout,
            std::function<void(Result<Calls::Response>)> done) override {
    const Machine& from = main_.machine;
    const Calls::Reply once([&from, life = from.life, done = std::move(done)](Result<Calls::Response> response) {
      if (from.life == life) done(std::move(response));
    });
    const Environment::Listener& to = env_.listeners.at(node);
    if (!main_.record.members.contains(node) || !to.machine->up)
      return world_.after(from, 1, [once] { once(fail(Errc::Unreachable)); });
    if (call.has_found() && env_.foundings_to_refuse > 0) {
      --env_.foundings_to_refuse;
      return world_.after(from, 1, [once] { once(fail_without_effect(Errc::NotReady)); });
    }
    world_.after(from, to_ms(timeout), [once] { once(fail(Errc::Timeout)); });
    if (!arrives(from, *to.machine)) return;
    call.mutable_reader()->set_raft_id(main_.id.value);
    world_.after(*to.machine, world_.latency(), [this, &to, life = from.life, call = std::move(call), once] {
      to.receive(call, reply_of(*to.machine, life, once));
    });
  }

 private:
  bool arrives(const Machine& from, const Machine& to) { return World::connected(from, to) && !world_.mishap(3); }
  // It is lost if either process has ended. `life`: of the caller.
  Calls::Reply reply_of(const Machine& server, int life, const Calls::Reply& once) {
    return Calls::Reply([this, &server, &caller = main_.machine, server_life = server.life, life,
                         once](Result<Calls::Response> response) {
      if (server.life != server_life || caller.life != life || !arrives(server, caller)) return;
      world_.after(caller, world_.latency(),
                   [once, response = std::move(response)]() mutable { once(std::move(response)); });
    });
  }

  Environment& env_;
  World& world_;
  const Replica& main_;
};

}  // namespace rq::coordination::model
