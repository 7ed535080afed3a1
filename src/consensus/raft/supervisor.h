// Supervisor: lets a replica watch the entry that its state machine is running, delay its commit, and have it run again
// without some of its statements (docs/design/0020-stopping-a-write.md).
//
// The state machine calls begin(), runs the entry without the statements that begin() listed, calls finish() until it
// may commit, and calls end() in every case. If it may not begin or commit, it rolls back and returns Errc::Canceled;
// the replica then applies the entry again.
//
// Threads: Supervisor is called on the apply thread; Run from any thread, between begin() and end().
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"

namespace rq::raft {

struct StatementId {
  std::uint32_t proposal = 0, statement = 0;  // both from 0
  auto operator<=>(const StatementId&) const = default;
};

// A statement that fails without running.
struct Stop {
  enum class Reason : std::uint8_t { Cancel, Timeout, Skip, Memory, Disk };  // Skip: the whole entry has no effect
  StatementId statement;
  Reason reason = Reason::Cancel;
  bool rest = false;  // so do the later statements of its request
  bool covers(StatementId other) const {
    return other == statement || (rest && other.proposal == statement.proposal && statement < other);
  }
  bool operator==(const Stop&) const = default;
};
using Stops = std::vector<Stop>;

// One attempt to apply an entry.
class Run {
 public:
  enum class Kind : std::uint8_t {
    Stoppable,
    CommitsItself,  // it cannot be rolled back: VACUUM, the load of a file
    OlderCluster,   // some member may not understand holds
    Trial,          // not in the log
  };
  struct Progress {
    StatementId statement;
    bool batch = false;            // the statements of this request belong to different clients
    bool timed = true;             // the write timeout applies to this request
    std::uint32_t timeout_ms = 0;  // replaces that timeout, unless it is 0
  };

  virtual Progress progress() const = 0;
  virtual std::string describe(StatementId statement) const = 0;  // one line, without values
  // The run has been abandoned: end the statement sooner than polling would. May be called repeatedly.
  virtual void interrupt() = 0;

 protected:
  ~Run() = default;
};

class Supervisor {
 public:
  enum class Verdict : std::uint8_t { Commit, Wait, Abandon };

  // nullopt: the entry must not begin yet, and end() is not needed. A trial has index 0.
  virtual std::optional<Stops> begin(Run& run, Run::Kind kind, Index index, Term term) = 0;
  virtual bool abandoned() = 0;  // polled while statements run; cheap
  virtual Verdict finish() = 0;  // a stoppable run has reached its end
  virtual void wait() = 0;       // after Verdict::Wait; returns within milliseconds
  // A stoppable run is about to use more memory than this node has. Blocks until the leader has had a chance to stop
  // it. False: the run must not commit.
  virtual bool may_exceed_memory() { return true; }
  virtual bool may_exceed_disk() { return true; }  // the same, if its current request does not fit on the disks
  virtual void end() = 0;

 protected:
  ~Supervisor() = default;
};

}  // namespace rq::raft
