// Writer: appends the leader's applied log entries to a timeline, as segments that are created only if absent.
//
// Any number of writers may run, on deposed leaders and on copies of the cluster too. There is no lease: whenever a
// writer is unsure, it reads the archive again and continues a timeline only if that ends within its own log.
// Otherwise it begins a new one.
//
// Threads: one at a time; step() blocks on the storage. Crash behavior: it stores nothing locally.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "archive/storage.h"
#include "base/clock.h"
#include "history/timeline.h"
#include "raft/engine.h"
#include "raft/supervisor.h"

namespace rq::history {

// The Raft log of the node that archives.
class Log {
 public:
  struct Position {
    Index applied;      // the entries up to here are final
    Index committed;    // the releases and skips that concern those entries are at or before this
    bool leads = true;  // false: this node knows that its leadership has ended
  };

  virtual ~Log() = default;
  virtual Result<Position> position() = 0;  // Errc::NotLeader: no entry is known to be final
  virtual Index first() = 0;
  // At least one entry. Errc::NotFound: the log does not contain `first`.
  virtual Result<std::vector<raft::Entry>> read(Index first, Index last, std::size_t bytes_max) = 0;
  virtual std::uint64_t chain(Index index) = 0;  // the effect chain after an applied entry; 0: unknown
  // Commits and applies an entry that has a seed and no effect, which proves that this node was the leader.
  virtual Result<Index> append_marker() = 0;
};

class Writer {
 public:
  struct Options {
    std::uint64_t cluster = 0;  // Timeline::cluster
    std::uint64_t engine = 0;
    std::string release;
    std::size_t segment_bytes = 8U << 20;  // of entries, before compression
  };
  Writer(archive::Storage& storage, Log& log, Rng& rng, Options options)
      : storage_(storage), log_(log), rng_(rng), options_(std::move(options)) {}

  // Archives at most one segment. True: more applied entries are waiting. It may be called again after any error.
  // Errors: those of Log and Storage; Errc::AlreadyExists: another writer was faster; Errc::Unsupported: the store
  // lacks create-if-absent.
  Result<bool> step();
  // Makes the next step read the archive again: after a base was added or removed, or leadership was lost.
  void refresh() { attached_ = false; }
  // After a step has succeeded: whether another writer may have added a timeline or continued this one. Then the next
  // step reads the archive again. An idle writer would not notice otherwise.
  Result<bool> look_for_others();
  // As of the last step that got so far. All its entries are in the archive and equal to those of the log.
  const std::optional<Timeline>& timeline() const { return timeline_; }
  // Whether `latest` without a timeline ID did not mean that timeline when the archive was last read.
  bool contested() const { return contested_; }
  // The same among the timelines of this log alone, from which a restore of the whole cluster takes a named database.
  bool contested_by_own() const { return contested_by_own_; }
  std::optional<Mark> previous_end() const { return previous_end_; }  // end_before() that timeline

 private:
  // What later entries say about how an entry was applied.
  struct Outcome {
    raft::Stops stops;
    bool skipped = false;
  };

  enum class Evidence : std::uint8_t { Seed, SeedOrChain };  // that a timeline ends within this node's log

  Result<> attach();
  Result<> show_signs_of_life(const Catalog& catalog);
  Result<bool> continue_furthest(const Catalog& catalog, Evidence evidence);
  Result<bool> continues_seed(const Tail& tail);
  Result<bool> continues_chain(const Timeline& timeline, Index applied);
  Result<> begin_timeline(const Catalog& catalog, Index first);
  Result<const Timeline*> find_predecessor(const Catalog& catalog, Index last, Timeline& successor);
  Result<> scan_outcomes(Index after, Index last);
  Result<pb::HistorySegment> build(const Timeline& timeline, Index last);
  Result<> append(Timeline& timeline, Index last);
  Result<bool> name_was_new(const Timeline& timeline, std::uint64_t number);

  archive::Storage& storage_;
  Log& log_;
  Rng& rng_;
  const Options options_;
  bool probed_ = false, attached_ = false;
  Term term_;                       // in which the archive was read
  std::vector<TimelineId> listed_;  // what it had then
  bool rival_lacks_base_ = false, contested_ = false, contested_by_own_ = false;
  std::optional<Timeline> timeline_;
  std::optional<Mark> previous_end_;
  std::map<Index, Outcome> outcomes_;  // from the entries after scanned_after_, up to scanned_to_
  Index scanned_after_, scanned_to_;
};

}  // namespace rq::history
