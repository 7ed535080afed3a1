// Verifies a timeline: reads every file, replays each base to the next one, and compares the whole databases.
// Threads: as for Replay.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "history/replay.h"

namespace rq::history {

// From one base to the next, or to the end of its range.
struct Verified {
  enum class Verdict : std::uint8_t {
    Ok,
    Unproven,  // the files are intact, but this version cannot prove a replay
    NoBase,    // the timeline ends after a load, or at its start, before a base was uploaded
    Failed,
  };
  Mark from, to;
  Verdict verdict = Verdict::Ok;
  std::string detail;
  std::uint64_t digest = 0;  // of verify_state(): executor::ImageDigest
};

// Begins at the last base at or before `from`. Damage is reported and is no error; a failure of the storage or the
// disk is one.
Result<> verify(const ReplayContext& context, const Timeline& timeline, Index from,
                const std::function<void(const Verified&)>& report);

// Restores one state from its nearest base, and hashes it. Errors as above, and Errc::NotFound.
Result<Verified> verify_state(const ReplayContext& context, const Timeline& timeline, Index index);

}  // namespace rq::history
