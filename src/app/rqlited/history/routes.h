// The routes under /db/history, and /rebuild: their parameters, and the way to the leader.
// Threads: handlers do not block.
#pragma once

#include <functional>

#include "app/rqlited/parts.h"
#include "restore/history_service.h"
#include "restore/rebuild.h"

namespace rq::app {

struct HistoryHandlers {
  restore::HistoryService* service;  // null if this node does not archive
  restore::Rebuild* rebuild;         // null except in a writable `main`
};

// `handlers` is called only while the store is open.
void add_history_routes(const Surroundings& around, const std::function<HistoryHandlers()>& handlers);

}  // namespace rq::app
