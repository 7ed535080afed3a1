// Task: a blocking function that a test can suspend and resume. Only one task or the test runs at any time, so the
// schedule is deterministic.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

namespace rq::history::fixture {

class Task {
 public:
  // `work` begins with the first resume(), and must have finished before the task is destroyed.
  explicit Task(std::function<void()> work)
      : thread_([this, work = std::move(work)] {
          await(true);
          work();
          finished_ = true;
          hand_over(false);
        }) {}
  Task(const Task&) = delete;
  Task& operator=(const Task&) = delete;
  ~Task() { thread_.join(); }

  // Returns when the task has suspended itself or finished.
  void resume() {
    hand_over(true);
    await(false);
  }
  // Called by the task.
  void suspend() {
    hand_over(false);
    await(true);
  }
  bool finished() const { return finished_; }

 private:
  void hand_over(bool running) {
    const std::lock_guard lock(mutex_);
    running_ = running;
    changed_.notify_one();
  }
  void await(bool running) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return running_ == running; });
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  bool running_ = false, finished_ = false;
  std::thread thread_;
};

}  // namespace rq::history::fixture
