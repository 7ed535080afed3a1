// Retractions: the positions at which a subscriber of the change stream may have seen changes that the cluster does not
// have (docs/design/0016-journal.md#retracted-changes). There are two causes:
//
//   - A partitioned node applied a write that the cluster stopped. Any node can recognize the event IDs that it issued
//     from then on, because their count of stopped entries is too low.
//   - A node diverged for any other reason and resynchronized. Only that node knows which of its IDs are in doubt.
//
// Every event ID carries a Stamp for this. It is 0 until the node has seen one of these causes, so that IDs keep the
// form that earlier releases accept.
//
// Retractions is a value without I/O. RetractionLog keeps one in a file (docs/formats/journal.md#retractions).
#pragma once

#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "io/disk.h"

namespace rq::journal {

// Bits 0 to 15: the issuer's count of stopped entries, if bit 16 is set. Bits 17 to 31: its resynchronizations.
enum class Stamp : std::uint32_t { None = 0 };

class Retractions {
 public:
  static constexpr std::size_t kStopsMax = 256;  // older ones are merged, which can only cause needless resets

  enum class Verdict : std::uint8_t {
    Valid,
    Unknown,  // until this node has applied more entries
    StoppedWrite,
    Resynchronized,
  };

  explicit Retractions(Index applied = {}, std::uint16_t stopped_entries = 0)
      : applied_(applied), stopped_entries_(stopped_entries) {}

  [[nodiscard]] Index applied() const { return applied_; }
  [[nodiscard]] std::uint16_t stopped_entries() const { return stopped_entries_; }
  [[nodiscard]] Stamp stamp(Index position) const;  // for an ID that this node issues now
  [[nodiscard]] Verdict check(Index position, Stamp stamp) const;

  void advance(Index applied) { applied_ = applied; }
  // The count has changed. A node that missed the stop may have served the entries from `first` to before `end`.
  void add_stop(std::uint16_t stopped_entries, Index first, Index end);
  // Everything up to applied() came from a database that was wrong.
  void add_resynchronization();

  [[nodiscard]] std::string encode() const;
  // Adds what encode() returned in an earlier process. False: the text is corrupt, and nothing was added.
  bool restore(std::string_view text);

 private:
  struct Stop {
    Index first, end;
    std::uint16_t stopped_entries = 0;
  };

  Index applied_;
  std::uint16_t stopped_entries_;
  std::vector<Stop> stops_;  // oldest first
  std::uint16_t resynchronizations_ = 0;
  Index resynchronized_at_;  // the last entry that was applied before the newest resynchronization
};

// Threads: current() from any; everything else on the apply thread, where a change of the file waits for the disk. A
// failure of the disk is logged: the process still knows the retractions, and saves them with the next one.
class RetractionLog {
 public:
  // If the file exists but cannot be read, all earlier IDs count as retracted.
  RetractionLog(io::Disk& disk, const std::string& dir, Index applied, std::uint16_t stopped_entries);

  [[nodiscard]] Retractions current() const;
  // Whether applied() or replaced() will need `log_end`.
  [[nodiscard]] bool is_new(std::uint16_t stopped_entries) const { return stopped_entries != state_.stopped_entries(); }
  // `log_end`: the last entry of the Raft log. It is not before the hold of a stopped entry, which no node passes with
  // the stopped write in its database.
  void applied(Index index, std::uint16_t stopped_entries, Index log_end);
  // A snapshot has replaced the database. `diverged`: because it was wrong.
  void replaced(Index index, std::uint16_t stopped_entries, Index log_end, bool diverged);

 private:
  void save() const;

  io::Disk& disk_;
  const std::string path_;
  mutable std::mutex mutex_;  // guards changes of state_, and reads by other threads
  Retractions state_;
};

}  // namespace rq::journal
