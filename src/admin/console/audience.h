// Audience: browsers that get server-sent events, all the same ones. One thread.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "http/outlet.h"

namespace rq::console {

class Audience {
 public:
  static constexpr std::size_t kMost = 200, kUnsentMost = 4u << 20;  // who lags by more is cut off, and comes back

  void add(std::unique_ptr<http::Outlet> outlet);
  bool empty() const { return listeners_.empty(); }
  std::size_t size() const { return listeners_.size(); }
  // To all, or to those added last.
  void send(std::string_view events) { send(events, 0); }
  void send_newest(std::string_view events, std::size_t count) { send(events, listeners_.size() - count); }
  void end();

 private:
  struct Listener {
    std::unique_ptr<http::Outlet> outlet;
    std::string unsent;
  };
  void send(std::string_view events, std::size_t from);
  static bool push(Listener& listener);
  static void finish(Listener& listener);
  std::vector<Listener> listeners_;
};

// One event of the stream; `data` has no line ends.
std::string event_text(std::string_view name, std::string_view data);

}  // namespace rq::console
