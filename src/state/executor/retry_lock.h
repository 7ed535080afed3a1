// RetryLock: lets only one database of a process at a time retry an entry that was running when the process crashed.
//
// A crash counts against every entry that is running (attempt.h). Retried together, an innocent entry that takes long
// would be counted as often as the one that causes the crash, and both databases would stop. Entries that are not
// suspected never wait.
//
// Threads: any. It has no persistent state.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>

#include "sql/connection.h"

namespace rq::executor {

class RetryLock {
 public:
  struct Release {
    void operator()(RetryLock* lock) const;
  };
  using Held = std::unique_ptr<RetryLock, Release>;

  // Blocks while another holds the lock. Null if `cancellation`, which is polled, ends the wait.
  Held acquire(const sql::Cancellation& cancellation);

 private:
  std::mutex mutex_;  // guards held_
  std::condition_variable released_;
  bool held_ = false;
};

}  // namespace rq::executor
