// Decides about a session's request whose parameter `edition` differs from the edition that this node has applied. The
// node may merely be behind, as it is just after the database was created, so the leader is asked.
#pragma once

#include <cstdint>
#include <functional>

#include "services/services.h"

namespace rq::services {

// Calls `matched` on the request's net thread if the database has `edition`. Otherwise it responds with 412, or with
// 503 if the cluster cannot tell. Threads: the request's net thread.
void require_edition(const Surroundings& around, const http::Call& call, const http::May& may, std::uint32_t edition,
                     std::function<void()> matched);

}  // namespace rq::services
