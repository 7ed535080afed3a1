// RequestTimes: the latency of the SQL requests that this node's clients have sent, through whichever front end.
//
// Threads: any.
#pragma once

#include <array>

#include "base/clock.h"
#include "base/histogram.h"
#include "command/command.pb.h"

namespace rq::session {

struct RequestTimes {
  const Clock& clock;
  Histogram writes = {};
  std::array<Histogram, pb::Request::Level_ARRAYSIZE> reads = {};  // by the level that was asked for
};

}  // namespace rq::session
