// RelayedWrites: lets a node without a copy send a write again, although it has no idempotency key
// (docs/design/0027-failover.md#a-relayed-write).
//
// Every member remembers the latest writes with a pb::Request::relay_id that it has applied. A leader that has applied
// all entries of earlier terms therefore knows whether such a write is new, or else that it cannot know.
//
// Threads: any. Crash behavior: nothing is stored, so a start is a gap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <unordered_set>

#include "base/result.h"
#include "base/types.h"
#include "command/outcome.h"

namespace rq::executor {

class RelayedWrites {
 public:
  struct Limits {
    std::size_t writes = 32'768;
    std::size_t outcome_bytes = 2U << 20;  // of all; the older writes are only known to be committed
  };
  explicit RelayedWrites(const Limits& limits) : limits_(limits) {}

  // For the leader of `term`. Returns the outcome of an earlier attempt, or nullopt: the caller may then propose the
  // write in that term. Errc::NotReady: another attempt is in progress. Errc::Busy: it is too old to check. An
  // error with the effect Committed: its outcome was not kept.
  Result<std::optional<command::Outcome>> claim(std::uint64_t id, Index since, Term term);
  void release(std::uint64_t id, Term term);  // the claimed write can no longer enter the log

  // For the executor. `outcome` is null if it was not encoded.
  void applied(std::uint64_t id, Index index, const command::Outcome* outcome);
  void note_gap(Index until);  // this member has not run all entries up to that one

 private:
  struct Write {
    Index index;
    std::unique_ptr<const command::Outcome> outcome;  // may be null
  };
  void drop_oldest_outcome();

  const Limits limits_;
  std::mutex mutex_;  // guards all below
  std::unordered_map<std::uint64_t, Write> writes_;
  std::deque<std::uint64_t> order_;  // of writes_, oldest first
  std::size_t without_outcome_ = 0;  // so many at the front of order_ have none
  std::size_t outcome_bytes_ = 0;
  Index complete_after_;  // writes_ has those of all later entries
  Term term_;
  std::unordered_set<std::uint64_t> claimed_;  // in term_
};

}  // namespace rq::executor
