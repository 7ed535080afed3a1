#include "console/audience.h"

#include <cstdio>

namespace rq::console {

std::string event_text(std::string_view name, std::string_view data) {
  std::string out = "event: ";
  return out.append(name).append("\ndata: ").append(data).append("\n\n");
}

void Audience::add(std::unique_ptr<http::Outlet> outlet) { listeners_.push_back({std::move(outlet), {}}); }

// False: the client is gone, has lost its access, or is too slow.
bool Audience::push(Listener& listener) {
  if (!listener.outlet->drain()) return false;
  const Result<std::size_t> taken = listener.outlet->write(listener.unsent);
  if (!taken) return false;
  listener.unsent.erase(0, *taken);
  return listener.unsent.size() <= kUnsentMost;
}

void Audience::send(std::string_view events, std::size_t from) {
  char size[24];
  std::snprintf(size, sizeof size, "%zx\r\n", events.size());
  for (std::size_t i = from; i < listeners_.size(); ++i) {
    Listener& listener = listeners_[i];
    if (events.empty()) continue;
    if (listener.outlet->chunked())
      listener.unsent.append(size).append(events).append("\r\n");
    else
      listener.unsent.append(events);
  }
  std::erase_if(listeners_, [](Listener& listener) { return !push(listener); });
}

void Audience::finish(Listener& listener) {
  if (listener.outlet->chunked()) listener.unsent += "0\r\n\r\n";
  if (push(listener) && listener.unsent.empty()) listener.outlet->finish();
}

void Audience::end() {
  for (Listener& listener : listeners_) finish(listener);
  listeners_.clear();
}

}  // namespace rq::console
