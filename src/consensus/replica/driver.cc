// Invariants, checked by check_invariants()
//   1 to 3 are those of proposals.cc.
//   4. Messages that depend on the disk wait for persisted() of their Ready or a later one, and no longer.
//   5. Driver and engine act on the same membership. One that an entry brought is durable before: after a crash the
//      entry may be gone from what is replayed.
//   6. A new leader does not commit its first entry before commits_from().
#include "replica/driver.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/log_event.h"
#include "replica/group.h"
#include "replica/holds.h"
#include "replica/snapshot_data.h"

namespace rq::replica {
namespace {

constexpr std::size_t kStartReadBytes = 1u << 20;
constexpr std::chrono::nanoseconds kHandOverPauseMax = std::chrono::seconds(10);
constexpr auto kWritesBeforeTransfer = std::chrono::seconds(1);
constexpr auto kTransferPoll = std::chrono::milliseconds(2);
constexpr auto kSyncHangs = std::chrono::seconds(3);
// When the leader is known to be dead the voters stand for election this far apart: at once they would split the votes.
constexpr auto kRankDelay = std::chrono::milliseconds(50);
constexpr auto kCloserBy = std::chrono::milliseconds(5);  // a smaller difference between round trips is noise

constexpr std::size_t kRoutineBytes = 256u << 10;

bool campaigns(raft::Role role) { return role == raft::Role::Candidate || role == raft::Role::PreCandidate; }

}  // namespace

Driver::Driver(MakeEngine make_engine, RaftId self, const Timing& timing, const Limits& limits, Clock& clock, Rng& rng,
               Outputs& outputs)
    : make_engine_(std::move(make_engine)), engine_(make_engine_()), self_(self), timing_(timing), limits_(limits),
      clock_(clock), rng_(rng), outputs_(outputs), feeding_(self, outputs), reads_(limits.reads_waiting),
      holds_(std::make_shared<Holds>(Holds::Options{self, limits.hold_after, limits.write_timeout})),
      now_(clock.now()), next_tick_(now_ + timing.tick) {}

// What the state machine has applied was committed, whatever the last hard state on disk says.
Result<DriverStart> prepare_start(RaftId self, wal::Recovered&& recovered, MembershipRecord record,
                                  Index machine_applied, const wal::Log& log) {
  DriverStart start{.self = self, .log = std::move(recovered), .record = std::move(record)};
  wal::Recovered& in = start.log;
  if (in.snapshot.index.value == 0) {
    in.first = Index{1};
    in.last = Index{0};
    return start;
  }
  const Index end = std::max(in.last, in.snapshot.index);
  in.hard_state.commit = std::min(std::max({in.hard_state.commit, machine_applied, in.snapshot.index}), end);
  start.handed_over = in.hard_state.commit;
  const auto conf = std::ranges::upper_bound(in.conf_entries, in.membership.index);
  if (conf != in.conf_entries.end()) start.handed_over = std::min(start.handed_over, Index{conf->value - 1});
  // Holds may stand anywhere after the entry that they concern, so all are needed before the first one is applied.
  for (Index next = std::min(start.handed_over.next(), std::max(machine_applied.next(), in.first)); next <= in.last;) {
    RQ_TRY(std::vector<raft::Entry> entries, log.read(next, in.last, kStartReadBytes));
    RQ_ASSERT(!entries.empty());
    next = entries.back().index.next();
    for (raft::Entry& entry : entries) {
      if (entry.index > machine_applied && concerns_holds(entry)) start.holds.push_back(without_proposals(entry));
      if (entry.index > start.handed_over) start.entries.push_back(std::move(entry));
    }
  }
  return start;
}

Result<> Driver::start(DriverStart start) {
  record_ = std::move(start.record);
  conf_ = start.log.membership.conf_state;
  conf_index_ = start.log.membership.index;
  log_first_ = start.log.first;
  bootstrapped_ = start.log.snapshot.index.value != 0;
  handed_over_ = start.handed_over;
  note_conf_entries(start.entries);
  raft::StartState state{
      .hard_state = start.log.hard_state,
      .conf_state = conf_,
      .conf_index = conf_index_,
      .applied = start.handed_over,
      .first_index = start.log.first,
      .last_index = start.log.last,
      .snapshot_term = start.log.snapshot.term,
      .term_starts = start.log.term_starts,
      .entries = std::move(start.entries),
  };
  RQ_CHECK(holds_->start(start.holds, start.handed_over));
  holds_->tick(now_);  // an entry may be running before the first tick
  RQ_CHECK(engine_->start(std::move(state)));
  started_ = true;
  outputs_.membership(record_, conf_, conf_index_);
  // A lone voter has nobody to wait for.
  if (conf_.voters.size() == 1 && conf_.is_voter(self_) && !conf_.joint()) RQ_CHECK(engine_->campaign());
  probes_left_ = conf_.voters.size() > 1 && conf_.is_voter(self_) ? timing_.election_ticks : 0;
  probed_term_ = engine_->term();
  // A running leader is heard first. Otherwise a quorum that restarts together would replace it.
  probe_at_ = clock_.now() + (timing_.heartbeat_ticks + 1) * timing_.tick;
  return {};
}

Result<> Driver::bootstrap(MembershipRecord record, raft::ConfState conf) {
  if (bootstrapped_) return fail(Errc::AlreadyExists, "bootstrap only works on new clusters");
  record.base_conf = conf;
  record.base_members = record.members;
  // While it waited this node may have voted for another founder: a vote for itself in that term can't harm.
  raft::HardState hard_state{.term = Term{1}, .commit = Index{1}};
  if (started_ && engine_->term() > hard_state.term) hard_state = {engine_->term(), self_, Index{1}};
  const wal::Membership membership{Index{1}, conf, encode(record)};
  RQ_CHECK(outputs_.persist_now({.hard_state = hard_state,
                                 .snapshot = wal::SnapshotMark{Index{1}, Term{1}},
                                 .membership = membership,
                                 .must_sync = true}));
  if (!started_) return {};
  engine_ = make_engine_();
  ++engine_number_;
  after_persist_.clear();
  last_ready_ = persisted_ready_ = unpersisted_ready_ = 0;
  DriverStart fresh{.self = self_, .handed_over = Index{1}, .record = std::move(record)};
  fresh.log.hard_state = hard_state;
  fresh.log.membership = membership;
  fresh.log.snapshot = {Index{1}, Term{1}};
  fresh.log.first = Index{2};
  fresh.log.last = Index{1};
  fresh.log.last_term = Term{1};
  return start(std::move(fresh));
}

// ---- proposals

void Driver::propose(Proposal&& proposal) {
  const auto refuse = [&proposal](const Error& why) { Proposals::refuse(proposal, why); };
  if (broken_) return refuse(*broken_);
  if (!leads()) return refuse({engine_->leader() ? Errc::NotLeader : Errc::LeaderNotFound, {}});
  if (proposal.term && proposal.term != engine_->term()) return refuse({Errc::NotLeader, {}});
  if (disk_full_) return refuse({Errc::NoSpace, {}});
  if (machine_failed_) return refuse(unless_alone(*machine_failed_));
  if (proposal.bytes.size() > limits_.proposal_bytes)
    return refuse(
        {Errc::TooLarge, "the request exceeds the maximum size of a Raft log entry; split it into smaller requests"});
  if (transfer_) return refuse({Errc::TransferInProgress, {}});
  if (!proposals_.has_room_for(proposal))
    return refuse(overloaded("too many writes are waiting for the Raft log; retry later"));
  pace_.arrived();
  proposals_.add(std::move(proposal));
}

// One group is formed while the one before it is being synced here, or a moment later (Pace).
void Driver::propose_groups() {
  held_until_.reset();
  while (proposals_.waiting() != 0 && unpersisted_ready_ <= persisted_ready_ && leads() && !broken_) {
    const std::size_t before = proposals_.waiting();
    held_until_ = pace_.hold_back(before, now_);
    if (held_until_) return;
    propose_group();
    if (proposals_.waiting() == before) return;
    carry_out();
  }
}

void Driver::propose_group() {
  Proposals::Group group = proposals_.next_group();
  const auto wall = unix_ms(clock_.wall());
  const SteadyTime now = clock_.now();
  const std::uint64_t seed_low = rng_.next(), seed_high = rng_.next();  // in this order with every compiler
  const Result<Index> index = engine_->propose(std::move(group.writer).seal(wall, seed_high, seed_low));
  if (!index && index.error().code == Errc::Busy && proposals_.has_uncommitted()) return;  // again when some commit
  if (!index) return proposals_.refuse(group, index.error());
  newest_group_ = *index;
  pace_.formed(*index, group.count);
  proposals_.proposed(group, *index, engine_->term(), now);
}

// Holds and releases go straight to the engine: neither waiting writes nor limits on new ones may delay them.
void Driver::run_holds(bool tick) {
  if (broken_ || (!tick && !holds_->busy())) return;
  if (tick) holds_->tick(now_);
  if (leads()) {
    holds_->decide(conf_, [this](const HoldEntry& entry) -> Result<Index> {
      if (disk_full_) return fail(Errc::NoSpace);
      return engine_->propose(encode(entry));
    });
    return carry_out();
  }
  if (!tick || !engine_->leader()) return;
  std::vector<raft::Message> messages;
  for (const Holds::Report& report : holds_->reports())
    messages.push_back({.type = raft::MessageType::HoldReport,
                        .from = self_,
                        .to = engine_->leader(),
                        .term = engine_->term(),
                        .index = report.index,
                        .reject = report.applied});
  send(std::move(messages));
}

// ---- what is quick

bool Driver::is_routine(SteadyTime now) const {
  return started_ && !broken_ && now < next_tick_ && engine_->leader() && queued_bytes() <= kRoutineBytes &&
         !changes_membership() && !restoring_ && !transfer_;
}

bool Driver::changes_membership() const {
  return newest_conf_entry_ > handed_over_ || !conf_waits_.empty() || conf_.joint();
}

bool Driver::is_routine(const raft::Message& message) const {
  using enum raft::MessageType;
  std::size_t bytes = 0;
  for (const raft::Entry& entry : message.entries) {
    if (entry.type != raft::EntryType::Normal) return false;
    bytes += entry.payload->size();
  }
  const raft::MessageType type = message.type;
  return (type == Append || type == AppendResponse || type == Heartbeat || type == HeartbeatResponse) &&
         !message.reject && message.term == last_term_ && bytes <= kRoutineBytes;
}

bool Driver::is_routine(const Proposal& proposal) { return proposal.bytes.size() <= kRoutineBytes; }

void Driver::note_conf_entries(const std::vector<raft::Entry>& entries) {
  for (const raft::Entry& entry : entries)
    if (entry.type == raft::EntryType::ConfChange) newest_conf_entry_ = std::max(newest_conf_entry_, entry.index);
}

// ---- carrying out Readys

void Driver::check(const Result<>& result) {
  if (result || broken_) return;
  broken_ = Error{Errc::Internal, "raft engine stopped: " + result.error().text()};
  log::error("raft", broken_->detail);
  proposals_.fail_all(*broken_, committed_yet(*broken_));
}

void Driver::carry_out() {
  while (!broken_ && engine_->has_ready()) {
    Result<raft::Ready> ready = engine_->take_ready();
    if (!ready) return check(fail(ready.error()));
    carry_out(*std::move(ready));
    feeding_.offer(facts());
  }
}

void Driver::send(std::vector<raft::Message>&& messages) {
  if (messages.empty()) return;
  const std::vector<RaftId> delivered = feeding_.pass(messages, now_);
  in_flight_.send(messages, now_);
  // Overlapping rounds do not show which voters respond first, so all are asked.
  const std::size_t to_ask = reads_.overlaps() ? conf_.voters.size() : conf_.voters.size() / 2;
  // A member that is being removed must hear of the commit while it is still connected.
  if (last_role_ == raft::Role::Leader && !changes_membership())
    deferral_.filter(messages, to_ask, proposals_.waiting() != 0 || newest_group_ > engine_->commit(), now_);
  if (!messages.empty()) outputs_.send(std::move(messages));
  for (const RaftId peer : delivered) engine_->report_snapshot(peer, true);
}

void Driver::carry_out(raft::Ready&& ready) {
  if (!ready.reads.empty()) deferral_.read_confirmed();
  // What is sent first costs nothing: the leader's own sync and its followers' run side by side.
  send(std::move(ready.messages));
  last_ready_ = ready.number;
  note_conf_entries(ready.entries);
  holds_->set_leader_term(leads() ? engine_->term() : Term{});
  if (ready.snapshot) holds_->log_replaced(ready.snapshot->index);
  if (const Result<> noted = holds_->appended(ready.entries); !noted) return check(noted);
  PersistItem item{.ready_number = ready.number,
                   .engine = engine_number_,
                   .entries = std::move(ready.entries),
                   .must_sync = ready.must_sync};
  if (ready.snapshot) on_snapshot(std::move(*ready.snapshot), item);
  if (ready.hard_state) lazy_hard_state_ = ready.hard_state;
  const bool nothing_to_write = item.entries.empty() && !item.snapshot && !item.must_sync;
  if (!ready.messages_after_persist.empty()) after_persist_[ready.number] = std::move(ready.messages_after_persist);
  if (!nothing_to_write) {
    item.must_sync = true;
    item.hard_state = std::exchange(lazy_hard_state_, std::nullopt);
    if (unpersisted_ready_ <= persisted_ready_) unpersisted_since_ = now_;
    unpersisted_ready_ = ready.number;
    outputs_.persist(std::move(item));
  }
  hand_over(std::move(ready.committed));
  for (const raft::ReadState& read : ready.reads) on_confirmed(read);
  for (const raft::FetchRequest& fetch : ready.fetches) outputs_.fetch(fetch);
  // Nothing of it awaits the disk: as good as persisted once all Readys before it are.
  if (nothing_to_write && unpersisted_ready_ <= persisted_ready_) note_persisted(ready.number);
  if (ready.role_changed) on_role();
}

void Driver::persisted(std::uint64_t engine, std::uint64_t ready_number) {
  if (engine == engine_number_) note_persisted(ready_number);
}

// The newest Ready of which nothing is to be written any more. Those without anything to write that came behind the
// last one on disk are covered too.
std::uint64_t Driver::covered() const {
  return unpersisted_ready_ <= persisted_ready_ ? last_ready_ : persisted_ready_;
}

void Driver::note_persisted(std::uint64_t ready_number) {
  if (ready_number > persisted_ready_) unpersisted_since_ = now_;
  if (unpersisted_ready_ > persisted_ready_ && ready_number > persisted_ready_) slow_disk_.synced();
  persisted_ready_ = std::max(persisted_ready_, ready_number);
  const std::uint64_t on_disk = covered();
  check(engine_->persisted(on_disk));
  while (!after_persist_.empty() && after_persist_.begin()->first <= on_disk) {
    send(std::move(after_persist_.begin()->second));
    after_persist_.erase(after_persist_.begin());
  }
  // The machine must not be ahead of the log: it follows when the log stands at the snapshot for good.
  if (restoring_ && restoring_ready_ <= persisted_ready_) outputs_.restore(*std::exchange(restoring_, std::nullopt));
}

void Driver::hand_over(std::vector<raft::Entry>&& committed) {
  if (committed.empty()) return;
  handed_over_ = committed.back().index;
  holds_->committed(handed_over_);
  std::vector<ApplyItem> items;
  items.reserve(committed.size());
  for (raft::Entry& entry : committed) {
    if (entry.type == raft::EntryType::ConfChange) check(apply_conf(entry));
    ApplyItem item{.entry = std::move(entry)};
    if (const std::optional<SteadyTime> proposed = proposals_.take_waiters(item)) {
      const SteadyTime now = clock_.now();
      stats_.commit.record(now - *proposed);
      pace_.committed(now - *proposed, now);
    }
    items.push_back(std::move(item));
  }
  outputs_.apply(std::move(items));
}

// ---- membership

Result<> Driver::apply_conf(const raft::Entry& entry) {
  if (entry.index <= conf_index_) return {};  // replay: already in the membership that the log gave back
  RQ_TRY(const raft::ConfChange change, raft::decode_conf_change(*entry.payload));
  raft::Entry effective = entry;
  const bool foreign = of_another_epoch(change, record_.cluster_id);
  if (foreign) effective.payload = std::make_shared<const std::string>(raft::encode(raft::ConfChange{}));
  RQ_TRY(raft::ConfState result, engine_->apply_conf_change(effective));
  MembershipRecord record = record_;
  if (!foreign) apply_to(record.members, change, result);
  // Also from an earlier epoch: some members may have applied this entry before the recovery.
  if (!record.secret) record.secret = secret_in(change);
  apply_attachments(record, change);
  record.changed = true;
  // A new member's silence begins now, not when we were elected or before an earlier removal.
  for (const Member& member : record.members.all())
    if (leads() && record_.members.find(member.raft_id) == nullptr) contacts_[member.raft_id] = now_;
  const SteadyTime begun = clock_.now();
  RQ_CHECK(
      outputs_.persist_now({.membership = wal::Membership{entry.index, result, encode(record)}, .must_sync = true}));
  if (const SteadyTime now = clock_.now(); now - begun > timing_.tick) patient_until_ = now + timing_.leader_lease;
  record_ = std::move(record);
  conf_ = std::move(result);
  conf_index_ = entry.index;
  outputs_.membership(record_, conf_, conf_index_);
  for (ConfWait& wait : conf_waits_) {
    if (wait.change || wait.index != entry.index) continue;
    auto done = std::exchange(wait.done, nullptr);
    if (wait.term == entry.term)
      done({});
    else
      done(fail(Errc::LeadershipLost));
  }
  std::erase_if(conf_waits_, [](const ConfWait& wait) { return wait.done == nullptr; });
  return {};
}

void Driver::change_membership(raft::ConfChange change, SteadyTime deadline, ConfDone done) {
  if (broken_) return done(fail(*broken_));
  if (!leads()) return done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  conf_waits_.push_back({.change = std::move(change), .deadline = deadline, .done = std::move(done)});
}

void Driver::join(Member joiner, SteadyTime deadline, ConfDone done) {
  if (!leads()) return done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  std::optional<raft::ConfChange> change = join_change(record_.members, conf_, joiner);
  if (!change) return done({});
  change->context = conf_context(joiner, record_.cluster_id);
  if (const Result<> allowed = check_majority(*change); !allowed) return done(allowed);
  change_membership(std::move(*change), deadline, std::move(done));
}

void Driver::remove(std::string node_id, SteadyTime deadline, ConfDone done) {
  if (!leads()) return done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  const Member* member = record_.members.find_node(node_id);
  if (member == nullptr) return done({});  // unknown ids succeed
  raft::ConfChange change{.steps = {{raft::ConfChangeType::Remove, member->raft_id}},
                          .context = conf_context(*member, record_.cluster_id)};
  if (const Result<> allowed = check_majority(change); !allowed) return done(allowed);
  if (member->raft_id != self_) return change_membership(std::move(change), deadline, std::move(done));
  if (conf_.voters.size() < 2) return done(fail(Errc::BadRequest, "cannot remove the only voter"));
  // A leader does not remove itself: it hands over and the request is made again at its successor.
  transfer(RaftId{}, deadline, [done = std::move(done)](const Result<>& result) {
    done(result ? Result<>(fail(Errc::NotLeader)) : result);
  });
}

void Driver::set_secret(const ClusterSecret& secret, Index conf_index, SteadyTime deadline, ConfDone done) {
  if (record_.secret) return done({});
  const Member* self = record_.members.find(self_);
  if (self == nullptr || conf_index != conf_index_ || !conf_waits_.empty() || conf_.joint())
    return done(fail(Errc::Busy, "another membership change is in progress; retry later"));
  change_membership({.steps = {{raft::ConfChangeType::AddVoter, self_}},
                     .context = secret_context(*self, record_.cluster_id, secret)},
                    deadline, std::move(done));
}

void Driver::attach(const Attachments& next, SteadyTime deadline, ConfDone done) {
  if (!leads()) return done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  const Error overtaken{Errc::Busy, "another change was made at the same time; retry"};
  const Member* self = record_.members.find(self_);
  if (self == nullptr || (next.catalog.version != 0 && next.catalog.version != record_.attachment.version + 1))
    return done(fail(overtaken));
  change_membership({.steps = {{raft::ConfChangeType::AddVoter, self_}},
                     .context = attachment_context(*self, record_.cluster_id, next)},
                    deadline, [this, next, overtaken, done = std::move(done)](const Result<>& result) {
                      const bool lost = (next.catalog.version != 0 && record_.attachment != next.catalog) ||
                                        (next.access.version != 0 && record_.access != next.access);
                      done(result && lost ? fail(overtaken) : result);
                    });
}

// The majority of today takes the decision, and must not leave a cluster that can take no other.
bool Driver::majority_stays(const raft::ConfChange& change) const {
  const auto removed = [&](RaftId id) {
    return std::ranges::any_of(
        change.steps, [id](const auto& step) { return step.type == raft::ConfChangeType::Remove && step.id == id; });
  };
  const auto recently = 2 * timing_.leader_lease;
  if (std::ranges::none_of(conf_.voters, removed) || now_ - led_since_ < recently) return true;
  const raft::Status status = engine_->status();
  const auto writes = [&](RaftId id) {  // one with a full disk is heard, too
    const auto peer = std::ranges::find(status.peers, id, &raft::PeerStatus::id);
    const auto wrote = wrote_.find(id);
    return peer == status.peers.end() || peer->match >= status.commit ||
           (wrote != wrote_.end() && now_ - wrote->second < recently);
  };
  std::size_t left = 0, heard = 0;
  for (const RaftId id : conf_.voters) {
    if (removed(id)) continue;
    const auto contact = contacts_.find(id);
    ++left;
    heard += id == self_ || (contact != contacts_.end() && now_ - contact->second < recently && writes(id)) ? 1 : 0;
  }
  return left == 0 || heard > left / 2;
}

Result<> Driver::check_majority(const raft::ConfChange& change) const {
  if (majority_stays(change)) return {};
  std::string who;
  for (const auto& step : change.steps)
    if (const Member* member = record_.members.find(step.id);
        member != nullptr && step.type == raft::ConfChangeType::Remove)
      who += (who.empty() ? "" : ", ") + member->node_id;
  return fail(Errc::BadRequest,
              "without " + who +
                  " the reachable voters would not form a quorum; restart or remove the unreachable voters first");
}

void Driver::advance_conf_waits(SteadyTime now) {
  bool proposed = false;
  for (ConfWait& wait : conf_waits_) {
    if (now >= wait.deadline) {
      std::exchange(wait.done, nullptr)(fail(Errc::Timeout, "timeout waiting for membership change"));
      continue;
    }
    if (!wait.change || proposed || conf_.joint()) continue;
    if (const Result<> allowed = check_majority(*wait.change); !allowed) {  // others have been made meanwhile
      std::exchange(wait.done, nullptr)(allowed);
      continue;
    }
    proposed = true;  // one change at a time
    const Result<Index> index = engine_->propose_conf_change(*wait.change);
    if (index) {
      wait.index = *index;
      wait.term = engine_->term();
      wait.change.reset();
    } else if (index.error().code != Errc::Busy) {
      std::exchange(wait.done, nullptr)(fail(index.error()));
    }
  }
  std::erase_if(conf_waits_, [](const ConfWait& wait) { return wait.done == nullptr; });
}

void Driver::promote_learners() {
  if (!leads() || conf_.joint() || !conf_waits_.empty()) return;
  const raft::Status status = engine_->status();
  if (status.has_pending_conf || !status.own_term_committed) return;
  for (const raft::PeerStatus& peer : status.peers) {
    const Member* member = record_.members.find(peer.id);
    if (!peer.learner || member == nullptr || member->read_replica || peer.snapshotting) continue;
    if (!has_caught_up(peer, status) || !peer.match) continue;
    raft::ConfChange change{.steps = {{raft::ConfChangeType::AddVoter, peer.id}},
                            .context = conf_context(*member, record_.cluster_id)};
    if (engine_->propose_conf_change(change))
      log::info("store", "node with ID " + member->node_id + ", at " + member->raft_addr +
                             ", caught up and was promoted to voter");
    return;
  }
}

// A leader that died within a joint configuration may leave it to a successor in which nothing ends it.
void Driver::leave_stuck_joint() {
  if (!leads() || !conf_.joint()) return;
  if (engine_->status().has_pending_conf) return;
  (void)engine_->propose_conf_change(raft::ConfChange{});
}

// ---- snapshots for others, and those received

Feeding::Facts Driver::facts() const {
  return {.engine = *engine_,
          .record = record_,
          .conf = conf_,
          .conf_index = conf_index_,
          .log_first = log_first_,
          .now = now_};
}

void Driver::snapshot_made(Result<raft::MachineSnapshot>&& made) { feeding_.made(facts(), std::move(made)); }

void Driver::compacted(Index first_kept, Term term_before) {
  if (broken_ || first_kept <= log_first_) return;
  log_first_ = first_kept;
  engine_->compact(first_kept, term_before);
}

void Driver::on_snapshot(raft::SnapshotDescriptor&& descriptor, PersistItem& item) {
  auto data = decode_snapshot_data(descriptor);
  if (!data) return check(fail(data.error()));
  item.snapshot = wal::SnapshotMark{descriptor.index, descriptor.term};
  item.membership = wal::Membership{descriptor.index, descriptor.conf_state, encode(data->record)};
  item.must_sync = true;
  record_ = std::move(data->record);
  conf_ = descriptor.conf_state;
  conf_index_ = descriptor.index;
  log_first_ = descriptor.index.next();
  bootstrapped_ = true;
  outputs_.membership(record_, conf_, conf_index_);
  restoring_ready_ = item.ready_number;
  restoring_ = std::move(descriptor);
}

// Its Ready is durable, or restore() would not have been said. Not put off until nothing else is being written: under
// load that may take long, and all the while the engine would not count what is applied here as handed over.
void Driver::restored(Index index) { check(engine_->snapshot_installed(index)); }

// ---- time, contact, leadership

void Driver::note_contact(const raft::Message& message, SteadyTime now) {
  if (leads()) contacts_[message.from] = now;
  if (leads() && message.type == raft::MessageType::AppendResponse && !message.reject) wrote_[message.from] = now;
  if (message.type == raft::MessageType::AppendResponse) in_flight_.responded(message, clock_.now());
  if (message.type == raft::MessageType::HeartbeatResponse && conf_.is_voter(message.from))
    deferral_.responded(message.from);
  if (message.from == engine_->leader()) last_leader_contact_ = now;
}

void Driver::step(std::vector<raft::Message>&& messages) {
  for (raft::Message& message : messages) {
    if (broken_) {
      if (stood_down_) hear_leader(message);
      continue;
    }
    if (message.type == raft::MessageType::HoldReport) {
      if (message.term == holds_->leader_term() && conf_.contains(message.from))
        holds_->heard(message.from, {message.index, message.reject});
      continue;
    }
    note_contact(message, now_);
    if (delays(message)) {
      delayed_.push_back(std::move(message));
      continue;
    }
    // A split vote would cost an election timeout. Only one of two rivals retries, so they cannot collide again.
    const bool from_rival = message.type == raft::MessageType::RequestVote &&
                            engine_->role() == raft::Role::Candidate && message.term == engine_->term();
    if (from_rival && self_ < message.from) campaign_at_ = now_ + kRankDelay;
    // The sender cannot win our vote, and has ignored our request if it still trusted the leader then.
    if (message.type == raft::MessageType::RequestPreVote && engine_->role() == raft::Role::PreCandidate) {
      const raft::Status own = engine_->status();
      if (std::pair(message.log_term, message.index) < std::pair(own.last_term, own.last_index))
        campaign_at_ = now_ + kRankDelay;
    }
    check(engine_->step(std::move(message)));
  }
}

// Requests must find their way from a node whose log stopped, too.
void Driver::hear_leader(const raft::Message& message) {
  const bool leads = message.type == raft::MessageType::Append || message.type == raft::MessageType::Heartbeat;
  if (!leads || message.term < last_term_ || (message.from == last_leader_ && message.term == last_term_)) return;
  last_leader_ = message.from;
  last_term_ = message.term;
  outputs_.role(status());
}

void Driver::fetched(RaftId peer, std::vector<raft::Entry>&& entries) {
  check(engine_->entries_fetched(peer, std::move(entries)));
}

void Driver::unreachable(RaftId peer) {
  engine_->report_unreachable(peer);
  feeding_.unreachable(*engine_, peer);
}

void Driver::peer_dead(RaftId peer) {
  unreachable(peer);
  if (broken_ || engine_->leader() != peer || peer == self_) return;
  log::info(log::Event::LeaderExited, "store", "the leader's process exited, starting an election");
  check(engine_->leader_died());
  if (conf_.is_voter(self_)) campaign_at_ = now_ + rank_delay(peer);
}

std::chrono::nanoseconds Driver::rank_delay(RaftId without) const {
  return kRankDelay * std::ranges::count_if(conf_.voters, [&](RaftId id) { return id < self_ && id != without; });
}

void Driver::note_election() {
  stats_.elections.add();
  const Member* leader = record_.members.find(last_leader_);
  log::warn(
      log::Event::ElectionStarted, "raft",
      "heartbeat timeout reached, starting election: last-leader-addr=" + (leader == nullptr ? "" : leader->raft_addr) +
          " last-leader-id=" + (leader == nullptr ? "" : leader->node_id));
}

// If all members have restarted, waiting for the election timeout would only prolong the outage. Pre-votes disturb no
// leader: members that have one ignore them.
void Driver::probe_after_start(SteadyTime now) {
  if (probes_left_ == 0) return;
  if (--probes_left_ == 0) return campaigns(last_role_) ? note_election() : void();
  // An election has begun. If its votes are split, the voters try again one after the other.
  if (std::exchange(probed_term_, engine_->term()) != engine_->term())
    probe_at_ = now + 2 * (kRankDelay + rank_delay({}));
  if (now >= probe_at_) check(engine_->campaign());
}

void Driver::log_role(const raft::Status& status) const {
  const std::string term = "term=" + std::to_string(status.term.value);
  if (status.role == raft::Role::Leader && last_role_ != raft::Role::Leader) {
    log::info("raft", "election won: " + term);
  } else if (status.role == raft::Role::Follower && last_role_ != raft::Role::Follower) {
    log::info("raft", "entering follower state: " + term);
  }
}

void Driver::on_role() {
  const raft::Status status = engine_->status();
  log_role(status);
  if (status.leader) probes_left_ = 0;
  if (campaigns(status.role) && !campaigns(last_role_) && probes_left_ == 0) note_election();
  const bool lost = last_role_ == raft::Role::Leader && status.role != raft::Role::Leader;
  const bool won = status.role == raft::Role::Leader && (last_role_ != raft::Role::Leader || last_term_ != status.term);
  last_role_ = status.role;
  last_leader_ = status.leader;
  last_term_ = status.term;
  if (won || lost) {
    deferral_ = {};
    in_flight_ = {};
    reset_leases(won);
  }
  if (won) {
    term_start_ = status.last_index;
    led_since_ = now_;
    contacts_.clear();
    wrote_.clear();
  }
  if (lost) {
    term_start_.reset();
    pace_.forget();
    newest_group_ = {};
    // What never entered the log may be tried elsewhere; the fate of what did is open.
    proposals_.fail_all({Errc::NotLeader, {}}, {Errc::LeadershipLost, {}});
    reads_.fail_all({Errc::NotLeader, {}});
    auto waits = std::move(conf_waits_);
    conf_waits_.clear();
    for (ConfWait& wait : waits) wait.done(fail(wait.change ? Errc::NotLeader : Errc::LeadershipLost));
  }
  if (status.leader) campaign_at_.reset();
  if (status.leader && status.leader != self_) last_leader_contact_ = now_;
  outputs_.role(status);
  if (transfer_ && status.leader && status.leader != self_) std::exchange(transfer_, std::nullopt)->done({});
}

// The engine's own check takes up to two election timeouts; a leader cut off must fall silent earlier.
void Driver::check_lease(SteadyTime now) {
  // else led_since_ is of an earlier term
  const bool noted = last_role_ == raft::Role::Leader && last_term_ == engine_->term();
  if (!leads() || !noted || conf_.voters.size() < 2 || now - led_since_ < timing_.leader_lease) return;
  // Nobody stands for election before its time-out.
  const std::chrono::nanoseconds lease = now < patient_until_
                                             ? std::max<std::chrono::nanoseconds>(timing_.leader_lease,
                                                                                  timing_.tick * timing_.election_ticks)
                                             : timing_.leader_lease;
  const auto in_contact = [&](const std::vector<RaftId>& voters) {
    if (voters.empty()) return true;
    std::size_t count = 0;
    for (const RaftId id : voters) {
      const auto contact = contacts_.find(id);
      if (id == self_ || (contact != contacts_.end() && now - contact->second < lease)) ++count;
    }
    return count > voters.size() / 2;
  };
  if (in_contact(conf_.voters) && in_contact(conf_.voters_outgoing)) return;
  log::warn(log::Event::QuorumLost, "store",
            "lost contact with a quorum of voters for longer than the leader lease, stepping down");
  check(engine_->leader_died());
}

void Driver::transfer(RaftId to, SteadyTime deadline, ConfDone done) {
  if (!leads()) return done(fail(leader() ? Errc::NotLeader : Errc::LeaderNotFound));
  if (transfer_) return done(fail(Errc::TransferInProgress));
  transfer_ = Transfer{.to = to, .deadline = deadline, .done = std::move(done), .asked = clock_.now()};
}

// The voter that is heard and has most of the log; 0: none. (The engine's own note of who is active begins anew in each
// election timeout, and is empty just then.)
RaftId Driver::best_successor() const {
  const auto heard = [&](RaftId id) {
    const auto contact = contacts_.find(id);
    return contact != contacts_.end() && now_ - contact->second < timing_.tick * timing_.election_ticks;
  };
  RaftId best;
  Index match;
  for (const raft::PeerStatus& peer : engine_->status().peers) {
    if (peer.learner || !conf_.is_voter(peer.id) || !heard(peer.id) || peer.match < match) continue;
    const bool is_closer = in_flight_.round_trip(peer.id) + kCloserBy < in_flight_.round_trip(best);
    if (best && peer.match == match && !is_closer) continue;
    best = peer.id;
    match = peer.match;
  }
  return best;
}

// From a leader that can't write any more: the engine would first wait until the other has all of a log that may never
// be durable here.
void Driver::call_successor() {
  if (engine_->role() != raft::Role::Leader) return;
  const RaftId next = best_successor();
  if (!next) return;
  std::vector<raft::Message> call;
  call.push_back({.type = raft::MessageType::TimeoutNow, .from = self_, .to = next, .term = engine_->term()});
  outputs_.send(std::move(call));
}

// The clients of a write that is not applied yet would lose its outcome. A long write is left to the successor, but
// only with a committed hold, without which nobody could stop it any more.
bool Driver::waits_for_writes(const Transfer& transfer) const {
  if (transfer.asked == SteadyTime() || now_ >= transfer.deadline - (transfer.deadline - transfer.asked) / 4)
    return false;
  if (proposals_.waiting() == 0 && newest_group_ <= applied_) return false;
  return now_ - transfer.asked < kWritesBeforeTransfer || holds_->lacks_hold();
}

void Driver::advance_transfer(SteadyTime now) {
  if (!transfer_) return;
  const auto finish = [&](Result<> result) { std::exchange(transfer_, std::nullopt)->done(std::move(result)); };
  if (now >= transfer_->deadline) return finish(fail(Errc::Timeout, "timeout waiting for leadership transfer"));
  if (transfer_->started || !leads()) return;  // done when the successor is heard: on_role()
  const RaftId best = transfer_->to ? transfer_->to : best_successor();
  if (!best) return finish(fail(Errc::NotFound, "cannot find peer"));
  if (waits_for_writes(*transfer_)) return;
  transfer_->started = true;
  if (const Result<> started = engine_->transfer_leader(best); !started) finish(started);
}

bool Driver::is_outrun() const {
  if (!leads() || unpersisted_ready_ <= persisted_ready_) return false;
  const raft::Status status = engine_->status();
  const auto ahead = std::ranges::count_if(status.peers, [&](const raft::PeerStatus& peer) {
    return peer.id != self_ && conf_.is_voter(peer.id) && peer.match >= status.last_index;
  });
  return static_cast<std::size_t>(ahead) > conf_.voters.size() / 2;
}

// At once when it begins. When leadership comes back meanwhile, the others are no better off (an entry that nobody
// survives, say): then after longer and longer pauses, so that a leader is there for long enough to take what the
// operator says.
void Driver::hand_over_when_stalled(SteadyTime now) {
  // A disk that neither finishes nor fails (a network volume that is gone): the others can still write.
  const bool disk_hangs = unpersisted_ready_ > persisted_ready_ &&
                          proposals_.overdue(unpersisted_since_, now) > kSyncHangs;
  slow_disk_.tick(now, is_outrun());
  if (!leads()) slow_disk_ = {};
  if (!apply_stalled_ && !disk_full_ && !disk_hangs && !machine_failed_ && !slow_disk_.is_slow()) {
    hand_over_pause_ = kHandOverPauseFirst;
    hand_over_again_ = {};
    return;
  }
  if (!leads() || conf_.voters.size() == 1 || transfer_ || now < hand_over_again_) return;
  if (slow_disk_.is_slow()) log::warn("store", "transferring the leadership, because the other disks sync much faster");
  transfer_ = Transfer{.deadline = now + std::chrono::seconds(1), .done = [](const Result<>&) {}};
  hand_over_again_ = now + hand_over_pause_;
  hand_over_pause_ = std::min(hand_over_pause_ * 2, kHandOverPauseMax);
}

void Driver::on_tick(SteadyTime now) {
  check(engine_->tick());
  if (!engine_->leader()) probe_after_start(now);
  check_lease(now);
  promote_learners();
  leave_stuck_joint();
  proposals_.tick(now);
  feeding_.expire(facts(), contacts_);
  feeding_.offer(facts());
  hand_over_when_stalled(now);
  // The library gives a transfer up after an election timeout; so do we, and may try another.
  if (transfer_ && transfer_->started && leads() && !engine_->status().transferee) transfer_->started = false;
}

// An idle follower makes up for the ticks that it slept through, so its election timeout stays the same.
void Driver::tick() {
  if (idle_) {
    const SteadyTime since = std::max(last_tick_, last_leader_contact_.value_or(last_tick_));
    const std::int64_t due = leads() ? timing_.heartbeat_ticks
                                     : std::min<std::int64_t>((now_ - since) / timing_.tick, timing_.idle_ticks);
    for (std::int64_t done = 1; done < due; ++done) check(engine_->tick());
  }
  on_tick(now_);
  last_tick_ = now_;
  next_tick_ = now_ + timing_.tick * (idle_ ? timing_.idle_ticks : 1);
}

void Driver::watch_idleness() {
  const Index commit = engine_->commit();
  const bool quiet = std::exchange(quiet_commit_, commit) == commit && engine_->leader() && queued_bytes() == 0 &&
                     !changes_membership() && !transfer_ && !holds_->busy();
  if (!quiet) quiet_since_ = now_;
  idle_ = now_ - quiet_since_ >= timing_.tick * timing_.election_ticks;
  if (!idle_) next_tick_ = std::min(next_tick_, now_ + timing_.tick);
}

void Driver::run(SteadyTime now) {
  now_ = now;
  if (broken_) return stand_still(now);
  // After a long pause (a stopped process) one tick is enough: the others would only hurry an election.
  const bool ticks = now >= next_tick_;
  if (ticks) tick();
  if (campaign_at_ && now >= *campaign_at_) {
    campaign_at_.reset();
    if (!engine_->leader()) check(engine_->campaign());
  }
  if (commits_from_ && now >= *commits_from_) end_lease_wait();
  advance_conf_waits(now);
  advance_transfer(now);
  carry_out();
  run_holds(ticks);
  propose_groups();
  reads_.issue(*engine_, leads(), now, clock_.wall());
  carry_out();
  if (broken_) return stand_still(now);
  if (std::vector<raft::Message> due = deferral_.take_due(now); !due.empty()) outputs_.send(std::move(due));
  if (timing_.idle_ticks > 1) watch_idleness();
}

// Others may elect another leader, and we would not hear of it: so we lead no more in anybody's eyes, ours included.
// Who is alone goes on answering what is read.
void Driver::stand_still(SteadyTime now) {
  next_tick_ = now + timing_.tick;
  campaign_at_.reset();
  held_until_.reset();
  deferral_ = {};
  reset_leases(false);
  fail_all(*broken_);
  const bool alone = conf_.voters == std::vector{self_} && conf_.voters_outgoing.empty();
  if (alone || std::exchange(stood_down_, true)) return;
  holds_->set_leader_term({});
  call_successor();
  last_role_ = raft::Role::Follower;
  if (last_leader_ == self_) last_leader_ = {};
  outputs_.role(status());
}

raft::Status Driver::status() const {
  raft::Status status = engine_->status();
  if (!stood_down_) return status;
  status.role = raft::Role::Follower;
  status.leader = last_leader_;
  status.term = last_term_;
  status.peers.clear();
  return status;
}

SteadyTime Driver::next_deadline() const {
  const bool polls = transfer_ && !transfer_->started && leads();  // the apply thread does not report its progress
  return std::min({polls ? now_ + kTransferPoll : SteadyTime::max(), next_tick_,
                   campaign_at_.value_or(SteadyTime::max()), held_until_.value_or(SteadyTime::max()),
                   commits_from_.value_or(SteadyTime::max()), deferral_.next_deadline()});
}

void Driver::log_failed(const Error& error) {
  if (broken_) return;
  broken_ = error;
  proposals_.fail_all(error, committed_yet(error));
}

void Driver::disk_full(bool full) {
  if (full && !disk_full_) proposals_.fail_all({Errc::NoSpace, {}}, committed_yet({Errc::NoSpace, {}}));
  disk_full_ = full;
}

void Driver::machine_failed(const Error& error) {
  if (machine_failed_) return;
  machine_failed_ = error;
  next_tick_ = now_;  // hands over now
  proposals_.fail_all(unless_alone(error), committed_yet(error));
}

// What had no effect is tried again when another leads.
Error Driver::unless_alone(const Error& error) const {
  return conf_.voters.size() == 1 ? error : Error{Errc::TransferInProgress, {}};
}

void Driver::fail_all(const Error& error) {
  proposals_.fail_all(error, committed_yet(error));
  reads_.fail_all(error);
  auto waits = std::move(conf_waits_);
  conf_waits_.clear();
  for (ConfWait& wait : waits) wait.done(fail(error));
  if (transfer_) std::exchange(transfer_, std::nullopt)->done(fail(error));
}

// ---- invariants

Result<> Driver::check_invariants() const {
  const auto broken = [](const char* which) { return fail(Errc::Internal, std::string("driver ") + which); };
  const raft::Status status = engine_->status();
  RQ_CHECK(proposals_.check_invariants(status));
  if (broken_ || !started_) return {};
  if (!after_persist_.empty() && after_persist_.begin()->first <= covered())
    return broken("4: messages wait for a Ready that is on disk");
  if (!(conf_ == status.conf_state)) return broken("5: the engine has another membership");
  if (commits_from_ && leads() && status.own_term_committed) return broken("6: a commit during the wait for leases");
  return feeding_.check_invariants();
}

}  // namespace rq::replica
