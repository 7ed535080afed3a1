// Who reads the log's lines beside the operator: told of each, also of those that the set level leaves out (but not of
// Level::Debug). On the thread that writes the line; must be quick, and must not log.
#pragma once

#include <functional>
#include <string_view>

#include "base/log_event.h"

namespace rq::log {

using Watcher = std::function<void(Level at, Event event, std::string_view component, std::string_view text)>;
// One at a time; null: none. When it returns nobody is in the old one any more.
void watch(Watcher watcher);

}  // namespace rq::log
