// Backoff: the pauses between the attempts of a retry, each twice as long as the one before. A plain value.
#pragma once

#include <algorithm>
#include <chrono>
#include <utility>

namespace rq {

class Backoff {
 public:
  using Duration = std::chrono::nanoseconds;
  constexpr Backoff(Duration first, Duration longest) : first_(std::min(first, longest)), longest_(longest) {}

  // After a failure.
  constexpr Duration next() { return std::exchange(next_, next_ > longest_ / 2 ? longest_ : 2 * next_); }
  constexpr void reset() { next_ = first_; }  // after a success

 private:
  Duration first_, longest_, next_ = first_;
};

}  // namespace rq
