// Priority: the periods in which later transactions wait behind one that wants whole tables
// (docs/design/0040-table-locks.md#starvation). Each is twice as long as the last one that expired. Pure.
#pragma once

#include <chrono>
#include <optional>

#include "base/clock.h"

namespace rq::transaction {

class Priority {
 public:
  static constexpr std::chrono::milliseconds kFirst{100};

  Priority() = default;
  explicit Priority(std::chrono::nanoseconds first) : length_(first) {}

  [[nodiscard]] bool is_active() const { return until_.has_value(); }
  // The transactions that it still waits for are then slow.
  [[nodiscard]] bool has_expired(SteadyTime now) const { return until_ && now >= *until_; }
  // `is_useful`: it waits for no slow transaction.
  void update(SteadyTime now, bool is_useful) {
    if (has_expired(now)) length_ *= 2;
    if (has_expired(now) || !is_useful) until_.reset();
    if (is_useful && !until_) until_ = now + length_;
  }

 private:
  std::chrono::nanoseconds length_ = kFirst;
  std::optional<SteadyTime> until_;
};

}  // namespace rq::transaction
