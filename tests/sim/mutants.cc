#include "sim/mutants.h"

#include <array>
#include <utility>
#include <vector>

namespace rq::sim {
namespace {

using raft::Message;
using raft::MessageType;

struct Row {
  Mutant mutant;
  std::string_view name, about;
  unsigned known_seed = 1;
};
constexpr Row kRows[] = {
    {Mutant::None, "none", "the product as it is"},
    {Mutant::SkipLogSync, "skip-log-sync", "the log is never synced"},
    {Mutant::AckBeforeSync, "ack-before-sync", "entries count as persisted when they are handed to the log", 7},
    {Mutant::RetryFailedSync, "retry-failed-sync", "a failed sync of the log is passed over", 2},
    {Mutant::LoseVote, "lose-vote", "terms are stored without the vote"},
    {Mutant::LoseHardState, "lose-hard-state", "terms and votes are not stored"},
    {Mutant::KeepOldTail, "keep-old-tail", "the log keeps entries that a new leader replaced", 4},
    {Mutant::DropLastEntryAtStart, "drop-last-entry", "a start forgets the last entry of the log"},
    {Mutant::SkipLedgerSync, "skip-ledger-sync", "the ledger is never synced"},
    {Mutant::SkipDatabaseWalSync, "skip-sqlite-wal-sync", "SQLite's WAL is never synced"},
    {Mutant::SkipDatabaseSync, "skip-database-sync", "the database file is not synced behind a checkpoint"},
    {Mutant::SkipDirectorySync, "skip-directory-sync", "names of new files are never synced"},
    {Mutant::ApplyTwice, "apply-twice", "now and then a proposal is applied twice, on every node"},
    {Mutant::SkipApply, "skip-apply", "one node passes over an entry now and then"},
    {Mutant::ApplyOwnTime, "own-time", "entries are applied with the node's clock"},
    {Mutant::ApplyOwnSeed, "own-seed", "entries are applied with a seed of the node's own"},
    {Mutant::PassOverFailedEntry, "pass-over-failure", "an entry that fails for the disk is passed over"},
    {Mutant::AnswerOnPropose, "answer-on-propose", "a write is answered when it is proposed"},
    {Mutant::ForwardOpenWrite, "forward-open-write", "a forwarded write whose fate is open is forwarded again", 6},
    {Mutant::RetryOpenWrite, "retry-open-write", "a write whose fate is open is sent again", 10},
    {Mutant::ReadBeforeApplied, "read-before-applied",
     "a linearizable read doesn't wait until its index is applied", 48},
    {Mutant::ReadWithoutQuorum, "read-without-quorum", "the leader answers ReadIndex by itself", 13},
    {Mutant::WeakAsLinearizable, "weak-as-linearizable", "linearizable reads are served by belief", 7},
    {Mutant::CountVotesTwice, "count-votes-twice", "each vote counts for another voter too", 4},
    {Mutant::CountRejections, "count-rejections", "a refused vote counts as a vote"},
    {Mutant::CommitWithoutMajority, "commit-without-majority", "the leader's own log is enough to commit"},
    {Mutant::ConfNotStored, "conf-not-stored", "a membership is acted on and not stored"},
    {Mutant::BareConfStart, "bare-conf-start", "a member without a snapshot believes that it is alone"},
    {Mutant::ReceiverNotNamed, "receiver-not-named", "a snapshot doesn't list its receiver"},
    {Mutant::OldIdOnWipedDisk, "old-id-on-wiped-disk", "a wiped disk keeps its Raft id"},
    {Mutant::NoPromotion, "no-promotion", "the leader always sees a change pending"},
    {Mutant::IndexBefore, "index-before", "a proposal is told the index of the entry before its own"},
    {Mutant::ConfBefore, "conf-before", "the membership before a change is acted on behind it"},
    {Mutant::DropFetches, "drop-fetches", "entries that left the cache are never read for a peer"},
    {Mutant::NoElection, "no-election", "followers' clocks stand still"},
    {Mutant::NoQuarantine, "no-quarantine", "a member that differs from the majority goes on", 11},
    {Mutant::AdoptOlderState, "adopt-older-state", "a state is taken that lies behind what is applied", 37},
    {Mutant::ForgetAttempts, "forget-attempts", "the note of a begun entry doesn't outlive the process", 2},
    {Mutant::CompactAhead, "compact-ahead", "the log is cut up to what is applied, durable or not"},
    {Mutant::SnapshotWithoutMembership, "snapshot-without-conf",
     "a received snapshot is logged without its membership"},
    {Mutant::InstallWithoutImage, "install-without-image", "Raft sees a snapshot before its image is here"},
    {Mutant::HoleInImage, "hole-in-image", "pieces of an image are left out", 10},
    {Mutant::ImageNotSynced, "image-not-synced", "an image is not synced before Raft sees its snapshot", 35},
    {Mutant::LostSnapshotNotReported, "lost-snapshot", "a snapshot that was lost is not reported", 20},
    {Mutant::TrustWhatIsRead, "trust-what-is-read", "a start writes nothing again that can be read", 5},
    {Mutant::ReplyAfterFailedSync, "reply-after-failure", "what waited for a sync is answered when that has failed", 3},
    {Mutant::StayDown, "stay-down", "a node whose disk failed waits for its operator"},
    {Mutant::RememberBeforeCommit, "remember-early", "a key counts as done though its entry was given up", 4},
    {Mutant::ForgetKeysWithImage, "forget-keys", "an image doesn't bring the keys of what was done", 4},
    {Mutant::ForgetKeysAtStart, "forget-at-start", "a process knows only the keys of what it did itself"},
    {Mutant::DecideEarly, "decide-early", "whether a key is known is decided when its request comes, not at its place"},
    {Mutant::NewBatchNumber, "new-batch-number", "a queue sends a batch whose fate is open under another number"},
    {Mutant::SkipJournalSync, "skip-journal-sync", "the journal of changes is never synced"},
    {Mutant::MarkAheadOfJournal, "mark-ahead", "a Durable mark covers a state whose changes come to the journal later"},
    {Mutant::EpochAheadOfJournal, "epoch-ahead", "the journal of changes is not synced before a new epoch", 3},
    {Mutant::TrustJournalTail, "trust-journal", "a start writes nothing of the journal again that can be read", 3},
    {Mutant::IgnoreOneTable, "ignore-table", "writes to one table pass while a transaction uses it"},
    {Mutant::EndTurnEarly, "early-end", "the turn ends before the unit is handed to the log", 2},
    {Mutant::StayInOldView, "old-view", "a view stays when a table that it shows was written"},
    {Mutant::KeepViewAfterYield, "view-after-yield", "a transaction that has yielded the lock continues unchecked", 7},
    {Mutant::GuessOutcome, "guess-outcome", "a COMMIT without an answer is taken for failed", 2},
    {Mutant::ConfirmEarly, "confirm-early", "changes count as delivered when they are sent"},
    {Mutant::StartAtNewest, "start-at-newest", "a new leader sends only what comes from then on"},
    {Mutant::ForgetPosition, "forget-position", "a new leader doesn't look how far the one before has delivered"},
    {Mutant::OwnJournalOnly, "own-journal-only", "a leader doesn't ask others for changes that it lacks", 31},
    {Mutant::IgnoreGap, "ignore-gap", "files are compared in a gap, and are not made equal"},
    {Mutant::CloseGapAtOnce, "close-gap-at-once", "the chains restart as soon as the engines are equal", 3},
    {Mutant::CloseGapUnconfirmed, "close-unconfirmed", "a member closes its gap though its file was not compared", 12},
    {Mutant::SkipIntegrityCheck, "skip-integrity-check", "every file passes as the baseline", 13},
    {Mutant::StopWithoutReports, "stop-without-reports", "the leader stops a write without hearing from a majority", 7},
    {Mutant::StopWhatWasApplied, "stop-what-was-applied",
     "a member that has applied a write reports that it holds it", 2},
    {Mutant::IgnoreMissedStop, "ignore-missed-stop", "a member that has applied a stopped write continues", 6},
    {Mutant::ForgetHoldsAtStart, "forget-holds", "a start does not look for holds in the log", 3},
    {Mutant::HoldOlderTerm, "hold-older-term", "a leader holds entries of earlier terms like its own", 6},
    {Mutant::AnswerAfterHold, "answer-after-hold",
     "a leader that was deposed during a hold still acknowledges writes", 76},
    {Mutant::ReadAfterHold, "read-after-hold", "a deposed leader serves the reads that waited for apply", 102},
    {Mutant::QueryBeforeOwnTerm, "query-before-own-term", "a new leader serves queries before its first entry", 7},
    {Mutant::FollowerReadsEarly, "follower-reads-early", "a follower reads before it has the leader's position", 2},
    {Mutant::FollowerSkipsConfirmation, "follower-unconfirmed", "a follower delivers a read ahead of the leader", 6},
    {Mutant::SkipReads, "skip-reads", "the reads of a concurrent transaction are not repeated"},
    {Mutant::SkipFailedStatements, "skip-failed", "its failed statements are not repeated", 2},
    {Mutant::IgnorePrevious, "ignore-previous", "a unit takes effect without its predecessor in the batch"},
    {Mutant::HideLockingClause, "hide-locking-clause", "serial transactions do not wait for FOR UPDATE"},
    {Mutant::MigrateWithoutLocks, "migrate-without-locks", "a schema change ignores the row locks in its tables", 7},
    {Mutant::SkipIndexChanges, "skip-index-changes", "a commit with row locks omits its changes of an FTS5 table"},
    {Mutant::NoLeaseWait, "no-lease-wait", "a new leader commits at once", 3},
    {Mutant::NoWaitAfterRefusal, "no-wait-after-refusal",
     "it commits at once if its predecessor refused connections", 3},
    {Mutant::NoWaitAfterTransfer, "no-wait-after-transfer", "it commits at once after a leadership transfer", 3},
    {Mutant::OnlyAcknowledgementsWait, "only-responses-wait", "it commits at once, and only delays its responses", 3},
    {Mutant::LeaseFromResponse, "lease-from-response", "a lease is counted from the end of its round", 29},
    {Mutant::LeaseByOldTime, "lease-by-old-time", "a lease is checked with the time of the driver's last run", 10},
    {Mutant::ShortLeaseWait, "short-lease-wait", "a new leader waits for only 55 ms", 4},
    {Mutant::LeaseBesideOldRelease, "lease-beside-old", "a lease is used although an older release can succeed"},
};

// An engine with one bug around it; everything else passes through.
class MutantEngine final : public raft::RaftEngine {
 public:
  MutantEngine(std::unique_ptr<RaftEngine> engine, Mutant mutant, RaftId self)
      : engine_(std::move(engine)), mutant_(mutant), self_(self) {}

  Result<> start(raft::StartState state) override { return engine_->start(std::move(state)); }
  Result<> tick() override {
    if (mutant_ == Mutant::NoElection && engine_->role() == raft::Role::Follower && engine_->term().value > 1)
      return {};
    return engine_->tick();
  }
  Result<> step(Message message) override {
    const bool vote = message.type == MessageType::RequestVoteResponse ||
                      message.type == MessageType::RequestPreVoteResponse;
    if (mutant_ == Mutant::CountVotesTwice && vote && !message.reject) RQ_CHECK(forge(message));
    if (mutant_ == Mutant::CountRejections && vote) message.reject = false;
    return engine_->step(std::move(message));
  }
  Result<> campaign() override { return engine_->campaign(); }
  Result<Index> propose(std::string payload) override {
    RQ_TRY(const Index index, engine_->propose(std::move(payload)));
    return mutant_ == Mutant::IndexBefore ? Index{index.value - 1} : index;
  }
  Result<Index> propose_conf_change(const raft::ConfChange& change) override {
    return engine_->propose_conf_change(change);
  }
  Result<raft::ConfState> apply_conf_change(const raft::Entry& entry) override {
    raft::ConfState before = engine_->status().conf_state;
    RQ_TRY(raft::ConfState after, engine_->apply_conf_change(entry));
    return mutant_ == Mutant::ConfBefore ? std::move(before) : std::move(after);
  }
  Result<> read_index(std::string context) override {
    if (mutant_ != Mutant::ReadWithoutQuorum || engine_->role() != raft::Role::Leader ||
        !engine_->status().own_term_committed)
      return engine_->read_index(std::move(context));
    reads_.push_back({engine_->commit(), std::move(context)});
    return {};
  }
  Result<> transfer_leader(RaftId to) override { return engine_->transfer_leader(to); }
  Result<> leader_died() override { return engine_->leader_died(); }
  void report_unreachable(RaftId peer) override { engine_->report_unreachable(peer); }
  void report_snapshot(RaftId peer, bool ok) override {
    if (ok || mutant_ != Mutant::LostSnapshotNotReported) engine_->report_snapshot(peer, ok);
  }
  void provide_snapshot(RaftId peer, raft::SnapshotDescriptor descriptor) override {
    if (mutant_ == Mutant::ReceiverNotNamed) std::erase(descriptor.conf_state.learners, peer);
    engine_->provide_snapshot(peer, std::move(descriptor));
  }
  std::vector<RaftId> take_snapshot_wanted() override { return engine_->take_snapshot_wanted(); }
  Result<> entries_fetched(RaftId token, std::vector<raft::Entry> entries) override {
    return engine_->entries_fetched(token, std::move(entries));
  }
  Result<> persisted(std::uint64_t ready_number) override {
    RQ_CHECK(engine_->persisted(ready_number));
    if (mutant_ != Mutant::CommitWithoutMajority || engine_->role() != raft::Role::Leader) return {};
    const raft::Status status = engine_->status();
    for (const RaftId voter : status.conf_state.voters) {
      if (voter == self_) continue;
      RQ_CHECK(engine_->step({.type = MessageType::AppendResponse,
                              .from = voter,
                              .to = self_,
                              .term = status.term,
                              .index = status.last_index,
                              .commit = status.commit}));
    }
    return {};
  }
  Result<> snapshot_installed(Index index) override { return engine_->snapshot_installed(index); }
  void compact(Index first_kept, Term term_before) override { engine_->compact(first_kept, term_before); }
  bool has_ready() override { return !reads_.empty() || engine_->has_ready(); }
  Result<raft::Ready> take_ready() override {
    RQ_TRY(raft::Ready ready, engine_->take_ready());
    for (raft::ReadState& read : std::exchange(reads_, {})) ready.reads.push_back(std::move(read));
    return ready;
  }
  raft::Status status() const override {
    raft::Status status = engine_->status();
    if (mutant_ == Mutant::NoPromotion) status.has_pending_conf = true;
    return status;
  }
  raft::Role role() const override { return engine_->role(); }
  RaftId leader() const override { return engine_->leader(); }
  Term term() const override { return engine_->term(); }
  Index commit() const override { return engine_->commit(); }

 private:
  // The same once more, from another voter.
  Result<> forge(const Message& message) {
    const raft::ConfState conf = engine_->status().conf_state;
    for (const RaftId voter : conf.voters) {
      if (voter == self_ || voter == message.from) continue;
      Message copy = message;
      copy.from = voter;
      RQ_CHECK(engine_->step(std::move(copy)));
    }
    return {};
  }

  const std::unique_ptr<RaftEngine> engine_;
  const Mutant mutant_;
  const RaftId self_;
  std::vector<raft::ReadState> reads_;
};

// A file whose calls of one kind are something else.
class WrappedFile : public io::File {
 public:
  explicit WrappedFile(std::unique_ptr<io::File> file) : file_(std::move(file)) {}
  Result<std::string> read_at(std::uint64_t offset, std::size_t size) const override {
    return file_->read_at(offset, size);
  }
  Result<std::size_t> read_into(std::uint64_t offset, std::span<char> out) const override {
    return file_->read_into(offset, out);
  }
  Result<> write_at(std::uint64_t offset, std::string_view bytes) override { return file_->write_at(offset, bytes); }
  Result<> write_pieces_at(std::uint64_t offset, std::span<const std::string_view> pieces) override {
    return file_->write_pieces_at(offset, pieces);
  }
  Result<> truncate(std::uint64_t size) override { return file_->truncate(size); }
  Result<> extend_with_zeros(std::uint64_t size) override { return file_->extend_with_zeros(size); }
  Result<> sync() override { return file_->sync(); }
  Result<std::uint64_t> size() const override { return file_->size(); }

 protected:
  const std::unique_ptr<io::File> file_;
};

class UnsyncedFile final : public WrappedFile {
 public:
  using WrappedFile::WrappedFile;
  Result<> sync() override { return {}; }
};

// The newest write is not part of a sync: it comes behind it.
class LateFile final : public WrappedFile {
 public:
  using WrappedFile::WrappedFile;
  ~LateFile() override { (void)put(); }
  Result<std::string> read_at(std::uint64_t offset, std::size_t size) const override {
    RQ_CHECK(put());
    return file_->read_at(offset, size);
  }
  Result<> write_pieces_at(std::uint64_t offset, std::span<const std::string_view> pieces) override {
    RQ_CHECK(put());
    std::string all;
    for (const std::string_view piece : pieces) all += piece;
    late_.emplace(offset, std::move(all));
    return {};
  }
  Result<> truncate(std::uint64_t size) override {
    RQ_CHECK(put());
    return file_->truncate(size);
  }
  Result<std::uint64_t> size() const override {
    RQ_CHECK(put());
    return file_->size();
  }
  Result<> sync() override {
    RQ_CHECK(file_->sync());
    return put();
  }

 private:
  Result<> put() const {
    const auto late = std::exchange(late_, std::nullopt);
    return late ? file_->write_at(late->first, late->second) : Result<>();
  }
  mutable std::optional<std::pair<std::uint64_t, std::string>> late_;
};

// Its syncs are done when the ledger is synced next, but not when a new ledger takes its place.
class OwingFile final : public WrappedFile {
 public:
  OwingFile(std::unique_ptr<io::File> file, std::set<io::File*>& owed) : WrappedFile(std::move(file)), owed_(owed) {}
  ~OwingFile() override { owed_.erase(file_.get()); }
  Result<> sync() override {
    owed_.insert(file_.get());
    return {};
  }

 private:
  std::set<io::File*>& owed_;
};
class PayingFile final : public WrappedFile {
 public:
  PayingFile(std::unique_ptr<io::File> file, std::set<io::File*>& owed) : WrappedFile(std::move(file)), owed_(owed) {}
  Result<> sync() override {
    if (std::exchange(in_place_, true))
      for (io::File* file : owed_) RQ_CHECK(file->sync());
    owed_.clear();
    return file_->sync();
  }

 private:
  std::set<io::File*>& owed_;
  bool in_place_ = false;
};

// What would change nothing that can be read is not written.
class LazyFile final : public WrappedFile {
 public:
  using WrappedFile::WrappedFile;
  Result<> write_at(std::uint64_t offset, std::string_view bytes) override {
    const auto there = file_->read_at(offset, bytes.size());
    return there && *there == bytes ? Result<>() : file_->write_at(offset, bytes);
  }
  Result<> write_pieces_at(std::uint64_t offset, std::span<const std::string_view> pieces) override {
    std::string all;
    for (const std::string_view piece : pieces) all += piece;
    return write_at(offset, all);
  }
};

}  // namespace

std::uint64_t first_seed(Mutant mutant) {
  if (mutant >= Mutant::NoLeaseWait) return kLeaseSeeds;
  if (mutant >= Mutant::HideLockingClause) return kRowLockSeeds;
  if (mutant >= Mutant::SkipReads) return kTenthGeneration;
  if (mutant >= Mutant::StopWithoutReports) return kHoldSeeds;
  if (mutant >= Mutant::IgnoreGap) return kUpgradeSeeds;
  if (mutant >= Mutant::ConfirmEarly) return kEighthGeneration;
  if (mutant >= Mutant::IgnoreOneTable) return kSeventhGeneration;
  if (mutant >= Mutant::SkipJournalSync) return kSixthGeneration;
  if (mutant >= Mutant::ForgetKeysAtStart) return kFifthGeneration;
  if (mutant >= Mutant::RememberBeforeCommit) return kFourthGeneration;
  if (mutant >= Mutant::TrustWhatIsRead) return kThirdGeneration;
  return mutant >= Mutant::NoQuarantine && mutant <= Mutant::ForgetAttempts ? kSecondGeneration : 0;
}

std::string_view name_of(Mutant mutant) {
  for (const Row& row : kRows)
    if (row.mutant == mutant) return row.name;
  return "?";
}

std::string_view about(Mutant mutant) {
  for (const Row& row : kRows)
    if (row.mutant == mutant) return row.about;
  return "?";
}

unsigned known_seed(Mutant mutant) {
  for (const Row& row : kRows)
    if (row.mutant == mutant) return row.known_seed;
  return 1;
}

std::optional<Mutant> mutant_named(std::string_view name) {
  for (const Row& row : kRows)
    if (row.name == name) return row.mutant;
  return std::nullopt;
}

std::span<const Mutant> all_mutants() {
  static const std::vector<Mutant> all = [] {
    std::vector<Mutant> out;
    for (const Row& row : kRows)
      if (row.mutant != Mutant::None) out.push_back(row.mutant);
    return out;
  }();
  return all;
}

std::unique_ptr<raft::RaftEngine> mutate(std::unique_ptr<raft::RaftEngine> engine, Mutant mutant, RaftId self) {
  if (mutant == Mutant::None) return engine;
  return std::make_unique<MutantEngine>(std::move(engine), mutant, self);
}

Result<std::unique_ptr<io::File>> MutantDisk::open(const std::string& path, io::OpenMode mode) {
  RQ_TRY(std::unique_ptr<io::File> file, disk_.open(path, mode));
  const bool skips = (mutant_ == Mutant::SkipLedgerSync && path.find("db.ledger") != std::string::npos) ||
                     (mutant_ == Mutant::SkipDatabaseWalSync && path.ends_with("db.sqlite-wal")) ||
                     (mutant_ == Mutant::SkipDatabaseSync && path.ends_with("db.sqlite"));
  if (skips) return std::unique_ptr<io::File>(std::make_unique<UnsyncedFile>(std::move(file)));
  if (mutant_ == Mutant::EpochAheadOfJournal && path.find("db.ledger") != std::string::npos)
    return std::unique_ptr<io::File>(std::make_unique<PayingFile>(std::move(file), owed_));
  if (path.find("/journal/") != std::string::npos) return mutate_journal(std::move(file));
  if (mutant_ == Mutant::TrustWhatIsRead) return std::unique_ptr<io::File>(std::make_unique<LazyFile>(std::move(file)));
  return file;
}

std::unique_ptr<io::File> MutantDisk::mutate_journal(std::unique_ptr<io::File> file) {
  switch (mutant_) {
    case Mutant::SkipJournalSync:
      return std::make_unique<UnsyncedFile>(std::move(file));
    case Mutant::MarkAheadOfJournal:
      return std::make_unique<LateFile>(std::move(file));
    case Mutant::EpochAheadOfJournal:
      return std::make_unique<OwingFile>(std::move(file), owed_);
    case Mutant::TrustJournalTail:
    case Mutant::TrustWhatIsRead:
      return std::make_unique<LazyFile>(std::move(file));
    default:
      return file;
  }
}

}  // namespace rq::sim
