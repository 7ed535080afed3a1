// The routes under /db/history: their parameters, and the way to the leader. Threads: handlers do not block.
#pragma once

#include <functional>

#include "app/rqlited/history/service.h"
#include "app/rqlited/part.h"

namespace rq::app {

// `service` is called only while the store is open, and returns null if this node does not archive.
void add_history_routes(const Surroundings& around, const std::function<HistoryService*()>& service);

}  // namespace rq::app
