// RecentReplies: what a sender has just learned about the nodes to which it relays. Threads: any.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/types.h"

namespace rq::relay {

class RecentReplies {
 public:
  // `asked`: when the request was sent.
  void replied(std::uint64_t database, Index applied, SteadyTime asked) {
    const std::lock_guard lock(mutex_);
    if (!positions_.contains(database))
      std::erase_if(positions_, [asked](const auto& other) { return other.second.until < asked; });
    Position& position = positions_[database];
    if (position.until < asked + kFresh) position = {applied, asked + kFresh};
  }

  // For command::RelayedWrite::since, or 0. A leader can check only a recent index.
  Index applied(std::uint64_t database, SteadyTime now) const {
    const std::lock_guard lock(mutex_);
    const auto found = positions_.find(database);
    return found != positions_.end() && now < found->second.until ? found->second.applied : Index{};
  }

  void unreachable(const std::string& address, SteadyTime now) {
    const std::lock_guard lock(mutex_);
    avoided_ = address;
    avoided_until_ = now + kAvoided;
  }

  // The catalog takes longer than a request to notice that a node is silent.
  void put_unreachable_last(std::vector<std::string>& addresses, SteadyTime now) const {
    const std::lock_guard lock(mutex_);
    if (now < avoided_until_)
      std::ranges::stable_partition(addresses, [&](const auto& one) { return one != avoided_; });
  }

 private:
  static constexpr auto kFresh = std::chrono::milliseconds(200), kAvoided = std::chrono::milliseconds(10'000);
  struct Position {
    Index applied;
    SteadyTime until;
  };

  mutable std::mutex mutex_;  // guards all below
  std::map<std::uint64_t, Position> positions_;
  std::string avoided_;
  SteadyTime avoided_until_;
};

}  // namespace rq::relay
