// The delays of `./dev bench network`. bench/network.py changes them while the servers run, in the file that the
// environment variable RQ_DELAYS names: one 64-bit number of microseconds for each Delay. Threads: any.
#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

enum class Delay : std::uint8_t { ClientRoundTrip, PeerRoundTrip, Sync };

inline std::chrono::microseconds current(Delay delay) {
  static const auto* const values = [] {
    const char* const path = secure_getenv("RQ_DELAYS");
    const int file = open(path != nullptr ? path : "", O_RDONLY | O_CLOEXEC);
    const void* const mapped = mmap(nullptr, 3 * sizeof(std::int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
      std::perror("cannot map the file RQ_DELAYS");
      std::abort();
    }
    close(file);
    return static_cast<const std::atomic<std::int64_t>*>(mapped);
  }();
  return std::chrono::microseconds(values[static_cast<std::size_t>(delay)].load());
}
