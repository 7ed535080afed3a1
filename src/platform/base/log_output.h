// Writes finished log lines to stderr, which can block: on a busy disk, or on a pipe that nobody reads.
//
// A thread normally writes its own lines, and waits for as long as that takes. One that keeps the node in its cluster
// must not, so it has a `NonBlocking`: its lines are queued for a shared thread, and it waits only briefly for them.
// Every line follows those that were queued before it. If the queue is full, lines are dropped, and a later line says
// how many. A crash loses the queue.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <string>

#include "base/log.h"

namespace rq::log {

inline constexpr std::size_t kQueuedLinesMax = 1000;

// Applies to this thread while it exists, except to errors: the process may be about to exit. May be nested.
class NonBlocking {
 public:
  NonBlocking();
  ~NonBlocking();
  NonBlocking(const NonBlocking&) = delete;
  NonBlocking& operator=(const NonBlocking&) = delete;
};

// For write(). `line` includes its newline.
void output(Level level, std::string line);

}  // namespace rq::log
