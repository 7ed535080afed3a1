// Timeline: a gapless part of one committed log, as far as it is known without reading its entries.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "history/format.h"

namespace rq::history {

// The last segment, without its entries.
struct Tail {
  std::uint64_t number = 0;
  std::string sha256;
  Mark end;
  Term term;                            // of the last entry
  std::uint64_t chain = 0, engine = 0;  // after the last entry
  Index seed_index;                     // the last entry with a seed, which identifies the log up to there
  std::string seed;
  std::uint64_t events = 0;  // 1 + the number of the last segment with events; 0: none

  static Tail of(const Segment& segment) {
    const pb::HistorySegment& content = segment.content;
    const pb::HistoryEntry& last = *content.entries().rbegin();
    return {.number = content.number(),
            .sha256 = segment.sha256,
            .end = {segment.last(), content.seed_ms()},
            .term = Term{last.term()},
            .chain = last.chain(),
            .engine = content.engine(),
            .seed_index = Index{content.seed_index()},
            .seed = content.seed(),
            .events = content.events().empty() ? content.earlier_events() : content.number() + 1};
  }
};

// A replay from this base ends early, because a file is missing or corrupt.
struct Damage {
  BaseName base;
  std::optional<Mark> reach;  // the last state that it still gives; none: not even its own
  std::string why;
  bool operator==(const Damage&) const = default;
};

struct Timeline {
  TimelineId id, predecessor;
  std::uint64_t cluster = 0;           // the ID with which the cluster that writes it was bootstrapped
  std::uint64_t lineage = 0;           // the same for a timeline and all its successors
  std::uint64_t sequence = 0;          // higher than that of every timeline that was listed when it began
  Index begin;                         // its first entry, which retention may have removed
  Index restored_index, forked_after;  // see history.proto
  std::uint64_t restored_chain = 0;
  Tail tail;
  std::vector<BaseName> bases;           // those with a manifest, by index
  std::vector<pb::HistoryEvent> events;  // by index; may lack those before the first base
  std::string lost_tail;                 // why later segments, which do exist, cannot be read; empty: there are none
  std::string lost_events;               // why earlier events are unknown; empty: none are
  std::vector<Damage> damage;            // from inventory() or a verification; a Reader does not look for it
  std::int64_t active_until_ms = 0;      // its cluster wrote to other databases until then; 0: unknown
  struct Dispute {
    Index after;  // its later states may be those of a copy of the cluster
    Error error;  // for whoever asks for one of them
  };
  std::optional<Dispute> dispute;  // from select_timeline()
};

struct Catalog {
  struct Unreadable {
    TimelineId id;
    Error why;
  };
  std::vector<Timeline> timelines;  // by the time of their last entry
  std::vector<Unreadable> unreadable;
};

}  // namespace rq::history
