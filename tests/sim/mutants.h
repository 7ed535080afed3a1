// Mutants: bugs that the simulator plants at the product's seams (disk, engine, log, outputs, state machine), to see
// that its checkers find them. Nothing of them is in the product: they live in this program alone.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "io/disk.h"
#include "raft/engine.h"
#include "sim/settings.h"

namespace rq::sim {

enum class Mutant : std::uint8_t {
  None,
  // log and votes
  SkipLogSync,
  AckBeforeSync,
  RetryFailedSync,
  LoseVote,
  LoseHardState,
  KeepOldTail,
  DropLastEntryAtStart,
  SkipLedgerSync,
  SkipDatabaseWalSync,
  SkipDatabaseSync,
  SkipDirectorySync,  // ledger, database
  ApplyTwice,
  SkipApply,
  ApplyOwnTime,
  ApplyOwnSeed,
  PassOverFailedEntry,  // apply
  // answers
  AnswerOnPropose,
  ForwardOpenWrite,
  RetryOpenWrite,
  ReadBeforeApplied,
  ReadWithoutQuorum,
  WeakAsLinearizable,
  // consensus
  CountVotesTwice,
  CountRejections,
  CommitWithoutMajority,
  ConfNotStored,
  BareConfStart,
  ReceiverNotNamed,
  OldIdOnWipedDisk,
  NoPromotion,
  IndexBefore,
  ConfBefore,
  DropFetches,
  NoElection,
  NoQuarantine,
  AdoptOlderState,
  ForgetAttempts,  // another member's state, poison
  // snapshots
  CompactAhead,
  SnapshotWithoutMembership,
  InstallWithoutImage,
  HoleInImage,
  ImageNotSynced,
  LostSnapshotNotReported,
  TrustWhatIsRead,
  ReplyAfterFailedSync,
  StayDown,  // disks that fail
  RememberBeforeCommit,
  ForgetKeysWithImage,
  ForgetKeysAtStart,
  DecideEarly,
  NewBatchNumber,  // writes that are done once
  // the journal of changes
  SkipJournalSync,
  MarkAheadOfJournal,
  EpochAheadOfJournal,
  TrustJournalTail,
  // transactions that clients hold open
  IgnoreOneTable,
  EndTurnEarly,
  StayInOldView,
  KeepViewAfterYield,
  GuessOutcome,
  // changes that are delivered
  ConfirmEarly,
  StartAtNewest,
  ForgetPosition,
  OwnJournalOnly,
  // upgrades of SQLite
  IgnoreGap,
  CloseGapAtOnce,
  CloseGapUnconfirmed,
  SkipIntegrityCheck,
  // long writes
  StopWithoutReports,
  StopWhatWasApplied,
  IgnoreMissedStop,
  ForgetHoldsAtStart,
  HoldOlderTerm,
  AnswerAfterHold,
  ReadAfterHold,
  QueryBeforeOwnTerm,
  FollowerReadsEarly,
  FollowerSkipsConfirmation,
  // concurrent transactions
  SkipReads,
  SkipFailedStatements,
  IgnorePrevious,
  // row locks
  HideLockingClause,
  MigrateWithoutLocks,
  SkipIndexChanges,
  // read leases
  NoLeaseWait,
  NoWaitAfterRefusal,
  NoWaitAfterTransfer,
  OnlyAcknowledgementsWait,
  LeaseFromResponse,
  LeaseByOldTime,
  ShortLeaseWait,
  LeaseBesideOldRelease,
};

std::string_view name_of(Mutant mutant);
// What it does, for the table.
std::string_view about(Mutant mutant);
// The seed that detects it, as printed by `sim --mutants 200`, or 1. An outdated value only makes the search longer.
unsigned known_seed(Mutant mutant);
std::optional<Mutant> mutant_named(std::string_view name);
std::span<const Mutant> all_mutants();
// Some take faults that only later seeds draw (Settings).
std::uint64_t first_seed(Mutant mutant);

// The engine with a bug around it, or as it is.
std::unique_ptr<raft::RaftEngine> mutate(std::unique_ptr<raft::RaftEngine> engine, Mutant mutant, RaftId self);

// The disk of a node: passes on, and forgets syncs that the mutant skips.
class MutantDisk final : public io::Disk {
 public:
  MutantDisk(io::Disk& disk, Mutant mutant) : disk_(disk), mutant_(mutant) {}
  std::function<void(const std::string& path)> on_replaced;  // the name is free or names another file
  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode mode) override;
  Result<> remove(const std::string& path) override {
    RQ_CHECK(disk_.remove(path));
    if (on_replaced) on_replaced(path);
    return {};
  }
  Result<> remove_dir(const std::string& path) override { return disk_.remove_dir(path); }
  Result<> rename(const std::string& from, const std::string& to) override {
    RQ_CHECK(disk_.rename(from, to));
    if (on_replaced) on_replaced(to);
    return {};
  }
  Result<std::vector<std::string>> list(const std::string& dir) override { return disk_.list(dir); }
  Result<bool> exists(const std::string& path) override { return disk_.exists(path); }
  Result<> make_dirs(const std::string& dir) override { return disk_.make_dirs(dir); }
  Result<> sync_dir(const std::string& dir) override {
    return mutant_ == Mutant::SkipDirectorySync ? Result<>() : disk_.sync_dir(dir);
  }
  Result<std::uint64_t> free_bytes(const std::string& dir) override { return disk_.free_bytes(dir); }

 private:
  std::unique_ptr<io::File> mutate_journal(std::unique_ptr<io::File> file);

  io::Disk& disk_;
  const Mutant mutant_;
  std::set<io::File*> owed_;  // syncs of the journal that are put off until the ledger's next one
};

}  // namespace rq::sim
