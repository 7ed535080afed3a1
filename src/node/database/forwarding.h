// What becomes of a client's request that was not answered: the leader is asked, it is tried again when there is one,
// or the client is told. A write whose fate is open is never tried again, unless it is idempotent
// (pb::Request::once). Pure.
#pragma once

#include <chrono>

#include "base/error.h"
#include "command/command.pb.h"

namespace rq::database {

// how long a request without effect waits for a leader
inline constexpr std::chrono::nanoseconds kParkMax = std::chrono::seconds(5);
inline constexpr std::chrono::nanoseconds kParkedPause = std::chrono::milliseconds(10);

struct NextStep {
  enum class What { Forward, Park, Tell } what = What::Tell;
  Error error;  // Park: what is told when the time is over (told_after_waiting()); Tell: what is told
};

// The store of this node did not run it. `parked`: it has waited for a leader before.
NextStep after_local_failure(const Error& error, const pb::Request& request, bool parked);
// The leader, or the way to it, failed.
NextStep after_forwarding_failed(const Error& error, const pb::Request& request);
// Whether the log can tell what became of a write after this error (lost_responses.h).
bool lost_response(const Error& error, const pb::Request& request);
// The leader ran it, but its result could not be fetched.
bool repeats_after_lost_result(const Error& error, const pb::Request& request);
Error told_after_waiting(Error last);

// Whether the attempt may have taken effect, or may yet. What comes of later tries doesn't change it: unless one
// succeeds, the client is told Errc::LeadershipLost.
bool leaves_doubt(const Error& error, const pb::Request& request);

}  // namespace rq::database
