// LogOutline: enough of a Raft log to compare it with the log of another node. A value; any thread.
#pragma once

#include <compare>
#include <vector>

#include "base/types.h"
#include "wal/log.h"

namespace rq::replica {

// Names an entry. Ordered as Raft orders logs in an election: by term, then by index.
struct LogPoint {
  Term term;
  Index index;
  auto operator<=>(const LogPoint&) const = default;
};

struct LogOutline {
  LogPoint last;
  LogPoint committed;                 // the newest entry that this node knows to be committed
  std::vector<LogPoint> term_starts;  // the first retained entry of each recent term, newest first

  // Entry 1 is the bootstrap snapshot of an empty database.
  bool has_data() const { return last.index > Index{1}; }
  // False if this log certainly lacks the entry. For an entry before term_starts only the terms can be compared.
  bool contains(LogPoint entry) const;
};

// Does not read the disk. May be called while the log is written; the result is then approximate.
LogOutline outline_of(const wal::Log& log, Index commit);

}  // namespace rq::replica
