// ProofBook: what a node has heard of its own and the other members' databases, and what follows from it: proof.h
// without threads, sockets and disks. The rules of a single comparison are in proof_rules.h.
//
// Every node: told() what its leader takes for agreed, check() compares that with what is here.
// The leader: begin_round() opens a question about its newest index; heard() takes the answers, its own one too;
// judge() finds what is agreed and who is odd; alarm() says that nobody can tell; the *_due() functions say when an
// entry is to be proposed; plan_gap() says what to do about a gap after an upgrade of SQLite (gap_rules.h).
//
// Threads: none of its own; one caller at a time. Time is passed in, in one clock that never goes back.
// Crash behaviour: nothing is kept. What is forgotten is asked again.
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "database/gap_rules.h"
#include "database/proof_rules.h"

namespace rq::database {

struct ProofTiming {
  std::chrono::nanoseconds scrub_interval = std::chrono::hours(24);  // 0: only on request
  // members that don't answer are waited for so long
  std::chrono::nanoseconds contradiction_after = std::chrono::seconds(5);
  std::chrono::nanoseconds propose_pause = std::chrono::seconds(10);
  // a shadow table of FTS that somebody broke fails all the time
  std::chrono::nanoseconds suspicion_pause = std::chrono::minutes(10);
  // a member of another engine, or one that is down, can't be compared
  std::chrono::nanoseconds copy_scrub_pause = std::chrono::minutes(5);
  std::chrono::nanoseconds trust_for = std::chrono::minutes(5);
  std::chrono::nanoseconds silent_after = std::chrono::seconds(10);
};

struct ProofValue {
  Index index;
  ProofReport report;
};

// What a member says of itself.
struct ProofAnswer {
  ProofValue now;                 // its newest effect chain
  std::vector<ProofValue> known;  // its chains at the indexes that it was asked about, where it knows them
  bool quarantined = false;
  ProofValue scrub;            // its newest one; value 0: it is not through
  Index gap_after, gap_until;  // of its chain (executor.h)
  bool suspects = false;       // a read of its clients failed
  // its database is an image of the first one's, and that one's of the next ..., not compared since
  std::vector<RaftId> copy_of;
  std::uint64_t scrub_done = 0, scrub_total = 0;
  std::uint32_t knows_apply_rules = 1;  // the newest ones (executor/settings.h)
  std::uint64_t scrub_exact = 0;        // executor/image_digest.h
  bool scrub_failed = false;
  bool takes_orders = false;  // of gap_rules.h; an older version does not
  store::CheckReport check;
  store::CopyReport copy;

  bool scrubbing() const { return is_scrubbing({scrub.index, scrub.report.value}, scrub_failed); }
  bool in_gap() const { return now.index && now.report.value == 0; }
  // In a gap the file may differ without being corrupt, so its hash neither contradicts nor is contradicted. That also
  // holds once the gap is closed: a member that has not applied the closing entry yet would look corrupt.
  ProofValue comparable_scrub() const {
    return in_gap() || scrub.index < gap_until ? ProofValue{scrub.index, {scrub.report.engine, 0}} : scrub;
  }
};

class ProofBook {
 public:
  struct Last {  // what a member said last, and what was found out about it
    ProofAnswer said;
    bool odd_chain = false, odd_database = false;
    bool odd() const { return odd_chain || odd_database; }
    SteadyTime heard;
    SteadyTime scrub_moved;  // when its scrub was seen to go on, last
  };
  struct Agreed {
    std::vector<ProofValue> chains;
    ProofValue scrub;  // index 0: none
  };
  struct Finding {
    std::optional<std::string> differs;  // why this node's state is no good
    bool proven = false;                 // chain and scrub are those of the majority: it is nobody's mere copy
  };
  // The effect chain of this node after an entry; 0 or none: it doesn't know.
  using ChainAt = std::function<std::optional<std::uint64_t>(Index)>;

  ProofBook(RaftId self, ProofTiming timing, Metrics& metrics, SteadyTime now)
      : self_(self), timing_(timing), metrics_(metrics), gap_(timing.propose_pause),
        scrub_again_(now + timing.scrub_interval) {}

  // ---- every node
  void told(const Agreed& agreed);
  // `scrub`: ProofAnswer::comparable_scrub() of this node.
  Finding check(std::uint64_t engine, const ChainAt& chain_at, const ProofValue& scrub) const;
  // another state takes the place of this one's: it is compared with what is agreed from then on
  void forget_agreed();
  const std::map<std::uint64_t, ProofReport>& agreed() const { return agreed_; }  // by index
  const ProofValue& agreed_scrub() const { return agreed_scrub_; }

  // ---- the leader
  void set_leading(bool leads);  // what was heard belongs to one time of leading
  bool leads() const { return leads_; }
  // Opens a question about `newest`, unless it is open. The value: the indexes to ask about.
  std::vector<Index> begin_round(Index newest, SteadyTime now);
  void set_members(const std::vector<RaftId>& members);
  void heard(RaftId member, ProofAnswer answer, SteadyTime now);
  // True: somebody was found to be odd just now, and should be told at once.
  bool judge(const raft::ConfState& conf, SteadyTime now);
  Agreed newest_agreed(std::size_t chains_max) const;
  // Set: voters contradict each other and none has a majority; writes are to be refused.
  const std::optional<std::string>& alarm() const {
    return chains_.contradiction ? chains_.contradiction : databases_.contradiction;
  }
  RaftId successor(const raft::ConfState& conf) const;  // a voter that isn't odd, nobody: 0
  // Decides the next step from the newest reports. Once per round, after heard() of the leader itself.
  const GapPlan& plan_gap(const raft::ConfState& conf, SteadyTime now);
  const GapPlan& gap_plan() const { return gap_.plan(); }
  // The entry to propose now, if any: a scrub, or a restart of the chains. `age`: as for scrub_due().
  std::optional<pb::ProofMark> mark_due(std::optional<std::chrono::nanoseconds> age, SteadyTime now);
  // An operator's scrub has this index. If a member skips it because it is busy with another one, it is repeated once.
  void scrub_requested(Index index) { requested_scrub_ = index; }
  // Whether a scrub is to be proposed. `age`: how long ago the newest one began here.
  bool scrub_due(std::optional<std::chrono::nanoseconds> age, SteadyTime now);
  // The newest apply rules that each of the members knows, if they are later than the `present` ones and no member is
  // silent.
  std::optional<std::uint32_t> apply_rules_due(const std::vector<RaftId>& members, std::uint32_t present,
                                               SteadyTime now);
  // The operator says that this node's state is the right one: for a while its values count as agreed.
  void trust(SteadyTime now);
  bool trusted(SteadyTime now) const { return now < trusted_until_; }
  // While this node is trusted, majorities decide nothing, so no member is found odd. This says instead whether a
  // member has yet to report the chain and the scrub of this node.
  bool awaits_comparison(RaftId member, SteadyTime now) const;
  bool is_silent(RaftId member, SteadyTime now) const;  // it has been asked in vain for ProofTiming::silent_after
  const std::map<RaftId, Last>& last() const { return last_; }
  // What was reported of the newest scrub.
  Index scrub_index() const { return scrub_question_.index; }
  const ProofReports& scrub_reports() const { return scrub_question_.reports; }

 private:
  struct Question {
    Index index;
    SteadyTime asked;
    ProofReports reports;
    bool settled = false;  // agreed, all have reported
    bool contradiction = false;
  };
  struct Subject {  // what is compared
    const char* what;
    bool Last::*odd;
    std::optional<std::string> contradiction;
  };

  ProofCopies copies() const;
  void trust_self(SteadyTime now);
  bool judge_questions(const raft::ConfState& conf, SteadyTime now);
  bool judge_scrub(const raft::ConfState& conf, SteadyTime now);
  bool settle(Subject& subject, Index index, const ProofVerdict& verdict, bool old, bool trusted);
  std::optional<pb::ProofMark> written_over_due(SteadyTime now);
  bool requested_scrub_skipped(SteadyTime now) const;

  const RaftId self_;
  const ProofTiming timing_;
  Metrics& metrics_;
  std::map<std::uint64_t, ProofReport> agreed_;  // by index: the newest ones that were heard of or found
  ProofValue agreed_scrub_;

  bool leads_ = false;
  GapRules gap_;
  std::optional<SteadyTime> planning_since_, asking_since_;
  std::map<RaftId, Last> last_;
  std::deque<Question> questions_;
  Question scrub_question_;
  Index requested_scrub_;
  ProofCopies scrubbed_copies_;  // those of the last scrub that was proposed for copies
  Subject chains_{.what = "write checksums", .odd = &Last::odd_chain, .contradiction = {}};
  Subject databases_{.what = "database hashes", .odd = &Last::odd_database, .contradiction = {}};
  SteadyTime scrub_again_, trusted_until_, begin_again_, suspicion_again_, copy_scrub_again_, rules_again_;
};

}  // namespace rq::database
