// EventLog: what happened on this node that people want to know later: elections, members, snapshots, errors. Read off
// the log's lines where they are written (base/log_watch.h), and told by others with add(). In memory: the newest
// kEvents, gone with the process.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/log_event.h"

namespace rq::console {

struct Event {
  std::uint64_t number = 0;  // from 1
  std::int64_t wall_ms = 0;
  std::string kind, text;
};

// What a line of the log tells; nullopt: nothing that belongs here. Pure.
std::optional<Event> event_of(std::string_view node, log::Level at, log::Event event, std::string_view component,
                              std::string_view text);

class EventLog {
 public:
  static constexpr std::size_t kEvents = 1000, kTextBytes = 500;
  // `added` is called with no lock held, and must be quick.
  EventLog(std::string node, const Clock& clock, std::function<void()> added)
      : node_(std::move(node)), clock_(clock), added_(std::move(added)) {}

  void add(std::string_view kind, std::string_view text);  // a sentence that names the node
  void read(log::Level at, log::Event event, std::string_view component, std::string_view text);
  std::vector<Event> after(std::uint64_t number) const;
  std::uint64_t newest() const;

 private:
  const std::string node_;
  const Clock& clock_;
  const std::function<void()> added_;
  mutable std::mutex mutex_;  // guards events_ and newest_
  std::deque<Event> events_;
  std::uint64_t newest_ = 0;
};

}  // namespace rq::console
