// Replica: one member of a Raft group at work: the threads around a Driver.
//
//   raft   owns the Driver (engine, batcher, membership)          never touches disk or state machine
//   wal    owns the log: appends and syncs whatever waits, one sync for all
//   fetch  reads old entries from the log for peers that lag; a worker, which has a thread only meanwhile
//   apply  owns the state machine: applies committed entries in order
//
// While `raft` sleeps, a thread that brings it routine work (Driver::is_routine) runs the Driver in its place
// (base/mailbox.h). "The raft thread" includes such a substitute, so call step() and propose(vector) without any lock.
//
// It knows nothing of SQL: the state machine does. examples/kv runs on it too.
//
// Threads: every public function may be called from any thread unless it says otherwise. Completions are called on the
// raft or the apply thread and must not block. stop() ends all threads; waiters and callbacks that are still open are
// failed with Errc::Closed; may be called twice.
// Crash behaviour: open() finds what was synced; the state machine says how far it is, the rest is replayed from the
// log.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "base/mailbox.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/workers.h"
#include "io/disk.h"
#include "raft/engine.h"
#include "raft/state_machine.h"
#include "replica/driver.h"
#include "replica/log_outline.h"
#include "replica/running_entry.h"
#include "replica/unapplied_writes.h"
#include "wal/log.h"

namespace rq::replica {

struct Options {
  std::string log_dir;
  std::string staging_dir;  // where images lie that were received: see staged_image()
  RaftId self;
  Timing timing;
  Limits limits;
  std::size_t apply_queue_bytes = 32u << 20;  // beyond it queued entries are read again from the log
  std::size_t log_cache_bytes = raft::Options().cache_bytes;
};

// What others may know at a glance; a consistent copy.
struct View {
  raft::Role role = raft::Role::Follower;
  RaftId leader;
  Term term;
  Index commit, last_index, conf_index;
  Term last_term;
  bool own_term_committed = false;
  raft::ConfState conf;
  MembershipRecord record;
  std::vector<raft::PeerStatus> peers;
  std::optional<Error> broken;  // the engine or the log stopped: restart needed
  // Leader: since when it leads, and when it heard each peer last (those it never heard are missing).
  SteadyTime led_since;
  std::size_t queued_bytes = 0;  // of proposals that wait for the log or their commit
  std::unordered_map<RaftId, SteadyTime> contacts;
};

class Replica {
 public:
  class Events {  // to the owner; on the raft thread, must not block
   public:
    virtual ~Events() = default;
    virtual void send(std::vector<raft::Message>&& messages) = 0;
    virtual void membership_changed(const MembershipRecord& record, const raft::ConfState& conf) = 0;
    virtual void role_changed(const raft::Status& status) = 0;
    // On the apply thread, repeated while it lasts: the state machine can't go on from the log (what it needs isn't in
    // it any more). Fetch a state of another member at `at_least` or later and give it to adopt_state().
    virtual void state_wanted(Index at_least) { (void)at_least; }
  };

  // Opens the log. The state machine is already open and says its applied index.
  // Errc::Corrupt (log damaged, or the state machine is ahead of the log), Io, NoSpace.
  static Result<std::unique_ptr<Replica>> open(const Options& options, io::Disk& disk, Clock& clock, Rng& rng,
                                               raft::StateMachine& machine, Events& events);
  ~Replica();

  bool has_state() const { return has_state_; }                            // at open, or since bootstrap
  const MembershipRecord& stored_record() const { return start_.record; }  // before start()
  const raft::ConfState& stored_conf() const { return start_.log.membership.conf_state; }

  // Founds a cluster; before start(), or later while this node belongs to none. Waits for the disk.
  Result<> bootstrap(MembershipRecord record, raft::ConfState conf);
  Result<> start();
  void stop();

  void propose(Proposal&& proposal);
  // In this order and at one moment, so that they share an entry if they fit. Each may still fail alone.
  void propose(std::vector<Proposal>&& proposals);
  void read_index(ReadDone done, SteadyTime deadline);  // these two: as in Driver
  void confirm_query(ReadDone done, SteadyTime deadline, RaftId follower = {},
                     Confirmation confirmation = Confirmation::Quorum);
  void wait_applied(Index index, SteadyTime deadline, ReadDone done);
  // What confirm_query() does not wait for, although no client waits for it either: these, and inherited entries.
  bool has_abandoned_writes() const { return has_inherited_entries() || !abandoned_writes().empty(); }
  std::vector<AbandonedWrite> abandoned_writes() const {
    return applied() >= commit() ? std::vector<AbandonedWrite>() : unapplied_.abandoned(apply_progress());
  }
  void step(std::vector<raft::Message>&& messages);
  void peer_dead(RaftId peer);
  void unreachable(RaftId peer);
  // When the `done` of one of these five is called, view() already shows the result.
  void join(Member joiner, SteadyTime deadline, ConfDone done);
  void remove(std::string node_id, SteadyTime deadline, ConfDone done);
  void set_secret(const ClusterSecret& secret, Index conf_index, SteadyTime deadline, ConfDone done);
  void attach(Attachments next, SteadyTime deadline, ConfDone done);
  void transfer(RaftId to, SteadyTime deadline, ConfDone done);
  void shut_down(Error why);  // takes no part in Raft from now on; local reads go on
  // The disk of the log failed: as shut_down(), until the process begins anew. Not set by shut_down().
  std::optional<Error> log_failure() const;
  // To be told when the disk of the state machine failed, so that what it shows may be lost: this member goes on to log
  // and to vote, refuses writes and hands leadership over at once, until the process begins anew. Once is enough.
  void machine_failed(Error why);
  // Between two entries. `refuse`: may be null; called instead when apply has stopped, which may last.
  void on_apply_thread(std::function<void()> work, std::function<void(const Error&)> refuse = nullptr);

  // Long entries (holds.h). What the apply thread is running now, on any member; nullopt: nothing.
  std::optional<RunningEntry> running_entry() const;
  // Stops the statement that run `id` is executing, and blocks for up to 5 seconds until it can no longer commit. One
  // call at a time. Errors, each with a detail for the operator: Errc::NotFound (the run is over), Errc::NotLeader,
  // Errc::Unsupported (this write cannot be stopped, or has finished), Errc::Timeout (it is not decided yet).
  Result<> cancel_running(std::uint64_t id);
  Holds& holds() const { return driver_->holds(); }
  raft::Supervisor& supervisor() const;  // for work in on_apply_thread() that operators should see and can cancel

  // Snapshots. A received Snapshot message is given to step() only when its image lies complete and durable at
  // staged_image(index), with its descriptor beside it (write_staged_note()).
  std::string staged_image(Index index) const;
  static std::string staged_note(const std::string& image) { return image + ".note"; }
  static Result<> write_staged_note(io::Disk& disk, const std::string& image,
                                    const raft::SnapshotDescriptor& descriptor);
  static Result<raft::SnapshotDescriptor> read_staged_note(io::Disk& disk, const std::string& image);
  void snapshot_used(std::uint64_t id);               // a piece of a held image was read
  raft::StateMachine& machine() { return machine_; }  // for read_image(), release(): any thread
  // Holds the present state fast for a member that asks for it outside of Raft; the descriptor names the membership
  // too.
  void hold_state(std::function<void(Result<raft::MachineSnapshot>)> done);
  // The answer to Events::state_wanted(): the state at snapshot.index, its image complete and durable at `image`. Used
  // as soon as the log here reaches that far; no use if the machine has gone on meanwhile. The value: the image of an
  // earlier one that was never used, or empty; it is the caller's to remove.
  std::string adopt_state(raft::MachineSnapshot snapshot, std::string image);
  // Gives the state machine's state up for one of another member (damage was found): state_wanted() follows until then.
  // `still` is asked when its turn comes: the state may have been exchanged by then.
  void reinstall(std::string why, std::function<bool()> still);
  // Pauses apply until another member's state has replaced this one, which is valid but different: state_wanted() is
  // repeated meanwhile. When `wanted` returns false, apply resumes on the present state.
  void replace_state(std::function<bool()> wanted);
  bool wants_state() const { return wants_state_.load(std::memory_order_acquire); }

  // Drops the beginning of the log: entries up to `durable` (of the state machine) less the `trailing` newest of them
  // stay only where a member that is being fed needs them; beyond `bytes_max` the trailing ones go too. Waits for the
  // disk; one thread at a time. The value: the first entry that is left.
  Result<Index> cut_log(Index durable, std::uint64_t trailing, std::uint64_t bytes_max);
  // A member that needs an entry before `first` gets a snapshot, even if a segment still holds the entry. Lasts until
  // the process ends. `first` is at most one after the machine's durable index. By the thread that calls cut_log().
  Result<> withhold_log_before(Index first);
  bool spare_wanted() const { return log_->spare_wanted(); }
  Result<> prepare_spare() { return log_->prepare_spare(); }  // by the thread that calls cut_log()
  void limit_segments(std::uint64_t bytes) { log_->limit_segments(bytes); }  // the same
  std::string end_segment() { return log_->end_segment(); }                  // the same
  bool log_is_full() const { return log_is_full_.load(std::memory_order_relaxed); }  // an append waits for space

  bool is_leader() const { return leader_.load(std::memory_order_acquire); }
  // Leader, its own term's first entry applied here, in contact with a majority: may serve weak reads.
  bool may_serve_weak() const;
  // The same, and nobody else can lead: no majority need be asked.
  bool leads_alone() const { return only_voter_.load(std::memory_order_acquire) && may_serve_weak(); }
  // A new leader whose predecessor may still have a lease.
  bool awaits_leases() const { return clock_.now() < commits_from_.load(); }
  RaftId leader() const { return RaftId{leader_id_.load(std::memory_order_acquire)}; }
  Index applied() const { return Index{applied_.load(std::memory_order_acquire)}; }
  // The last applied entry whose proposers this process has told its result. No leader can stop it or an earlier one.
  Index acknowledged() const { return Index{acknowledged_.load(std::memory_order_acquire)}; }
  // The first entry of this leader's term; 0: it is not the leader.
  Index term_start() const { return is_leader() ? Index{own_term_start_.load(std::memory_order_relaxed)} : Index{}; }
  bool has_inherited_entries() const { return applied() < term_start(); }  // that it has yet to apply
  Term applied_term() const { return Term{applied_term_.load(std::memory_order_relaxed)}; }
  // As of the raft thread's last step; 0 after the log has failed.
  Term term() const { return Term{term_.load(std::memory_order_relaxed)}; }
  Index commit() const { return Index{commit_.load(std::memory_order_acquire)}; }
  // The log that was here at start is applied.
  bool caught_up_with_start() const {
    return applied_.load(std::memory_order_acquire) >= start_target_.load(std::memory_order_acquire);
  }
  std::optional<Error> apply_error() const;          // apply is stopped by this
  std::optional<SteadyTime> leader_contact() const;  // follower: when it heard its leader last
  std::size_t apply_pending() const { return apply_pending_.load(std::memory_order_relaxed); }
  View view() const;                                       // as of the raft thread's last step
  void fresh_view(std::function<void(const View&)> done);  // asks the raft thread
  std::uint64_t log_bytes() const { return log_->disk_bytes(); }
  Index log_first() const { return log_->first(); }
  // As wal::Log::read(). Waits for the disk.
  Result<std::vector<raft::Entry>> read_log(Index first, Index last, std::size_t bytes_max) const {
    return log_->read(first, last, bytes_max);
  }
  LogOutline log_outline() const { return outline_of(*log_, commit()); }
  const Stats& stats() const { return driver_->stats(); }

 private:
  struct Persisted {
    std::uint64_t engine = 0, ready = 0;
  };
  struct WalFailed {
    Error error;
  };
  struct DiskFull {
    bool full = false;
  };
  struct Read {
    ReadDone done;
    SteadyTime deadline;
    bool is_query = false;
    RaftId follower;
    Confirmation confirmation = Confirmation::Quorum;
  };
  struct Restored {
    Index index;
  };
  struct Adoption {
    raft::MachineSnapshot snapshot;
    std::string image;
  };
  struct Fetched {
    RaftId peer;
    std::vector<raft::Entry> entries;
  };
  using Work = std::function<void(Driver&)>;
  using RaftInput = std::variant<Proposal, std::vector<Proposal>, std::vector<raft::Message>, Persisted, Read, Work,
                                 Fetched, Restored, DiskFull, WalFailed>;
  class RaftSubstitute final : public Mailbox<RaftInput>::Substitute {
   public:
    explicit RaftSubstitute(Replica& replica) : replica_(replica) {}
    bool accepts(const std::vector<RaftInput>& inputs) override;
    bool handle(std::vector<RaftInput>& inputs) noexcept override;
    bool active() const { return active_; }

   private:
    Replica& replica_;
    SteadyTime now_;  // at which the inputs were accepted
    bool active_ = false;
  };

  struct WalInput {
    PersistItem item;
    std::function<void(Result<>)> done;
  };

  struct ReplayRange {
    Index first, last;
  };
  struct AppliedWait {
    Index index;
    TimedRead read;
  };
  struct ApplyWork {
    std::function<void()> run;
    std::function<void(const Error&)> refuse;  // may be null
    bool at_rest = false;                      // needs a sound state only: is done also while an entry can't be applied
  };
  using ApplyInput = std::variant<ApplyItem, ReplayRange, raft::SnapshotDescriptor, ApplyWork>;

  class Shell;  // Outputs of the driver
  class Supervision;

  Replica(const Options& options, Clock& clock, Rng& rng, raft::StateMachine& machine, Events& events);
  void run_raft();
  void run_wal();
  void fetch(const raft::FetchRequest& request);
  void run_apply();
  void drive(std::vector<RaftInput>& inputs, std::optional<SteadyTime> now);
  void handle(RaftInput& input);
  void publish();
  bool write_out(std::vector<WalInput>& inputs);
  Result<> append(const PersistItem& item);
  Result<> write_urgent(std::vector<WalInput>& inputs, std::size_t next);
  Result<> finish_staged_snapshot(io::Disk& disk);
  void restore_snapshot(const raft::SnapshotDescriptor& descriptor);
  bool take_adoption();
  void wait_for_state(Index at_least, const std::function<bool()>& wanted = nullptr);
  void disown_snapshots();
  bool stall(bool already, Index index, const Error& error);
  void pause(const Error& why);
  void unstall(Index index);
  bool shown_ahead(Index stuck);
  // A snapshot that is on its way to the apply thread holds it.
  bool covered(Index index) const { return index.value <= restore_index_.load(std::memory_order_acquire); }
  Result<> begin_as_founded(const MembershipRecord& record);
  void apply_item(ApplyItem& item);
  void apply_range(ReplayRange range);
  void apply_entry(const raft::Entry& entry, std::span<std::shared_ptr<raft::Waiter>> waiters);
  Result<> try_apply(const raft::Entry& entry, std::span<const std::shared_ptr<raft::Waiter>> waiters);
  void set_applied(Index index, Term term);
  UnappliedWrites::Progress apply_progress() const { return {applied(), clock_.now(), apply_stopped_.load()}; }
  void post_change(std::function<void(Driver&, const ConfDone&)> change, ConfDone done);
  void post_read(Read&& read);
  void wait_applied(Index index, TimedRead&& read);
  void release_waits(bool all);
  void answer_behind(const Error& why, bool sound = false);

  const Options options_;
  Clock& clock_;
  raft::StateMachine& machine_;
  Events& events_;
  std::unique_ptr<wal::Log> log_;
  DriverStart start_;
  std::atomic<bool> has_state_{false};
  std::string fresh_machine_;  // what the machine said of itself while this node belonged to no cluster
  std::unique_ptr<Shell> shell_;
  std::unique_ptr<Driver> driver_;  // raft thread
  std::shared_ptr<Supervision> supervision_;  // apply thread

  RaftSubstitute raft_substitute_{*this};
  SteadyTime raft_wakes_at_;  // raft thread
  Mailbox<RaftInput> raft_inbox_{raft_substitute_};
  Mailbox<WalInput> wal_inbox_;
  Mailbox<ApplyInput> apply_inbox_;
  std::deque<ApplyInput> behind_;  // apply thread: taken from the inbox, in order
  UnappliedWrites unapplied_;
  // Whoever waits for an index has it from the apply thread, or its time from the raft thread, however long an entry
  // takes.
  std::mutex waits_mutex_;  // guards the two below
  std::vector<AppliedWait> applied_waits_;
  bool waits_over_ = false;  // nothing is applied any more
  // and applied_: each side writes the one and reads the other, in one order for all
  std::atomic<bool> anybody_waits_{false};
  Index shown_to_;  // apply thread: the committed log was searched up to here for a word about a stuck entry
  std::atomic<std::size_t> apply_bytes_{0}, apply_pending_{0};
  std::atomic<bool> stopping_{false}, leader_{false}, serves_weak_{false}, only_voter_{false}, apply_stopped_{false};
  std::atomic<SteadyTime::rep> raft_passed_{0};  // when the raft thread was seen last
  std::atomic<std::uint64_t> leader_id_{0}, applied_{0}, applied_term_{0}, term_{0}, commit_{0}, start_target_{0};
  std::atomic<std::uint64_t> acknowledged_{0};
  std::atomic<SteadyTime> commits_from_{};
  std::atomic<SteadyTime::rep> leader_contact_{0};  // 0: never
  std::atomic<bool> log_is_full_{false};
  std::atomic<std::uint64_t> handed_over_{0};       // newest entry on its way to the apply thread
  std::atomic<std::uint64_t> restore_index_{0};     // newest received snapshot
  std::atomic<std::uint64_t> log_needed_{UINT64_MAX};
  std::atomic<bool> wants_state_{false};
  std::atomic<std::uint64_t> own_term_start_{UINT64_MAX};  // leader: applied must reach it before weak reads
  std::optional<Adoption> adoption_;                       // guarded by mutex_
  mutable std::mutex mutex_;                               // guards view_, apply_error_, log_failure_ and adoption_
  View view_;
  std::optional<Error> apply_error_, log_failure_;
  bool view_stale_ = true;  // raft thread
  SteadyTime viewed_at_;    // raft thread
  std::vector<std::thread> threads_;
  bool stopped_ = false;
  Workers fetcher_{"fetch", 1};
};

}  // namespace rq::replica
