// How long this process has been running.
#pragma once

#include <chrono>

namespace rq {

inline const std::chrono::steady_clock::time_point kProcessStart = std::chrono::steady_clock::now();

inline std::chrono::milliseconds uptime() {
  return std::chrono::ceil<std::chrono::milliseconds>(std::chrono::steady_clock::now() - kProcessStart);
}

}  // namespace rq
