// Log lines that are also events in the console's history. The line is written like any other, and the watcher
// (log_watch.h) also receives its kind. Thread-safe.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/log.h"

namespace rq::log {

enum class Event : std::uint8_t {
  None,  // an ordinary line
  ElectionStarted,
  LeaderExited,
  BecameLeader,
  QuorumLost,
  SteppingDown,  // before a shutdown
  ReceivingSnapshot,
  SnapshotInstalled,
  Restore,  // a step of a restore, a recovery or a resynchronization
  Upgrade,  // a step of an import, or of a change of SQLite, its extensions or the feature version
  StopSignal,
};

void write(Level level, Event event, std::string_view component, std::string_view text);

inline void info(Event event, std::string_view component, std::string_view text) {
  write(Level::Info, event, component, text);
}
inline void warn(Event event, std::string_view component, std::string_view text) {
  write(Level::Warn, event, component, text);
}
inline void error(Event event, std::string_view component, std::string_view text) {
  write(Level::Error, event, component, text);
}

}  // namespace rq::log
