// One member's part in closing a gap in the effect chain after an upgrade of SQLite. The leader's part is
// database/gap_rules.h; the reasons are in docs/design/0006-proof.md.
//
// Threads: none of its own; one caller at a time. Time is passed in.
// Crash: nothing is stored. A member that restarts keeps its own database, and the leader repeats its order.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/types.h"
#include "command/command.pb.h"

namespace rq::store {

// The hash of a whole database after one entry.
struct ScrubResult {
  Index index;
  std::uint64_t hash = 0;  // 0: not known
  bool operator==(const ScrubResult&) const = default;
};

// This member's newest scrub (executor/image_digest.h). The leader compares the exact hash unless a member is too old
// to report it.
struct OwnScrub {
  Index index;
  std::uint64_t hash = 0, exact_hash = 0;
  bool confirms(const ScrubResult& result) const {
    return result.index == index && (result.hash == hash || result.hash == exact_hash);
  }
};

// Whether a member knows its effect chain after an entry that restarts the chains. A member that was offline,
// restarted or replays the entry may hold other bytes than the members that the leader compared.
bool knows_chain_after(const pb::ProofMark& mark, bool known_before, const OwnScrub& own);

struct CheckReport {  // of the newest integrity check of the present database
  enum class State : std::uint8_t { None, Running, Passed, Failed };
  Index number;  // chosen by the leader
  State state = State::None;
  std::string error;
};

struct CopyOrder {
  RaftId source;
  ScrubResult scrub;     // of the source
  bool trusted = false;  // the operator chose the source, so it needs no integrity check
};

struct CopyReport {
  bool copying = false;
  std::string error;   // of the last attempt, until the member accepts orders again
  ScrubResult copied;  // the database is a copy of one that had this hash; index 0: it is not
};

// The replacement of this member's database by a copy of the baseline.
class BaselineCopy {
 public:
  // A failed attempt pins the source's WAL for a minute, so the pause before the next one doubles up to `pause_max`.
  BaselineCopy(std::chrono::nanoseconds pause_min, std::chrono::nanoseconds pause_max)
      : pauses_(pause_min, pause_max) {}

  // False: the order is ignored, because it is stale or it is too early.
  bool begin(const CopyOrder& order, const OwnScrub& own, SteadyTime now);
  void abandon(std::string why, SteadyTime now);
  // The database was replaced by that of `source`, for whatever reason.
  void replaced(RaftId source);

  const std::optional<CopyOrder>& active() const { return active_; }
  CopyReport report(SteadyTime now) const;

 private:
  Backoff pauses_;
  std::optional<CopyOrder> active_;
  ScrubResult copied_;
  std::string error_;
  SteadyTime retry_at_;
};

}  // namespace rq::store
