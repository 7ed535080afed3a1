// Backoff: the pauses between the attempts of a retry, each twice as long as the one before. A plain value.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace rq {

class Backoff {
 public:
  using Duration = std::chrono::nanoseconds;
  constexpr Backoff(Duration first, Duration longest) : first_(std::min(first, longest)), longest_(longest) {}

  // After a failure.
  constexpr Duration next() { return std::exchange(next_, next_ > longest_ / 2 ? longest_ : 2 * next_); }
  constexpr void reset() { next_ = first_; }  // after a success
  // For callers that count: what next() returns after so many calls.
  [[nodiscard]] constexpr Duration after(std::uint64_t calls) const {
    Backoff copy(first_, longest_);
    for (; calls > 0 && copy.next_ > Duration::zero() && copy.next_ < longest_; --calls) copy.next();
    return copy.next_;
  }

 private:
  Duration first_, longest_, next_ = first_;
};

}  // namespace rq
