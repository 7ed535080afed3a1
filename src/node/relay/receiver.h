// Receiver: serves the relay calls of other nodes with this node's copies of databases. It never relays again.
//
// Each database has a limited number of sessions, so that one that is blocked cannot use up the calls of the peer port.
// Threads: any, unless stated. A session stays on the net thread that its ID selects.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "relay/session.h"

namespace rq::relay {

class Receiver {
 public:
  Receiver(const NetThreads& net_threads, Find find)
      : net_threads_(net_threads), find_(std::move(find)), threads_(net_threads.size()) {}

  // Open is refused, without any effect, with Errc::NotReady, Busy or NotOpen.
  void receive(wire::Call&& call, Responder responder);
  // Refuses new requests, and waits briefly for the responses to the running ones.
  void wind_down();
  void stop();  // when the net threads have stopped

 private:
  struct PerThread {
    std::unordered_map<std::uint64_t, std::shared_ptr<Session>> sessions;
    bool ticking = false;
  };
  void serve(unsigned thread, wire::Call& call, const Responder& responder);
  void open(unsigned thread, wire::Call& call, const Responder& responder);
  void tick(unsigned thread);
  [[nodiscard]] std::vector<std::shared_ptr<Session>> sessions_of(unsigned thread) const;
  bool admit(std::uint64_t database);
  void release(std::uint64_t database);

  const NetThreads& net_threads_;
  const Find find_;
  std::vector<PerThread> threads_;
  std::atomic<bool> stopping_{false};
  std::mutex mutex_;  // guards the counts below
  std::condition_variable idle_;
  std::map<std::uint64_t, std::size_t> of_database_;
  std::size_t total_ = 0;
};

}  // namespace rq::relay
