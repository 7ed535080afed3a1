// LogFeed: passes each log line to the EventLog of the database that it concerns (log::Scope), and to no other. It is
// the process's log watcher (base/log_watch.h), so only one may exist.
//
// Threads: any. No line reaches an EventLog after remove() has returned.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "console/event_log.h"

namespace rq::console {

class LogFeed {
 public:
  LogFeed();
  ~LogFeed();
  LogFeed(const LogFeed&) = delete;
  LogFeed& operator=(const LogFeed&) = delete;

  void add(const std::string& database, EventLog& events);  // replaces an earlier one of that name
  void remove(const EventLog& events);

 private:
  std::mutex mutex_;  // guards logs_
  std::map<std::string, EventLog*, std::less<>> logs_;
};

}  // namespace rq::console
