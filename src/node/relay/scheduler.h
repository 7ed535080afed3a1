// Scheduler: runs work on the HTTP server's net threads: soon, after a delay, or when a socket is ready.
//
// Its own thread `relay` only waits. It starts on first use, so a node that relays nothing does not have it.
// Threads: any. After stop(), which must precede the destruction of the server, all work is dropped.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <thread>
#include <unordered_map>

#include "base/clock.h"
#include "http/server.h"

namespace rq::relay {

class Scheduler {
 public:
  using Work = std::function<void()>;
  enum class Event : std::uint8_t { Readable, Writable };

  explicit Scheduler(http::Server& server);
  ~Scheduler();
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  void post(unsigned thread, Work work);
  void after(unsigned thread, std::chrono::nanoseconds delay, Work work);
  // Runs `work` once, perhaps too early. It replaces what waits for the same socket. False: it cannot be watched.
  [[nodiscard]] bool when(unsigned thread, int socket, Event event, Work work);
  void forget(int socket);  // before it is closed
  void stop();

  [[nodiscard]] bool stopped() const { return stopped_; }
  [[nodiscard]] unsigned threads() const { return threads_; }

 private:
  struct Waiting {
    unsigned thread = 0;
    Work work;
  };
  void start();
  void wake() const;
  void run();

  http::Server& server_;
  const unsigned threads_;
  const int epoll_, wakeup_;
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;  // guards the members below
  std::multimap<SteadyTime, Waiting> timers_;
  std::unordered_map<int, Waiting> sockets_;
  std::thread thread_;
};

// A net thread, to which an object is confined.
struct NetThread {
  Scheduler& scheduler;
  unsigned number = 0;

  void post(Scheduler::Work work) const { scheduler.post(number, std::move(work)); }
  void after(std::chrono::nanoseconds delay, Scheduler::Work work) const {
    scheduler.after(number, delay, std::move(work));
  }
};

inline SteadyTime steady_now() { return std::chrono::steady_clock::now(); }

// Calls `method` unless its object is gone by then.
template <class T, class... Arguments>
auto if_alive(std::weak_ptr<T> weak, void (T::*method)(Arguments...)) {
  return [weak = std::move(weak), method](Arguments... arguments) {
    if (const std::shared_ptr<T> self = weak.lock()) (self.get()->*method)(std::forward<Arguments>(arguments)...);
  };
}

// A callback for any thread, which passes its argument to `done` on `thread`.
template <class Value>
std::function<void(Value)> on_thread(NetThread thread, std::function<void(Value)> done) {
  return [thread, done = std::move(done)](Value value) mutable {
    thread.post([done = std::move(done), held = std::make_shared<Value>(std::move(value))] { done(std::move(*held)); });
  };
}

}  // namespace rq::relay
