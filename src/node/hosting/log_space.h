// How many bytes the followers can append to a database's Raft log now, for store::AdmissionQueue. The statuses that
// the members exchange regularly are up to two seconds old.
//
// Threads: any; it does not block.
#pragma once

#include <cstdint>

#include "hosting/monitor.h"
#include "replica/replica.h"
#include "store/admission_queue.h"

namespace rq::hosting {

// Calls `done` once: as soon as enough followers for a quorum have `wanted` bytes, or else when all voters have
// responded or timed out. Without a quorum of responses, it reports no limit.
void measure_followers(Monitor& monitor, const replica::View& view, RaftId self, std::int64_t wanted,
                       store::AdmissionQueue::Measured done);

}  // namespace rq::hosting
