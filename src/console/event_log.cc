#include "console/event_log.h"

#include <algorithm>
#include <array>

namespace rq::console {
namespace {

// Lines that tell of something ordinary. `begin`: how the text begins; `within`: what else is in it; `said`: what
// people are told, behind the node's name (empty: the text).
struct Rule {
  std::string_view component, begin, within, kind, said;
};
constexpr auto kRules = std::to_array<Rule>({
    {"raft", "heartbeat timeout reached, starting election", "", "election", "started an election"},
    {"store", "the leader's process exited", "", "election", "detected that the leader's process exited"},
    {"store", "this node (", "is now Leader", "leader", "became the leader"},
    {"store", "lost contact with a quorum", "", "stop", "lost quorum and stepped down"},
    {"rqlited", "stepping down as Leader", "", "leader", "is transferring leadership before it stops"},
    {"store", "installed a snapshot from another node", "", "snapshot", "installed a snapshot from another node"},
    {"store", "receiving a snapshot from", "", "snapshot", ""},
    {"store", "node recovered successfully", "", "restore", ""},
    {"rqlited", "auto-restore: ", "", "restore", ""},
    {"history", "restoring the database to ", "", "restore", ""},
    {"history", "restored ", "", "restore", ""},
    {"proof", "resynchronized: ", "", "restore", ""},
    {"import", "imported ", "", "upgrade", ""},
    {"upgrade", "", "", "upgrade", ""},
    {"cluster", "every node was started with the same new SQLite extensions", "", "upgrade", ""},
    {"proof", "all nodes support feature version", "", "upgrade", ""},
    {"rqlited", "received signal \"terminated\"", "", "stop", "received a signal to stop"},
    {"rqlited", "received signal \"interrupt\"", "", "stop", "received a signal to stop"},
});
// Warnings and errors of these are about what clients or strangers send.
constexpr std::array<std::string_view, 4> kNotOurs = {"slow", "http", "mux", "sql"};

}  // namespace

std::optional<Event> event_of(std::string_view node, log::Level at, std::string_view component, std::string_view text) {
  const std::string name(node);
  for (const Rule& rule : kRules)
    if (component == rule.component && text.starts_with(rule.begin) && text.find(rule.within) != std::string_view::npos)
      return Event{.kind = std::string(rule.kind),
                   .text = rule.said.empty() ? name + ": " + std::string(text) : name + " " + std::string(rule.said)};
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

void EventLog::read(log::Level at, std::string_view component, std::string_view text) {
  if (const std::optional<Event> event = event_of(node_, at, component, text)) add(event->kind, event->text);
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
