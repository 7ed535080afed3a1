// For the tests of this folder: a network that notes what is asked and answers when told to, and callers at the door.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "transport/transport.h"

namespace rq::cluster {

class StillClock final : public Clock {
 public:
  SteadyTime now() const override { return time; }
  WallTime wall() const override { return {}; }
  SteadyTime time{std::chrono::hours(1)};
};

// What is asked of others is up to who derives from it; all else does nothing.
class CallsOnly : public transport::Transport {
 public:
  void start(Handlers) override {}
  void stop() override {}
  void set_cluster_id(std::uint64_t) override {}
  void set_peer_key(std::uint64_t) override {}
  void set_peers(std::vector<std::pair<RaftId, std::string>>) override {}
  void send(std::vector<raft::Message>&&) override {}
  void cancel_calls(const std::string&, When) override {}
  std::string heard_at(RaftId) const override { return {}; }
  std::vector<PoolStats> pool_stats() const override { return {}; }
};

class NotedTransport final : public CallsOnly {
 public:
  struct Call {
    std::string addr;
    transport::CallType type;
    std::string payload;
    SteadyTime deadline;
    std::function<void(Result<std::string>)> answer;
  };
  void call(const std::string& addr, transport::CallType type, std::string payload, transport::Patience patience,
            std::function<void(Result<std::string>)> done) override {
    calls.push_back({addr, type, std::move(payload), patience.deadline, std::move(done)});
  }

  std::vector<Call> calls;
};

// Keeps what one call was answered.
class NotedAnswer final : public transport::Responder {
 public:
  void reply(Result<std::string> payload) override { answer = std::move(payload); }
  std::string peer() const override { return "test"; }
  std::optional<Result<std::string>> answer;
};

}  // namespace rq::cluster
