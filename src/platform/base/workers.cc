#include "base/workers.h"

#include "base/contain.h"
#include "base/log_scope.h"
#include "base/thread_name.h"

namespace rq {

bool Workers::post(std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  if (stopping_ || tasks_.size() >= waiting_max_) return false;
  tasks_.emplace_back(log::in_scope(log::Scope::current(), std::move(task)));
  if (sleeping_ >= tasks_.size() || threads_.size() >= threads_max_) {
    ready_.notify_one();
  } else {
    threads_.emplace_back([this, number = threads_.size()] {
      name_this_thread((name_ + "-" + std::to_string(number)).c_str());
      run();
    });
  }
  return true;
}

void Workers::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    ++sleeping_;
    ready_.wait(lock, [&] { return stopping_ || !tasks_.empty(); });
    --sleeping_;
    if (tasks_.empty()) return;
    std::function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    lock.unlock();
    (void)contained(name_.c_str(), [&] {
      task();
      task = nullptr;
    });
    task = nullptr;
    lock.lock();
  }
}

void Workers::stop() {
  std::vector<std::thread> threads;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
    ready_.notify_all();
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace rq
