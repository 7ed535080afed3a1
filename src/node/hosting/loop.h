// Loop: a thread that runs what is posted, then one pass of its owner, which says when the next is due. It starts with
// the first post().
//
// Threads: any; stop() not on the loop's own.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "base/clock.h"

namespace rq::hosting {

class Loop {
 public:
  Loop(const char* name, std::function<SteadyTime()> pass) : name_(name), pass_(std::move(pass)) {}
  ~Loop() { stop(); }

  void post(std::function<void()> work);  // dropped after stop()
  void wake() { post(nullptr); }
  void stop();

 private:
  void run();

  const char* const name_;
  const std::function<SteadyTime()> pass_;
  std::mutex mutex_;  // guards the members below
  std::condition_variable changed_;
  std::vector<std::function<void()>> posted_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace rq::hosting
