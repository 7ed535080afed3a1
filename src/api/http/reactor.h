// Reactor: the timers and socket events of one net thread, for work that belongs to no connection of the server.
//
// Threads: that net thread, which also runs the work. Work that has not run is destroyed with the server.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>

namespace rq::http {

class Reactor {
 public:
  enum class Event : std::uint8_t { Readable, Writable };
  // Destroying it ends the wait. Do so before the socket is closed; it may also outlive the server.
  using Watch = std::shared_ptr<void>;

  virtual void after(std::chrono::nanoseconds delay, std::function<void()> work) = 0;  // at most 24 days
  // Runs `work` once, perhaps too early. A socket may have one Watch at a time. Null: it cannot be watched.
  [[nodiscard]] virtual Watch when(int socket, Event event, std::function<void()> work) = 0;

 protected:
  ~Reactor() = default;
};

}  // namespace rq::http
