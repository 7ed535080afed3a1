// What the model of the history archive (model_test.cc) knows to be true: the committed logs of its clusters, and the
// content that each timeline must have.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "history/rules.h"
#include "history/test_entries.h"
#include "replica/hold_entry.h"

namespace rq::history::model {

// A committed entry. Copies of a cluster share those from before the copy.
struct Committed {
  raft::Entry entry;
  std::string seed;                    // empty if it has none
  std::vector<std::string> proposals;  // as the archive must store them
  raft::Stops stops;
  bool skipped = false, load = false;
  bool awaits_outcome = false;  // the release or skip of this entry or an earlier one is yet to come
  std::int64_t time_ms = 0;     // by the leader's clock; without a seed, that of the entry before
  std::int64_t true_ms = 0;     // the same by a correct clock
  std::uint64_t state = 1;      // stands for the database after the entry, and for its effect chain
  Index seed_index;             // the last entry with a seed
  std::string last_seed;

  Index index() const { return entry.index; }
  Mark mark() const { return {entry.index, time_ms}; }
};

inline std::uint64_t mix(std::uint64_t hash, std::string_view bytes) {
  return (hash * 0x9e3779b97f4a7c15 + std::hash<std::string_view>()(bytes)) | 1;
}

// The state machine. Like the real one, it depends on the seed, on the position of each write, and on the outcome.
inline std::uint64_t state_after(std::uint64_t state, std::string_view payload, const raft::Stops& stops,
                                 bool skipped) {
  const replica::GroupView group = replica::read_group(payload).value();
  for (std::size_t position = 0; position < group.proposals.size() && !skipped; ++position) {
    pb::Proposal proposal;
    proposal.ParseFromString(std::string(group.proposals[position]));
    if (proposal.has_load_image()) state = mix(0, proposal.load_image().name());
    if (!proposal.has_request() || proposal.request().read_only()) continue;
    state = mix(mix(state + position, group.seed), group.proposals[position]);
    state = mix(state, replica::encode(replica::HoldEntry{.index = Index{1}, .stops = stops}));
  }
  return state;
}

struct TrueBase {
  BaseName name;
  bool agreed = false, published = false;
  bool removed = false;  // its image or its manifest
};

// A timeline, as the first creation of each of its files has defined it.
struct TrueTimeline {
  TimelineId id;
  std::size_t cluster = 0;  // that wrote its last segment
  std::size_t family = 0;   // the same for clusters whose data has a common origin
  std::int64_t keep_ms = 0;
  std::vector<const Committed*> entries;
  struct Segment {
    std::string sha256;
    Index last;
  };
  std::map<std::uint64_t, Segment> segments;
  std::vector<TrueBase> bases;  // by index
  std::size_t listed_in = 0;    // the number of elections when it was listed; 0: it is not
  bool outrun = false;          // a log was compacted beyond its last seed
  bool forgetting = false;      // forget() has removed a file
  bool forgotten = false;       // and has succeeded

  const Committed& last() const { return *entries.back(); }
  bool contains(Index index) const { return entries.front()->index() <= index && index <= last().index(); }
  const Committed& at(Index index) const { return *entries.at(index.value - entries.front()->index().value); }
  bool alive() const { return listed_in != 0 && !forgetting; }

  std::vector<Range> ranges() const {
    std::vector<Range> out;
    for (const TrueBase& base : bases) {
      if (!base.published || base.removed || (!out.empty() && out.back().contains(base.name.mark.index))) continue;
      Index to = base.name.mark.index;
      while (to < last().index() && !at(to.next()).load) to = to.next();
      out.push_back({base.name.mark, at(to).mark()});
    }
    return out;
  }
};

}  // namespace rq::history::model
