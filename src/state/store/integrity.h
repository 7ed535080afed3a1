// Integrity: whether this node's database is that of the others, as far as this node alone is concerned: it remembers
// the effect chains of the newest entries, hashes the whole database when an entry asks for it, and goes into
// quarantine. Comparing is the business of database/proof.h.
//
// Quarantine: the node serves nothing from its database, keeps the evidence aside (quarantine.h) and asks for another
// member's state; when that stands in the place of its own it serves again. It goes on storing the log and voting. A
// restart doesn't end it. Threads: applied(), begun_anew() and exchanged() on the apply thread; start() and stop() by
// the owner; the rest from any, quarantine() waits for the disk.
//
// After an upgrade of SQLite the node may be ordered to check its database, or to replace it by a copy of another
// member's (gap.h). Its own database is valid, so unlike a quarantine the copy ends with a restart or a failure.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "io/disk.h"
#include "journal/retractions.h"
#include "raft/state_machine.h"
#include "replica/replica.h"
#include "store/chain_ring.h"
#include "store/gap.h"
#include "store/integrity_check.h"
#include "store/scrubber.h"

namespace rq::store {

class Integrity {
 public:
  static constexpr std::uint64_t kScrubBytesPerSecond = 64u << 20;
  // a state that went on that long without being compared counts as one of the last ones'
  static constexpr std::size_t kLineageMax = 64;

  Integrity(std::string dir, io::Disk& disk, const Clock& clock, Metrics& metrics, raft::StateMachine& machine,
            OpenDatabase open)
      : dir_(std::move(dir)), disk_(disk), clock_(clock), metrics_(metrics), machine_(machine),
        retractions_(disk, dir_, machine.applied_index(), machine.stopped_entries()),
        scrubber_(machine, clock, kScrubBytesPerSecond), check_(std::move(open)) {}

  void start(replica::Replica& replica);  // a quarantine that outlived the process goes on
  void stop() {
    scrubber_.stop();
    check_.stop();
  }

  void applied(Index index, std::uint64_t chain);
  // All chains begin anew: what is said of earlier ones concerns nobody.
  void begun_anew(Index index, std::uint64_t chain) { chains_.restart(index, chain); }
  // Which state the node has: the number changes whenever the state is exchanged. What was found out about one says
  // nothing of the next, so who judges asks for the number first, and says it with the judgement.
  std::uint64_t state_number() const { return state_number_.load(); }
  // The state is about to become that of this snapshot; apply thread. An error: then it must not.
  Result<> will_copy(const raft::MachineSnapshot& snapshot);
  // Whose copy it is, and whose that one was, until it has been agreed on: proof_rules.h. Empty: of nobody.
  std::vector<RaftId> copy_of() const;
  void proven(std::uint64_t state_number);  // any thread
  // The state is another member's now.
  void exchanged(Index index, std::uint64_t chain);

  const ChainRing& chains() const { return chains_; }
  journal::Retractions retractions() const { return retractions_.current(); }
  Scrubber& scrubber() { return scrubber_; }
  const Scrubber& scrubber() const { return scrubber_; }
  OwnScrub own_scrub() const;
  IntegrityCheck& check() { return check_; }
  const IntegrityCheck& check() const { return check_; }

  // Pauses apply until the source's database has replaced this one; database/image_exchange.h fetches it. None of these
  // waits for the disk.
  void begin_copy(const CopyOrder& order);
  std::optional<CopyOrder> take_copy_order();  // of the copy in progress; returned once
  void abandon_copy(const std::string& why);   // apply resumes on this node's own database
  bool copying() const { return copying_.load(std::memory_order_acquire); }
  CopyReport copy_report() const;

  // SQLite found the database malformed while it applied an entry (apply thread): the replica fetches another member's
  // state by itself, the evidence stays.
  void damaged(const std::string& why);
  void scrub(Index index);  // apply thread: the database as of now
  // A read found it malformed: a scrub will tell. Any thread.
  void suspect();
  bool suspected() const { return suspected_.load(std::memory_order_relaxed); }
  void quarantine(const std::string& why, std::uint64_t state_number);
  bool quarantined() const { return quarantined_.load(std::memory_order_acquire); }
  // False: a new process would not know of the quarantine, since the disk didn't take the mark; tried again here.
  bool is_marked();
  std::optional<std::string> quarantine_reason() const;

  // Set while this node leads and nobody can tell which state is right; none: writes are taken.
  void refuse_writes(std::optional<std::string> why);
  std::optional<Error> writes_refused() const;

 private:
  Result<> write_mark();
  void keep_evidence();
  Index log_end() const;

  const std::string dir_;
  io::Disk& disk_;
  const Clock& clock_;
  Metrics& metrics_;
  const raft::StateMachine& machine_;
  journal::RetractionLog retractions_;
  ChainRing chains_;
  Scrubber scrubber_;
  IntegrityCheck check_;
  std::atomic<replica::Replica*> replica_{nullptr};
  std::atomic<bool> quarantined_{false}, refuses_writes_{false}, copying_{false};
  std::atomic<bool> suspected_{false};  // until the next scrub
  bool damaged_ = false;                // apply thread
  std::mutex mark_mutex_;               // held while the mark changes; before mutex_
  std::atomic<bool> mark_lacks_{false};
  mutable std::mutex mutex_;  // guards all below, and changes of the number
  std::atomic<std::uint64_t> state_number_{0};
  std::vector<RaftId> copy_of_;
  BaselineCopy copy_{std::chrono::seconds(2), std::chrono::minutes(5)};
  bool copy_order_taken_ = false;
  std::string reason_;
  std::optional<std::string> refusal_;
};

}  // namespace rq::store
