// ReadLease: how long one quorum round also confirms later queries (docs/design/0041-read-leases.md).
//
// A successor is elected after the confirming round began, and then commits nothing for Timing::lease_wait. The lease
// is over by then if every voter's clock runs within 10 % of real time.
//
// Thread: that of the Driver. Crash behavior: it stores nothing.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

#include "base/clock.h"

namespace rq::replica {

// The members of a cluster can have different releases, so no release may raise the first or lower the second.
inline constexpr std::chrono::milliseconds kReadLease{50};
inline constexpr std::chrono::milliseconds kLeaseWait{65};
static_assert(kReadLease * 110 < kLeaseWait * 90);

// What shows that the leader has not been replaced before a query.
enum class Confirmation : std::uint8_t { Quorum, LeaseOrQuorum };

// The steady clock stands still while a machine is suspended, and the wall clock can be set. A lease needs both.
struct LeaseTime {
  SteadyTime steady;
  WallTime wall;
};

class ReadLease {
 public:
  void extend(const LeaseTime& round_began) { began_ = round_began; }
  // Not positive: there is no lease.
  [[nodiscard]] std::chrono::nanoseconds left(const LeaseTime& now) const {
    if (!began_ || now.wall < began_->wall) return {};
    return kReadLease - std::max(now.steady - began_->steady, now.wall - began_->wall);
  }

 private:
  std::optional<LeaseTime> began_;
};

}  // namespace rq::replica
