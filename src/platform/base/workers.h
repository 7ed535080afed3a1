// Workers: a few threads for what may block on the disk or compute for long, so that net threads don't.
//
// Tasks are short (a piece) or as long as one operation of a client (a check, a VACUUM). Threads are made when they are
// needed; they are called NAME-0, NAME-1 ... stop() runs what waits and ends the threads; may be called twice.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace rq {

class Workers {
 public:
  Workers(std::string name, unsigned threads_max, std::size_t waiting_max = SIZE_MAX)
      : name_(std::move(name)), threads_max_(threads_max), waiting_max_(waiting_max) {}
  ~Workers() { stop(); }
  // Any thread. False: `waiting_max` tasks wait, or stop() was called. The task is dropped.
  bool post(std::function<void()> task);
  void stop();

 private:
  void run();

  const std::string name_;
  const unsigned threads_max_;
  const std::size_t waiting_max_;
  std::mutex mutex_;  // guards all below
  std::condition_variable ready_;
  std::deque<std::function<void()>> tasks_;
  std::vector<std::thread> threads_;
  std::size_t sleeping_ = 0;
  bool stopping_ = false;
};

}  // namespace rq
