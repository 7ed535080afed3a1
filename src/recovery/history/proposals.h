// What the archive needs to know about the proposals of a log entry. Requests are not parsed, because the leader does
// this for every write. Pure.
#pragma once

#include <string>
#include <string_view>

#include "command/command.pb.h"
#include "replica/group.h"

namespace rq::history {

// The entry's only proposal, unless that is a request. Otherwise an empty one.
pb::Proposal control_proposal(const replica::GroupView& group);

// Whether the proposal is a request that runs when the entry is applied.
bool is_write(std::string_view proposal);

// A proposal that has no effect, and keeps the position of one that is omitted.
std::string placeholder_proposal();

// The payload that `group` was read from, without the SQL and parameters of its strong reads. Each keeps its position,
// because the random numbers and the stops of the other requests depend on theirs.
std::string without_reads(std::string_view payload, const replica::GroupView& group);

}  // namespace rq::history
