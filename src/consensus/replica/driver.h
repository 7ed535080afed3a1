// Driver: what one member of the Raft group does, as a machine without threads, clock and I/O.
//
// It owns the RaftEngine, forms group entries out of waiting proposals, batches reads, keeps the member table and
// decides about promotions, hand-overs and the death of a leader. The shell (Replica, or a simulator) calls it from one
// thread, gives it the time, and carries out what it says through Outputs, in the order of the calls.
//
// What must always hold stands at the top of driver.cc; check_invariants() looks whether it does. Members that need a
// snapshot are fed by Feeding.
#pragma once

#include <algorithm>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/types.h"
#include "raft/engine.h"
#include "raft/state_machine.h"
#include "replica/deferral.h"
#include "replica/feeding.h"
#include "replica/in_flight.h"
#include "replica/membership.h"
#include "replica/outputs.h"
#include "replica/pace.h"
#include "replica/proposals.h"
#include "replica/read_lease.h"
#include "replica/read_rounds.h"
#include "replica/slow_disk.h"
#include "replica/stats.h"
#include "wal/log.h"

namespace rq::replica {

class Holds;  // holds.h

struct Timing {
  std::chrono::milliseconds tick{50};
  int election_ticks = 20;  // -raft-heartbeat-timeout
  int retry_ticks = 0;      // -raft-election-timeout: how long a candidate waits for votes; 0: as election_ticks
  int heartbeat_ticks = 2;
  std::chrono::milliseconds leader_lease{500};
  // After an election timeout without an entry, the driver runs, and a leader sends heartbeats, only every so many
  // ticks. It must be less than half of the lease. 1: an idle group is like any other.
  int idle_ticks = 1;
  std::chrono::milliseconds lease_wait = kLeaseWait;  // only tests change it
};

using ConfDone = std::function<void(Result<>)>;

struct DriverStart {
  RaftId self;
  wal::Recovered log;
  std::vector<raft::Entry> entries;  // the log behind `handed_over`
  Index handed_over;
  MembershipRecord record;
  std::vector<raft::Entry> holds;  // holds, held entries and releases in the log that the state machine has not passed
};

// What a driver starts from, made of what the log gave back and how far the state machine is. Entries up to the first
// conf entry that the stored membership doesn't contain yet count as handed over: they are to be applied from the log.
Result<DriverStart> prepare_start(RaftId self, wal::Recovered&& recovered, MembershipRecord record,
                                  Index machine_applied, const wal::Log& log);

class Driver {
 public:
  using MakeEngine = std::function<std::unique_ptr<raft::RaftEngine>()>;
  Driver(MakeEngine make_engine, RaftId self, const Timing& timing, const Limits& limits, Clock& clock, Rng& rng,
         Outputs& outputs);

  Result<> start(DriverStart start);
  // A new cluster whose first members are `record.members`: writes the index-1 snapshot, durable on return. Before
  // start(), or later while this node still belongs to no cluster (then it goes on with a fresh engine).
  Result<> bootstrap(MembershipRecord record, raft::ConfState conf);

  void propose(Proposal&& proposal);  // the waiter hears of everything that goes wrong
  // Done when all entries that were committed before the call are applied.
  void read_index(ReadDone done, SteadyTime deadline);
  // Done when all writes that were acknowledged before the call are applied, so it does not wait for a long one.
  // `follower`: 0, or the member that asks. It must discard the result unless it is in this leader's term afterward.
  void confirm_query(ReadDone done, SteadyTime deadline, RaftId follower = {},
                     Confirmation confirmation = Confirmation::Quorum);
  void step(std::vector<raft::Message>&& messages);
  void persisted(std::uint64_t engine, std::uint64_t ready_number);  // of an engine that was replaced: ignored
  void restored(Index index);
  void snapshot_made(Result<raft::MachineSnapshot>&& made);
  void snapshot_used(std::uint64_t id) { feeding_.used(id, now_); }  // its image was read by somebody
  // None of the images made so far can be had any more.
  void snapshots_disowned() { feeding_.disown(); }
  // The log on disk begins at `first_kept` now; `term_before`: of the entry before it.
  void compacted(Index first_kept, Term term_before);
  // Members that are being fed by a snapshot go on from here: the log isn't to be cut behind it. Index max: none.
  Index log_needed() const { return feeding_.log_needed(); }
  void fetched(RaftId peer, std::vector<raft::Entry>&& entries);
  void peer_dead(RaftId peer);
  void unreachable(RaftId peer);
  void apply_stalled(bool stalled) { apply_stalled_ = stalled; }  // a leader then hands over
  void log_failed(const Error& error);  // nothing is taken any more; a leader leads no more where there are others
  void disk_full(bool full);            // writes are refused, a leader hands over
  // What the state machine wrote may be lost, for good: this member logs and votes, and leads only while nobody else
  // can.
  void machine_failed(const Error& error);

  void change_membership(raft::ConfChange change, SteadyTime deadline, ConfDone done);  // done when applied here
  void join(Member joiner, SteadyTime deadline, ConfDone done);  // learner first; promoted when caught up
  void remove(std::string node_id, SteadyTime deadline, ConfDone done);
  // Gives the cluster a secret, unless it has one. Errc::Busy: the membership is no longer the one at `conf_index`,
  // or is about to change.
  void set_secret(const ClusterSecret& secret, Index conf_index, SteadyTime deadline, ConfDone done);
  // Replaces the catalog by its next version and the users by any higher one, both or neither. Errc::Busy: another
  // value came first. Without a version it changes nothing, and completes after all earlier membership changes.
  void attach(const Attachments& next, SteadyTime deadline, ConfDone done);
  // 0: to the best follower. Done when another one is known to lead.
  void transfer(RaftId to, SteadyTime deadline, ConfDone done);

  // Whether proposals, reads, persisted() and run(now) are certain to be quick: no tick is due, no membership changes,
  // which would wait for the disk, and nothing large waits. The same for a message or proposal.
  bool is_routine(SteadyTime now) const;
  bool is_routine(const raft::Message& message) const;
  static bool is_routine(const Proposal& proposal);

  // The state machine stands at `index`, and has answered all up to there, or up to `acknowledged`. To be said before
  // propose() and run(): a client's next write must not wait for that same client.
  void applied(Index index, Index acknowledged = {}) {
    applied_ = index;
    pace_.applied(std::max(index, acknowledged), clock_.now());
  }
  // Runs the clock and everything that waits; call after any batch of inputs and at next_deadline().
  void run(SteadyTime now);
  SteadyTime next_deadline() const;

  void fail_all(const Error& error);  // on stop
  raft::Status status() const;        // of a driver whose log or engine stopped: a follower of whom it heard last
  bool leads() const { return !stood_down_ && engine_->role() == raft::Role::Leader; }
  RaftId leader() const { return stood_down_ ? last_leader_ : engine_->leader(); }  // 0: unknown
  const raft::RaftEngine& engine() const { return *engine_; }
  const MembershipRecord& record() const { return record_; }
  const raft::ConfState& conf() const { return conf_; }
  Index conf_index() const { return conf_index_; }
  std::optional<SteadyTime> last_leader_contact() const { return last_leader_contact_; }
  std::size_t queued_bytes() const { return proposals_.bytes(); }
  const std::optional<Error>& broken() const { return broken_; }
  Stats& stats() { return stats_; }
  Holds& holds() const { return *holds_; }  // any thread
  // Leader: when each peer was heard last; those that were never heard are not in it.
  const std::unordered_map<RaftId, SteadyTime>& contacts() const { return contacts_; }
  SteadyTime led_since() const { return led_since_; }
  // A new leader commits nothing before this time, because its predecessor may have a lease. nullopt: it does not wait.
  std::optional<SteadyTime> commits_from() const { return commits_from_; }

  // Errc::Internal says which invariant of driver.cc or its parts doesn't hold. For tests and simulation, between any
  // two calls; takes time in proportion to what waits.
  Result<> check_invariants() const;

 private:
  struct ConfWait {
    std::optional<raft::ConfChange> change;  // not proposed yet
    Index index;                             // proposed
    Term term;
    SteadyTime deadline;
    ConfDone done;
  };

  Feeding::Facts facts() const;
  bool is_outrun() const;
  void hand_over_when_stalled(SteadyTime now);
  RaftId best_successor() const;
  void call_successor();
  Error unless_alone(const Error& error) const;
  void propose_groups();
  void propose_group();
  void run_holds(bool tick);
  void add_read(TimedRead&& read);
  bool is_quorum_with(RaftId follower) const;
  bool use_lease();
  void reset_leases(bool won);
  bool delays(const raft::Message& message) const;
  void end_lease_wait();
  void on_confirmed(const raft::ReadState& read);
  void serve_reads(Index index, std::vector<TimedRead>&& reads);
  void carry_out();
  void carry_out(raft::Ready&& ready);
  std::uint64_t covered() const;
  void note_persisted(std::uint64_t ready_number);
  void send(std::vector<raft::Message>&& messages);
  void hand_over(std::vector<raft::Entry>&& committed);
  Result<> apply_conf(const raft::Entry& entry);
  void on_snapshot(raft::SnapshotDescriptor&& descriptor, PersistItem& item);
  void on_role();
  void log_role(const raft::Status& status) const;
  bool changes_membership() const;
  void note_conf_entries(const std::vector<raft::Entry>& entries);
  void note_election();
  void probe_after_start(SteadyTime now);
  std::chrono::nanoseconds rank_delay(RaftId without) const;
  void on_tick(SteadyTime now);
  void check_lease(SteadyTime now);
  void promote_learners();
  void tick();
  void watch_idleness();
  void leave_stuck_joint();
  bool majority_stays(const raft::ConfChange& change) const;
  Result<> check_majority(const raft::ConfChange& change) const;
  void advance_conf_waits(SteadyTime now);
  void advance_transfer(SteadyTime now);
  void hear_leader(const raft::Message& message);
  void stand_still(SteadyTime now);
  void note_contact(const raft::Message& message, SteadyTime now);
  void check(const Result<>& result);  // an engine error poisons the driver

  const MakeEngine make_engine_;
  std::unique_ptr<raft::RaftEngine> engine_;
  const RaftId self_;
  const Timing timing_;
  const Limits limits_;
  Clock& clock_;
  Rng& rng_;
  Outputs& outputs_;

  MembershipRecord record_;
  raft::ConfState conf_;
  Index conf_index_;
  Index log_first_;
  bool bootstrapped_ = false;
  bool started_ = false;

  Stats stats_;
  Proposals proposals_{limits_, stats_};
  Pace pace_;
  std::optional<SteadyTime> held_until_;  // a group that waits for more writes
  std::uint64_t unpersisted_ready_ = 0;  // newest Ready that must be synced; 0: none outstanding
  std::uint64_t persisted_ready_ = 0;
  SteadyTime unpersisted_since_;                    // something has been outstanding, without any progress
  std::uint64_t last_ready_ = 0;                    // newest taken
  std::uint64_t engine_number_ = 1;                 // grows when bootstrap() replaces the engine
  std::optional<raft::HardState> lazy_hard_state_;  // commit moved only: written with the next batch
  std::map<std::uint64_t, std::vector<raft::Message>> after_persist_;
  std::optional<raft::SnapshotDescriptor> restoring_;  // not durable yet
  std::uint64_t restoring_ready_ = 0;

  Feeding feeding_;
  ReadRounds reads_;
  ReadLease lease_;
  std::optional<SteadyTime> commits_from_;
  std::vector<raft::Message> delayed_;  // until then
  std::optional<Index> term_start_;  // leader: its first entry
  struct Lag {                       // reads have found the state machine at this index, before the commit index
    Index applied;
    SteadyTime since;
  };
  std::optional<Lag> lag_;
  std::shared_ptr<Holds> holds_;

  std::deque<ConfWait> conf_waits_;
  struct Transfer {
    RaftId to;
    SteadyTime deadline;
    ConfDone done;
    SteadyTime asked;  // the epoch: it does not wait for the writes in progress
    bool started = false;
  };
  bool waits_for_writes(const Transfer& transfer) const;
  std::optional<Transfer> transfer_;  // no proposal is accepted meanwhile
  Index newest_group_;                // that this member has proposed as the present leader
  Index applied_;                     // by the state machine, as of the last applied()

  std::unordered_map<RaftId, SteadyTime> contacts_;  // leader: when each peer was heard last
  std::unordered_map<RaftId, SteadyTime> wrote_;     // leader: when each peer's disk was heard of last
  SteadyTime patient_until_;                         // leader: this thread was held up, answers are on their way
  SteadyTime led_since_;
  std::optional<SteadyTime> last_leader_contact_;
  std::optional<SteadyTime> campaign_at_;
  Deferral deferral_;
  InFlight in_flight_;
  Index newest_conf_entry_, handed_over_;
  int probes_left_ = 0;  // ticks after the start at which it asks for pre-votes
  Term probed_term_;
  SteadyTime probe_at_;
  raft::Role last_role_ = raft::Role::Follower;
  RaftId last_leader_;
  Term last_term_;
  SteadyTime now_;
  SteadyTime next_tick_, last_tick_;
  bool idle_ = false;  // Timing::idle_ticks
  Index quiet_commit_;
  SteadyTime quiet_since_;
  bool apply_stalled_ = false;
  bool disk_full_ = false;
  SlowDisk slow_disk_;
  std::optional<Error> machine_failed_;
  SteadyTime hand_over_again_;
  static constexpr std::chrono::nanoseconds kHandOverPauseFirst = std::chrono::milliseconds(500);
  std::chrono::nanoseconds hand_over_pause_ = kHandOverPauseFirst;
  std::optional<Error> broken_;
  bool stood_down_ = false;  // broken, and there are others who may lead
};

}  // namespace rq::replica
