// InFlight: the entries that a leader has sent and its followers have yet to acknowledge.
//
// On a thin link they can take seconds (docs/design/0032-slow-networks.md). Meanwhile heartbeats must overtake them,
// and the engine must not repeat them at each heartbeat response. Raft tolerates lost, duplicate and reordered
// messages, so safety does not depend on this class. Thread: that of the Driver. No clock: the time comes with each
// call.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "raft/engine.h"

namespace rq::replica {

class InFlight {
 public:
  static constexpr std::size_t kBulkBytes = std::size_t{32} << 10;  // a quarter of a second at 1 Mbit/s

  // Sets Message::congested. A large Append that is repeated loses its entries, until the response to such an
  // empty one shows that they are no longer on their way.
  void send(std::vector<raft::Message>& messages, SteadyTime now);
  void responded(const raft::Message& append_response, SteadyTime now);

  // Until it acknowledges an entry. It rises slowly and falls at once, so an outage is not taken for distance.
  // 0: unknown.
  [[nodiscard]] std::chrono::nanoseconds round_trip(RaftId follower) const;

 private:
  struct Append {
    Index last;
    std::size_t bytes = 0;
    SteadyTime sent;
  };
  struct Follower {
    std::deque<Append> appends;         // by index
    std::size_t bytes = 0;              // their sum
    std::optional<Index> awaited_bulk;  // Message::index of the last large Append, until a response
    SteadyTime bulk_sent;
    std::chrono::nanoseconds round_trip{0};
  };
  static void send_entries(Follower& follower, raft::Message& append, SteadyTime now);

  std::map<RaftId, Follower> followers_;
};

}  // namespace rq::replica
