#include "executor/retry_lock.h"

#include <chrono>

#include "base/log.h"

namespace rq::executor {

RetryLock::Held RetryLock::acquire(const sql::Cancellation& cancellation) {
  constexpr auto kPollInterval = std::chrono::milliseconds(20);
  for (bool logged = false;; logged = true) {
    {
      std::unique_lock lock(mutex_);
      if (released_.wait_for(lock, kPollInterval, [this] { return !held_; })) {
        held_ = true;
        return Held(this);
      }
    }
    if (cancellation.canceled()) return nullptr;
    if (!logged)
      log::info("executor", "waiting while another database retries an entry that was running during a crash");
  }
}

void RetryLock::Release::operator()(RetryLock* lock) const {
  const std::lock_guard guard(lock->mutex_);
  lock->held_ = false;
  lock->released_.notify_one();
}

}  // namespace rq::executor
