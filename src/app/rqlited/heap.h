// Heap: gives memory back that large requests have left free.
//
// The C library keeps what lies free between blocks in use: a request of a million statements left 200 MB. Thread: one.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace rq::app {

// Limits malloc() to two arenas. Call it before any other thread has started.
void use_two_arenas();

// Sets the limit of the memory budget and logs it. Call it before the node starts. `configured`: 0 for the limit that
// the system imposes.
void set_memory_limit(std::uint64_t configured);

class Heap {
 public:
  // To be called again and again; looks every two seconds, or each time if the process has a quarter of its limit.
  // Where there is much to give back, other threads may wait for memory meanwhile, some 10 ms for 100 MB.
  void look(SteadyTime now);

 private:
  SteadyTime next_;
  // Bytes that are resident without being in use: at the last look, and the least since memory was given back, which
  // can't be given back.
  std::size_t idle_before_ = 0, idle_least_ = 0;
};

}  // namespace rq::app
