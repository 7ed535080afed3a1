// Collects a large request body or WebSocket message on the receiver, within the memory budget.
//
// As in the HTTP server, the bytes spill to disk while they arrive, and only a complete request waits for the memory
// that executing it takes. Threads: the given net thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "http/server.h"
#include "relay/net_threads.h"

namespace rq::relay {

struct Collected {
  std::string bytes;
  MemoryBudget::Reservation memory;
};

// `done` is called once after BodySink::end(). Errors: Errc::Busy, TooLarge.
std::shared_ptr<http::BodySink> collect(NetThread thread, std::function<void(Result<Collected>)> done);

}  // namespace rq::relay
