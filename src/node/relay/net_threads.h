// The HTTP server's net threads, as the relay uses them: each of its objects is confined to one.
//
// Threads: post() and stop() on any, the rest on the net thread. After stop(), which must precede the destruction of
// the server, new work is dropped.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>

#include "base/clock.h"
#include "http/server.h"

namespace rq::relay {

using Work = std::function<void()>;

class NetThread {
 public:
  NetThread(http::Server& server, const std::atomic<bool>& stopped, unsigned number)
      : server_(server), stopped_(stopped), number_(number) {}

  void post(Work work) const {
    if (!stopped()) server_.on_net_thread(number_, std::move(work));
  }
  void after(std::chrono::nanoseconds delay, Work work) const {
    if (!stopped()) server_.reactor(number_).after(delay, std::move(work));
  }
  [[nodiscard]] http::Reactor::Watch when(int socket, http::Reactor::Event event, Work work) const {
    return stopped() ? nullptr : server_.reactor(number_).when(socket, event, std::move(work));
  }
  [[nodiscard]] unsigned number() const { return number_; }
  [[nodiscard]] bool stopped() const { return stopped_; }

 private:
  http::Server& server_;
  const std::atomic<bool>& stopped_;
  unsigned number_;
};

class NetThreads {
 public:
  explicit NetThreads(http::Server& server) : server_(server) {}
  [[nodiscard]] NetThread operator[](unsigned number) const { return {server_, stopped_, number}; }
  [[nodiscard]] unsigned size() const { return server_.net_threads(); }
  void stop() { stopped_ = true; }

 private:
  http::Server& server_;
  std::atomic<bool> stopped_{false};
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
