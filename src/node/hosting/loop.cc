#include "hosting/loop.h"

#include "base/contain.h"
#include "base/thread_name.h"

namespace rq::hosting {

void Loop::post(std::function<void()> work) {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;
  posted_.push_back(std::move(work));
  if (!thread_.joinable()) thread_ = std::thread([this] { run_or_crash(name_, [this] { run(); }); });
  changed_.notify_one();
}

void Loop::stop() {
  std::vector<std::function<void()>> dropped;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    dropped.swap(posted_);
    changed_.notify_one();
  }
  if (thread_.joinable()) thread_.join();
}

void Loop::run() {
  name_this_thread(name_);
  for (SteadyTime next;; next = pass_()) {
    std::vector<std::function<void()>> taken;
    {
      std::unique_lock lock(mutex_);
      changed_.wait_until(lock, next, [this] { return stopping_ || !posted_.empty(); });
      if (stopping_) return;
      taken.swap(posted_);
    }
    for (const auto& work : taken)
      if (work) work();
  }
}

}  // namespace rq::hosting
