#include "base/log_output.h"

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <utility>

#include "base/log_scope.h"
#include "base/workers.h"

namespace rq::log {
namespace {

// Long enough that a line is normally written when write() returns, and much shorter than the leader lease.
constexpr auto kWaitForLine = std::chrono::milliseconds(20);

thread_local int non_blocking_depth = 0;

class LineQueue {
 public:
  static LineQueue& instance() {
    static auto* const queue = new LineQueue;  // lines come until the very end
    return *queue;
  }

  void add(std::string line) {
    std::unique_lock lock(mutex_);
    if (lines_.size() == kQueuedLinesMax) {
      ++dropped_;
      return;
    }
    lines_.push_back(std::move(line));
    if (lines_.size() > 1) return;  // an earlier line is late, and its writer will also take this one
    lock.unlock();                  // the scheduler may log under its own lock
    writer_.post([this] { flush(); });
    lock.lock();
    emptied_.wait_for(lock, kWaitForLine, [this] { return lines_.empty(); });
  }

  void flush() {
    const std::lock_guard one_writer(writing_);
    const std::size_t dropped = write_lines();
    if (dropped == 0) return;
    const InScope of_the_node{Scope()};
    warn("rqlited", "dropped " + std::to_string(dropped) + " log lines because stderr was blocked");
  }

 private:
  // Returns how many were dropped since the last call.
  std::size_t write_lines() {
    std::unique_lock lock(mutex_);
    while (!lines_.empty()) {
      const std::string line = std::move(lines_.front());
      lock.unlock();
      (void)std::fwrite(line.data(), 1, line.size(), stderr);
      lock.lock();
      lines_.pop_front();
    }
    emptied_.notify_all();
    return std::exchange(dropped_, 0);
  }

  Workers writer_{"log", 1};
  std::recursive_mutex writing_;  // the warning about dropped lines calls flush() again
  std::mutex mutex_;              // guards the members below, and is not held during a write
  std::condition_variable emptied_;
  std::deque<std::string> lines_;  // a line keeps its place until it has been written
  std::size_t dropped_ = 0;
};

}  // namespace

NonBlocking::NonBlocking() { ++non_blocking_depth; }
NonBlocking::~NonBlocking() { --non_blocking_depth; }

void output(Level level, std::string line) {
  if (non_blocking_depth > 0 && level < Level::Error) return LineQueue::instance().add(std::move(line));
  LineQueue::instance().flush();
  (void)std::fwrite(line.data(), 1, line.size(), stderr);  // stdio locks the stream: lines of threads do not mix
}

}  // namespace rq::log
