#include "console/event_log.h"

#include <algorithm>
#include <array>

namespace rq::console {
namespace {

// Warnings and errors of these are about what clients or strangers send.
constexpr std::array<std::string_view, 4> kNotOurs = {"slow", "http", "mux", "sql"};

}  // namespace

std::optional<Event> event_of(std::string_view node, log::Level at, log::Event event, std::string_view component,
                              std::string_view text) {
  const std::string name(node);
  const auto said = [&name](const char* kind, const char* what) {
    return Event{.kind = kind, .text = name + " " + what};
  };
  const auto quoted = [&](const char* kind) { return Event{.kind = kind, .text = name + ": " + std::string(text)}; };
  switch (event) {
    case log::Event::ElectionStarted:
      return said("election", "started an election");
    case log::Event::LeaderExited:
      return said("election", "detected that the leader's process exited");
    case log::Event::BecameLeader:
      return said("leader", "became the leader");
    case log::Event::QuorumLost:
      return said("stop", "lost quorum and stepped down");
    case log::Event::SteppingDown:
      return said("leader", "is transferring leadership before it stops");
    case log::Event::ReceivingSnapshot:
      return quoted("snapshot");
    case log::Event::SnapshotInstalled:
      return said("snapshot", "installed a snapshot from another node");
    case log::Event::Restore:
      return quoted("restore");
    case log::Event::Upgrade:
      return quoted("upgrade");
    case log::Event::StopSignal:
      return said("stop", "received a signal to stop");
    case log::Event::None:
      break;
  }
  if (at != log::Level::Error && (at != log::Level::Warn || std::ranges::find(kNotOurs, component) != kNotOurs.end()))
    return std::nullopt;
  return Event{.kind = "error", .text = name + ": " + std::string(component) + ": " + std::string(text)};
}

void EventLog::add(std::string_view kind, std::string_view whole) {
  const std::string text(whole.substr(0, kTextBytes));
  const auto now = unix_ms(clock_.wall());
  {
    const std::lock_guard lock(mutex_);
    // The same again and again is one thing.
    if (!events_.empty() && events_.back().kind == kind && events_.back().text == text) return;
    if (events_.size() >= kEvents) events_.pop_front();
    events_.push_back({.number = ++newest_, .wall_ms = now, .kind = std::string(kind), .text = text});
  }
  added_();
}

void EventLog::read(log::Level at, log::Event event, std::string_view component, std::string_view text) {
  if (const std::optional<Event> found = event_of(node_, at, event, component, text)) add(found->kind, found->text);
}

std::vector<Event> EventLog::after(std::uint64_t number) const {
  const std::lock_guard lock(mutex_);
  const auto begin = std::ranges::upper_bound(events_, number, {}, &Event::number);
  return {begin, events_.end()};
}

std::uint64_t EventLog::newest() const {
  const std::lock_guard lock(mutex_);
  return newest_;
}

}  // namespace rq::console
