// How the leader closes a gap in the effect chains after an upgrade of SQLite: it makes the database files equal, then
// restarts the chains. A member's part is store/gap.h; the reasons are in docs/design/0006-proof.md.
//
//   1. Wait until all voters respond and run the same engine.
//   2. Compare their files with a scrub. If they are equal, close the gap.
//   3. Otherwise choose a baseline, preferably the file that most voters have. It must pass an integrity check.
//   4. The other members copy it, one at a time. A leader whose file differs transfers leadership first. Repeat 2.
//
// Read replicas follow once no voter has a gap, so they never delay the voters. Nothing here refuses writes.
//
// Threads: none of its own; one caller at a time. Time is passed in.
// Crash: nothing is stored. Every step follows from what the members report, so a new leader continues the procedure.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "store/gap.h"

namespace rq::database {

// A member that is still hashing its database skips any further scrub.
inline bool is_scrubbing(const store::ScrubResult& newest, bool failed) {
  return newest.index && newest.hash == 0 && !failed;
}

// What the leader knows of one member.
struct GapMember {
  RaftId id;
  bool voter = false;
  bool responds = false;  // if not, the rest is its last report
  bool quarantined = false;
  bool open = false;  // it has a gap
  std::uint64_t engine = 0;
  Index applied;
  store::ScrubResult scrub;  // the newest one
  bool scrub_failed = false;
  bool takes_orders = false;  // an older version neither checks nor copies
  store::CheckReport check;
  store::CopyReport copy;
};

struct GapFacts {
  RaftId leader;
  std::vector<GapMember> members;  // including the leader
  bool joint = false;              // the set of voters is changing
  bool contradiction = false;      // members without a gap contradict each other, which only the operator can resolve
};

struct GapPlan {
  enum class Step : std::uint8_t {
    None,       // there is no gap to close
    Wait,       // for `member`, or for the operator
    Scrub,      // propose a scrub
    Scrubbing,  // `member` has not finished it
    Check,      // `member` runs an integrity check under `check_number`
    Transfer,   // leadership goes to `member`
    Copy,       // `member` follows `order`
    Copying,    // `member` has not finished
    Close,      // propose to restart the chains, because all files have the hash of `scrub`
    Blocked,    // no voter's file can be the baseline
  };
  Step step = Step::None;
  RaftId member;
  std::string reason;        // of Wait and Blocked, for the operator
  store::ScrubResult scrub;  // of Scrub: the newest one so far
  Index check_number;
  store::CopyOrder order;

  bool progresses() const { return step != Step::None && step != Step::Wait && step != Step::Blocked; }
};

class GapRules {
 public:
  // An entry that was proposed and had no effect is proposed again after `propose_pause`.
  explicit GapRules(std::chrono::nanoseconds propose_pause) : propose_pause_(propose_pause) {}

  void update(const GapFacts& facts);
  const GapPlan& plan() const { return plan_; }
  // The entry that the plan needs, unless it was just proposed.
  std::optional<pb::ProofMark> mark_due(SteadyTime now);
  // The operator chose the leader's file. It is the baseline until the gap is closed, whether or not it is checked.
  void trust_leader() { trusted_ = true; }

 private:
  using Members = std::vector<const GapMember*>;
  GapPlan decide(const GapFacts& facts);
  GapPlan make_equal(const GapFacts& facts, const Members& involved, Index scrub);
  GapPlan copy(const GapMember& leader, const GapMember& baseline, const Members& involved, Index scrub);

  std::chrono::nanoseconds propose_pause_;
  GapPlan plan_;
  bool trusted_ = false;
  Index check_number_;  // integrity checks with a lower number are too old
  Index blocked_at_;    // the scrub at which every check had failed
  RaftId ordered_;      // its report may not show the order yet
  std::pair<GapPlan::Step, Index> proposed_;
  SteadyTime propose_again_;
};

}  // namespace rq::database
