#include "base/clock.h"

#include <sys/random.h>

#include <array>
#include <utility>

#include "base/assert.h"

namespace rq {

SteadyTime SystemClock::now() const { return std::chrono::steady_clock::now(); }
WallTime SystemClock::wall() const {
  return std::chrono::time_point_cast<std::chrono::nanoseconds>(std::chrono::system_clock::now());
}

std::uint64_t SystemRng::next() {
  // One system call for 256 bytes, the most that getrandom() always delivers in full.
  thread_local std::array<std::uint64_t, 32> values;
  thread_local std::size_t left = 0;
  if (left == 0) {
    const ssize_t got = getrandom(values.data(), sizeof values, 0);
    RQ_ASSERT(got == static_cast<ssize_t>(sizeof values));
    left = values.size();
  }
  return std::exchange(values[--left], 0);
}

}  // namespace rq
