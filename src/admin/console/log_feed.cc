#include "console/log_feed.h"

#include "base/database_name.h"
#include "base/log_scope.h"
#include "base/log_watch.h"

namespace rq::console {

LogFeed::LogFeed() {
  log::watch([this](log::Level at, log::Event event, std::string_view component, std::string_view text) {
    const std::string_view database = log::Scope::current().database();
    const std::lock_guard lock(mutex_);
    if (const auto found = logs_.find(database.empty() ? kMainDatabase : database); found != logs_.end())
      found->second->read(at, event, component, text);
  });
}

LogFeed::~LogFeed() { log::watch(nullptr); }

void LogFeed::add(const std::string& database, EventLog& events) {
  const std::lock_guard lock(mutex_);
  logs_[database] = &events;
}

void LogFeed::remove(const EventLog& events) {
  const std::lock_guard lock(mutex_);
  std::erase_if(logs_, [&events](const auto& entry) { return entry.second == &events; });
}

}  // namespace rq::console
