// How many bytes a quorum can append to a database's Raft log now, for store::AdmissionQueue. The statuses that the
// members exchange regularly are up to two seconds old.
//
// Threads: any. It calls statvfs(), and waits for nothing else.
#pragma once

#include <cstdint>

#include "hosting/database.h"
#include "replica/replica.h"
#include "store/admission_queue.h"

namespace rq::hosting {

// The quorum includes this node. Calls `done` once, as soon as a quorum has `wanted` bytes, or else when all voters
// have responded or timed out. Without a quorum of responses, only this node's disk counts.
void measure_log_space(const Process& process, const replica::View& view, RaftId self, std::int64_t wanted,
                       store::AdmissionQueue::Measured done);

}  // namespace rq::hosting
