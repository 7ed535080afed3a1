// The routes under /db/history: their parameters, and the way to the leader. Threads: handlers do not block.
#pragma once

#include <functional>

#include "app/rqlited/parts.h"
#include "restore/history_service.h"

namespace rq::app {

// `service` is called only while the store is open, and returns null if this node does not archive.
void add_history_routes(const Surroundings& around, const std::function<restore::HistoryService*()>& service);

}  // namespace rq::app
