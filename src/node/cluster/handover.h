// What the leader finishes before a planned change, so that the history archive and CDC have no gap. A member that has
// received a snapshot lacks the log entries and the change records before it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/types.h"

namespace rq::cluster {

enum class Handover : std::uint8_t {
  Leadership,  // the next leader archives from its own log, but can fetch change records from any member
  Membership,  // a member goes away with both
};

// What has not reached the index yet, as a clause for a message; empty: nothing. It also makes that work hurry.
// Any thread; it does not block.
using Backlog = std::function<std::string(Index, Handover)>;

}  // namespace rq::cluster
