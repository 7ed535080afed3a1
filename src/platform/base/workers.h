// Workers: runs tasks that may block on the disk or compute for long, so that net threads don't.
//
// Tasks are short (a piece) or as long as one operation of a client (a check, a VACUUM). They begin in the order in
// which they were posted, on the shared threads (scheduler.h), which are called NAME-0, NAME-1 ... meanwhile. stop()
// waits for all tasks that were posted; may be called twice.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/scheduler.h"

namespace rq {

class Workers {
 public:
  // At most `threads_max` tasks run at the same time.
  Workers(std::string name, unsigned threads_max, std::size_t waiting_max = SIZE_MAX,
          Scheduler& scheduler = shared_threads());
  ~Workers() { stop(); }
  Workers(const Workers&) = delete;
  Workers& operator=(const Workers&) = delete;
  // Any thread. False: `waiting_max` tasks wait, or stop() was called. The task is dropped.
  bool post(std::function<void()> task);
  void stop();

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with the threads, which release its mutex after stop() has returned
};

}  // namespace rq
