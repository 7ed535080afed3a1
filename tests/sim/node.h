// Node: one simulated machine with the product's parts on it: wal::Log, Driver, Executor and a Reader on one
// MemoryDisk. It does in one thread and in virtual time what Replica's threads do: raft, wal, fetch and apply are
// events that take a while.
//
// It keeps a shadow of what was synced: after any crash the log must give back at least that.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "database/proof_book.h"
#include "executor/executor.h"
#include "ledger/ledger.h"
#include "replica/driver.h"
#include "routing/route.h"
#include "sim/concurrent_counts.h"
#include "sim/data_checks.h"
#include "sim/journal_checks.h"
#include "sim/mutants.h"
#include "sim/network.h"
#include "sim/raft_checks.h"
#include "sim/settings.h"
#include "sim/world.h"
#include "sql/reader.h"
#include "store/disk_watch.h"
#include "store/gap.h"
#include "support/disk_vfs.h"
#include "support/memory_disk.h"
#include "transaction/committer.h"
#include "transaction/gate.h"
#include "transaction/row_locks.h"
#include "wal/log.h"

namespace rq::sim {

class LongWrites;
class Node;
class Receiver;

inline constexpr std::string_view kLethal = "/*lethal*/";  // a process that begins an entry with it dies

// What all nodes of a run share.
struct Shared {
  World& world;
  const Settings& settings;
  Network& network;
  RaftChecks checks;
  JournalChecks journal{};
  Mutant mutant = Mutant::None;
  std::vector<std::unique_ptr<Node>> nodes;  // by slot
  std::uint64_t raft_ids = 0;                // given out so far
  Metrics metrics{};                         // nobody reads them
  std::uint64_t cluster_id = 0;
  bool founded = false, calm = false, database_rotted = false;
  bool check_unreadable = false;                              // a disk failed under an integrity check
  unsigned engine = 0;                                        // the version of SQLite that the operator installs
  std::set<Index> lethal;                                     // entries that kill every process which begins them
  std::map<std::string, Index> keys_done;                     // which entry did what is done once, for mutants
  std::map<std::string, std::string> keys_asked, keys_known;  // DecideEarly: key as it is logged <-> the client's
  Receiver* receiver = nullptr;                               // of the changes that are delivered
  LongWrites* long_writes = nullptr;                          // null: the seed has none
  std::function<void(Node&)> died;                            // of one; told to the operator
  std::function<void(Node&)> elected;                         // may be null
  ConcurrentCounts concurrent{};

  bool is(Mutant wanted) const { return mutant == wanted; }
  void found(const RaftChecks::Found& wrong) {
    if (wrong) world.violated(*wrong);
  }
  Node* at_address(const std::string& address);
  Node* leader();  // of the highest term, by its own belief
};

// A clock that drifts and jumps; its steady time never goes back.
class NodeClock final : public Clock {
 public:
  explicit NodeClock(const World& world) : world_(world) {}
  SteadyTime now() const override {
    return SteadyTime(std::chrono::hours(1)) + std::chrono::nanoseconds(static_cast<std::int64_t>(local()));
  }
  WallTime wall() const override {
    return WallTime(std::chrono::hours(24 * 365 * 53) + std::chrono::nanoseconds(static_cast<std::int64_t>(local())) +
                    offset_);
  }
  void jump(std::chrono::milliseconds by) { offset_ += by; }
  void run_at(int permille_faster) {
    begun_ns_ = local();
    begun_ = world_.now();
    rate_ = 1000 + permille_faster;
  }
  std::optional<Instant> stands_at;           // for a mutant: it shows this earlier time
  Instant instant_of(SteadyTime time) const;  // when the world's time will be that

 private:
  double local() const {
    return begun_ns_ +
           static_cast<double>((stands_at.value_or(world_.now()) - begun_).count()) * static_cast<double>(rate_);
  }
  const World& world_;
  double begun_ns_ = 0;
  Instant begun_{0};
  int rate_ = 1000;  // nanoseconds per microsecond
  std::chrono::nanoseconds offset_{0};
};

// One request of a client under way.
class Call final : public executor::SqlWaiter {
 public:
  enum class Way : std::uint8_t { Log, Linearizable, Local } way = Way::Log;  // Log: writes and strong reads
  pb::Request request;
  Term term;                                           // as command::Options::term
  routing::Route route;
  std::function<void(Result<command::Outcome>)> done;  // at most once
  std::shared_ptr<transaction::Gate> gate;                   // that it has passed, with this
  transaction::Gate::Pass pass;
  void finish(Result<command::Outcome> result) {
    if (auto told = std::exchange(done, nullptr)) told(std::move(result));
  }
  void applied(command::Outcome&& outcome) override {
    pass.leave();
    finish(std::move(outcome));
  }
  void failed(const Error& error) override {
    pass.failed(error);
    finish(fail(error));
  }
};

// Has connections of its own to a node's database.
class Connected {
 public:
  virtual void let_go() = 0;  // now: the process ends, or the file is exchanged
 protected:
  ~Connected() = default;
};

class Node final : public replica::Outputs {
 public:
  Node(Shared& shared, unsigned slot, std::string node_id, bool read_replica);
  ~Node() override;

  unsigned slot() const { return slot_; }
  std::uint64_t life() const { return life_; }
  const std::string& name() const { return node_id_; }
  RaftId raft_id() const { return raft_id_; }
  replica::Member member() const;
  bool up() const { return driver_ != nullptr; }
  bool leads() const { return up() && driver_->leads(); }
  replica::Driver& driver() { return *driver_; }
  executor::Executor& executor() { return *executor_; }
  test::MemoryDisk& disk() { return *disk_; }
  NodeClock& clock() { return clock_; }
  Index applied() const { return executor_ ? executor_->applied_index() : Index{}; }

  // Refused: its disk is damaged, and it says so. Waits: for its disk, and tries again by itself.
  enum class Boot : std::uint8_t { Started, Refused, Waits };
  Boot boot();
  void kill(test::MemoryDisk::Loss loss, bool noticed);        // noticed: its peers see the connections end
  void wipe();                                                 // a new disk, and with it another Raft id
  enum class Outage : std::uint8_t { Syncs, SyncsFull, All };  // with an I/O error, for want of space; writes too
  void fail_disk(Outage how);                                  // until mend_disk(), whoever dies and starts meanwhile
  void mend_disk();
  void move();                                           // another address from the next boot on
  void cut_install();                                    // of the images under way nothing more comes
  void freeze(Instant until) { frozen_until_ = until; }  // a stopped process
  void serve(const std::shared_ptr<Call>& call);
  void input(std::function<void()> work);  // on the raft thread
  bool found_cluster(const replica::MembershipRecord& record, const raft::ConfState& conf);
  void read_now(const std::shared_ptr<Call>& call);
  void confirm_query(replica::ReadDone done);  // on the raft thread; with or without a lease
  void leader_refused(RaftId leader);          // its connections
  std::uint64_t content_hash();
  std::string image();  // of the database file, change counters masked
  void check_bounds();
  void rot(const std::string& path, std::uint64_t chance);
  void misdirect(const std::string& from, const std::string& to, std::uint64_t chance);
  void rot_journal(std::uint64_t chance);
  void check_journal();
  void rot_database(std::uint64_t chance);                  // a page of the table that nobody reads
  std::vector<std::string> column(const std::string& sql);  // the first one, of the state as it is here
  std::shared_ptr<transaction::Gate> gate() const;                // of this life
  transaction::Committer& committer();                            // likewise
  transaction::RowLocks& row_locks();                             // it lives as long as gate()
  void connect(std::weak_ptr<Connected> one) {
    std::erase_if(connected_, [](const auto& other) { return other.expired(); });
    connected_.push_back(std::move(one));
    held_a_view_ = true;
  }
  Result<std::unique_ptr<sql::Reader>> new_reader();
  Term applied_term() const { return applied_term_; }
  const ledger::Registers& settings() const { return settings_; }
  sql::TableUse seen_by_gate(const sql::TableUse& uses) const;
  void enter_log(const std::shared_ptr<Call>& call);  // behind the gate
  void propose(const pb::Proposal& proposal);         // of the operator: nobody waits for it

  // Comparing (database/proof) and what follows from it (store/integrity, Replica::adopt_state).
  const std::map<Index, std::uint64_t>& chains() const { return chains_; }
  Index chain_newest() const { return chains_.empty() ? Index{} : chains_.rbegin()->first; }
  std::uint64_t engine_fingerprint() const { return executor_->status().engine; }
  database::ProofBook& book() { return *book_; }
  database::ProofAnswer proof_answer(const std::vector<Index>& indexes) const;
  void quarantine(const std::string& why);
  bool is_marked();
  bool quarantined() const { return quarantined_; }
  std::vector<std::string> files(const std::string& dir) const {
    return disk_->list(dir).value_or(std::vector<std::string>{});
  }

  // Upgrades of SQLite (store/gap.h).
  unsigned engine() const { return engine_; }
  void install(unsigned engine) { engine_ = engine; }  // while it is down
  void begin_check(Index number);
  void begin_copy(const store::CopyOrder& order);
  bool copying() const { return copy_ && copy_->active(); }
  bool in_gap() const { return executor_->status().chain == 0; }

  // What the nemesis sets and the operator asks.
  Instant extra_disk{0}, extra_apply{0};
  bool faulty_disk = false;  // errors were injected in this life: it may break
  bool rotten = false;       // bytes of the log were changed at rest: it may refuse to start
  // Bytes of the database were: it may differ from the others until a scrub of a later index says that it doesn't.
  bool rotten_database() const { return rotten_since_.has_value(); }
  Index rotten_since() const { return *rotten_since_; }
  const std::vector<RaftId>& copy_of() const { return copy_of_; }
  void proven() { copy_of_ = {}; }
  void set_rotten(Index since) { rotten_since_ = since; }
  void set_sound(Index scrubbed) {  // all are equal there
    if (std::exchange(rotten_since_, std::nullopt)) judged_from_ = scrubbed;
  }
  // Behind a failed sync the disk may have dropped what the database wrote: the product shows nobody a row of it.
  bool judged(Index index) {
    return !rotten_database() && !executor_->stopped() && index > judged_from_ && !unconfirmed();
  }
  bool unconfirmed();  // it has applied a long write that may yet be stopped, or was
  unsigned images_taken = 0;
  bool member_wanted = true;                               // part of the cluster, as far as the operator knows
  bool waits_for_disk() const { return waits_for_disk_; }  // at a start
  bool stalled() const { return apply_error_.has_value(); }
  bool poisoned() const { return poisoned_; }
  Index stuck_at_lethal() const;  // the operator must say what becomes of it; 0: none
  bool log_broken() const { return log_broken_; }
  bool database_failed() const { return database_failed_ || executor_->stopped(); }  // only while it is up
  bool serves_weak() const;  // leads, has applied all that was committed before, and heard from a majority lately
  bool delivered_all() const;

  void persist(replica::PersistItem&& item) override;
  Result<> persist_now(replica::PersistItem&& item) override;
  void send(std::vector<raft::Message>&& messages) override;
  void apply(std::vector<replica::ApplyItem>&& items) override;
  void restore(raft::SnapshotDescriptor&& descriptor) override;
  void make_snapshot() override;
  void release_snapshot(std::uint64_t id) override;
  void reads(Index index, std::vector<replica::TimedRead>&& reads) override;
  void fetch(const raft::FetchRequest& request) override;
  void membership(const replica::MembershipRecord&, const raft::ConfState&, Index) override {}
  void role(const raft::Status& status) override;

 private:
  struct Replay {
    Index first, last;
  };
  using ApplyInput = std::variant<replica::ApplyItem, Replay, raft::SnapshotDescriptor>;
  struct Fetch {                           // of an image, in pieces
    std::optional<raft::Message> message;  // the snapshot that it belongs to; none: a state that we asked for
    RaftId source;
    raft::MachineSnapshot image;
    std::string path;
    std::uint64_t number = 0, received = 0;
    unsigned tries = 0;
    bool rotten = false;  // its source was, at some piece
  };
  using FetchSlot = std::unique_ptr<Fetch> Node::*;
  struct Gated;
  class Committing;
  class FollowerRead;
  class Sender;
  class Supervision;
  class BesideExecutor;  // reads the database, and hears what entries did
  struct Adoption {
    raft::MachineSnapshot snapshot;
    std::string path;
  };
  struct Shadow {
    std::map<std::uint64_t, std::pair<std::uint64_t, std::uint64_t>> entries;  // index -> term, hash
    Index snapshot;
    Term snapshot_term;
    raft::HardState hard_state;
    Index membership;
  };

  static bool damage_shows(const std::string& segment, std::size_t begin, std::size_t end);
  void guard(Instant delay, std::function<void()> work);  // an event of this life
  std::string address_of(RaftId peer) const;
  void note_address(RaftId peer, const std::string& said);
  void say_hello();
  bool disk_may_fail() const { return faulty_disk || had_outage_; }
  void set_outage();
  void watch_disk();
  void begin_anew();
  void end_process(test::MemoryDisk::Loss loss, bool noticed);
  void receive(std::vector<raft::Message>&& messages);
  void wake(Instant when);
  void run_raft();
  replica::Timing timing() const;
  void step(std::vector<raft::Message>&& messages);
  void elected();
  void delay_acknowledgement(Call& call);
  void begin_write();
  void finish_write();
  bool write_out(std::vector<replica::PersistItem>& items);
  Result<> write(const replica::PersistItem& item);
  Result<> sync();
  void tell_persisted(const std::vector<replica::PersistItem>& items);
  void log_stopped(const Error& error);
  void begin_apply(Instant delay);
  void run_apply();
  Result<> apply_entry(const raft::Entry& entry, const std::vector<std::shared_ptr<raft::Waiter>>& waiters);
  Result<> apply_group(const raft::Entry& entry, const std::vector<std::shared_ptr<raft::Waiter>>& waiters);
  void apply_failed(const Error& error, std::vector<std::shared_ptr<raft::Waiter>>& waiters);
  void applied_until(Index index);
  Result<> open_reader();
  static std::string staged_image(Index index);
  void mind_log();
  void receive_snapshot(raft::Message&& message);
  void begin_fetch(FetchSlot slot, Fetch&& fetch);
  void ask_piece(FetchSlot slot);
  void piece_came(FetchSlot slot, const Result<std::string>& piece);
  void ask_state();
  Result<raft::MachineSnapshot> hold();
  void disown_snapshots();
  void begin_hold(const std::function<void(const raft::MachineSnapshot&)>& done);
  void let_states_go();
  void ask_baseline();
  void hold_for_copy(Index min_index, bool checked, const std::function<void(const raft::MachineSnapshot&)>& done);
  void abandon_copy(const std::string& why);
  std::string corruption();
  void wait_for_state(Index at_least);
  bool take_adoption();
  void will_copy(const raft::MachineSnapshot& image, const std::string& path);
  void state_exchanged(const std::string& image);
  bool shown_ahead(Index stuck);
  void scrub(Index index);
  void note_chain(Index index, std::uint64_t chain);
  void decide_early(pb::Request& request);
  void note_journal(Index index);
  void follow_journal(Index index);
  std::vector<journal::Piece> next_record(journal::Reader& reader, Index index);
  std::vector<std::string> forget_keys(const raft::Entry& entry, std::vector<std::string_view>& proposals);
  Result<> apply_lethal(const raft::Group& group);
  Result<> take_snapshot(const raft::SnapshotDescriptor& descriptor);
  Result<> finish_staged_snapshot(Index at);
  void strong_reads(std::span<executor::StrongRead> reads);
  void begin_supervision();
  raft::Supervisor* supervisor() const;
  Result<> admit(Index index);
  void fail_doubtful(replica::ApplyItem& item);
  void wait_applied(Index index, replica::ReadDone done);
  void release_reads();
  replica::ReadDone while_leading(replica::ReadDone done);
  void end_supervised(Index index);
  void forge_reports();
  void begin_gate();
  void end_gate();
  void begin_committer();
  void end_committer();
  void let_go();
  void begin_sender();
  void tick_gate();
  void update_lock_priorities();
  void pass_gate(const std::shared_ptr<Call>& call);
  void wait_at_gate(const std::shared_ptr<Call>& call, const sql::TableUse& uses,
                    const transaction::Gate::Mark& compiled, bool may_share);
  void start_trial(const std::shared_ptr<Call>& call, const sql::TableUse& uses, const std::function<void()>& give_up);
  void run(const std::shared_ptr<Call>& call);
  void forward(const std::shared_ptr<Call>& call);
  bool learns_outcomes() const;
  using Watch = executor::ForwardedWrites::Watch;
  void advance(const std::shared_ptr<Call>& call, const std::shared_ptr<Watch>& watch = nullptr);
  void attempt_ended(const std::shared_ptr<Call>& call, Result<command::Outcome> result,
                     const std::shared_ptr<Watch>& watch = nullptr);
  void read_as_follower(const std::shared_ptr<Call>& call);
  void resolve(const std::shared_ptr<Call>& call, const std::shared_ptr<Watch>& watch, Instant until);
  void serve_barrier(const std::function<void(const executor::Barrier&)>& done);
  void watch_connection(Node& target, std::uint64_t life, const std::shared_ptr<bool>& answered,
                        const std::function<void()>& ended);
  void watch(const raft::Message& message);
  void check_recovered(const wal::Recovered& recovered, const std::vector<raft::Entry>& entries);
  Term term_before(Index index, const Shadow& shadow) const;
  static void put(Shadow& shadow, const replica::PersistItem& item);

  Shared& shared_;
  World& world_;
  const unsigned slot_;
  const std::string node_id_;
  const bool read_replica_;
  const Settings own_;
  RaftId raft_id_;
  unsigned moves_ = 0;
  NodeClock clock_;
  bool skips_lease_wait_ = false;  // for mutants, as are the next two
  Instant raft_ran_{0};
  SteadyTime own_lease_until_;
  std::unique_ptr<test::MemoryDisk> disk_;
  std::unique_ptr<MutantDisk> seen_disk_;  // the same, as the product sees it
  std::unique_ptr<test::DiskVfs> vfs_;
  const std::unique_ptr<BesideExecutor> beside_executor_;
  std::shared_ptr<executor::ForwardedWrites> forwarded_;  // of this life
  std::unique_ptr<executor::Executor> executor_;
  std::unique_ptr<sql::Reader> reader_;
  std::unique_ptr<wal::Log> log_;
  std::unique_ptr<replica::Driver> driver_;
  std::unique_ptr<test::SeededRng> driver_rng_;
  std::unique_ptr<database::ProofBook> book_;
  std::shared_ptr<Gated> gated_;
  std::shared_ptr<Committing> committing_;
  std::vector<std::weak_ptr<Connected>> connected_;
  std::shared_ptr<Sender> sender_;
  std::shared_ptr<Supervision> supervision_;
  ledger::Registers settings_;
  std::uint64_t life_ = 0;

  std::optional<Outage> outage_;
  bool had_outage_ = false;  // of this disk: an error that nobody heard of may show late
  bool waits_for_disk_ = false;
  SteadyTime begun_;                            // the process
  std::optional<store::DiskWatch> disk_watch_;  // the disk failed
  bool database_failed_ = false;                // one of its syncs
  Index blameless_;                    // the entry that the process before this one was at when its disk failed
  std::map<Index, unsigned> died_at_;  // next entry -> how often the process ended for another reason

  std::vector<std::function<void()>> inbox_;
  Instant wake_at_{Instant::max()};
  SteadyTime raft_passed_;  // when the raft thread was done last
  Index own_term_start_;    // of the newest term that this process led
  Instant frozen_until_{0};

  std::vector<replica::PersistItem> wal_queue_, wal_writing_;
  bool wal_busy_ = false, wal_full_ = false, log_broken_ = false;
  Shadow synced_;                                     // surely on disk
  std::vector<replica::PersistItem> unsynced_;        // written behind it
  bool unsynced_lost_ = false;                        // a crash took some of it, and no start has read the log since
  std::map<std::uint64_t, std::uint64_t> log_terms_;  // of the log as written
  Index log_base_;
  Term log_base_term_;

  std::deque<ApplyInput> apply_queue_;
  bool apply_busy_ = false;
  Term applied_term_;  // of the last entry that was applied here
  std::optional<Error> apply_error_;
  bool poisoned_ = false;
  std::vector<std::pair<Index, replica::TimedRead>> reads_waiting_;
  Index restore_index_;  // newest received snapshot: what it holds is not applied
  Index log_cut_at_;
  std::unique_ptr<Fetch> install_, state_;
  std::uint64_t fetches_ = 0, states_asked_ = 0;
  bool asking_state_ = false;
  bool wants_state_ = false, quarantined_ = false;
  std::optional<std::string> unmarked_;  // why it is, while the disk doesn't take the mark
  Index wanted_;                         // the state must let the log go on from here
  Index handed_over_;                    // newest entry on its way to the apply thread
  std::optional<Adoption> adoption_;
  std::map<std::uint64_t, Instant> held_states_;  // for members that asked: last used
  std::set<std::string> keys_begun_;              // of the entry under way, when it was given up (a mutant)
  Index image_index_;                             // of the newest image taken
  Index start_index_;                             // where the process began
  std::map<Index, std::uint64_t> chains_;
  store::OwnScrub scrubbed_;
  unsigned engine_;  // the version of SQLite that is installed
  store::CheckReport check_;
  std::optional<store::BaselineCopy> copy_;
  bool copy_asked_ = false;
  std::uint64_t copies_begun_ = 0;
  std::set<Index> passed_over_;  // lethal entries about which a later one said so
  Index shown_to_;
  std::optional<Index> rotten_since_;
  // of earlier entries chain and content aren't compared: it was rotten when they were applied first
  Index judged_from_;
  std::vector<RaftId> copy_of_;  // as the file copy-of
  std::set<std::string> rotten_images_;
  std::set<std::uint64_t> rotten_held_;  // images held for others
  struct HeldChanges {                   // of the journal
    bool on = false;
    Index after;
    bool operator==(const HeldChanges&) const = default;
  };
  std::map<Index, HeldChanges> journal_held_;  // from that state on
  std::unique_ptr<journal::Reader> changes_;   // stands at what is applied; null: nothing is held
  bool journal_anew_ = false;                  // the database is being exchanged
  bool journal_rotten_ = false;                // no start has looked at it since
  bool journal_damaged_ = false;               // readers of old records may hit it
  bool held_an_image_ = false;  // since the start: WAL and log stay as large as they became until the next writes
  bool held_a_view_ = false;    // SQLite's WAL may be as large as it became then
  unsigned images_held_ = 0;    // for others: until they have them SQLite's WAL can't begin anew
  struct Heard {
    std::string said, table;
  };                                  // what the table said then
  std::map<RaftId, Heard> heard_at_;  // where senders say they are
};

}  // namespace rq::sim
