// What the executor tells and asks others: Listener hears what entries did, Readers are kept away from the database
// while its file is exchanged.
//
// Thread: all functions are called on the apply thread and hold it up. None may call the executor back, but for what it
// says any thread may call.
#pragma once

#include <chrono>
#include <memory>
#include <span>

#include "base/clock.h"
#include "base/types.h"
#include "command/outcome.h"
#include "raft/state_machine.h"
#include "sql/reader.h"

namespace rq::ledger {
struct Registers;
}

namespace rq::executor {

// Waiters of proposals that hold a pb::Request must be SqlWaiters: the executor casts.
class SqlWaiter : public raft::Waiter {
 public:
  // Called once, on the apply thread, after the effects are visible to readers. Must not block.
  virtual void applied(command::Outcome&& outcome) = 0;
  // Hears of each statement of the request while it is applied. Null: nobody wants to.
  virtual command::Progress* reports_to() { return nullptr; }
};

// A read of level strong that took its place in the log.
struct StrongRead {
  const pb::Request* request;         // lives until strong_reads() returns: copy or swap out what is needed later
  std::shared_ptr<SqlWaiter> waiter;  // to be answered by whoever runs the read
  sql::Counters counters;             // as they are behind the entry
};

// What the leader proposes by the clock; the values are those of pb::Request::maintenance.
enum class Maintenance : std::uint8_t { Vacuum = 1, Optimize = 2 };

// By default nobody is interested.
class Listener {
 public:
  virtual ~Listener() = default;
  // The cluster's settings, at open and whenever they change: before whoever changed them hears of it.
  virtual void settings_changed(const ledger::Registers& registers) { (void)registers; }
  // An entry of maintenance was applied; `sealed`: when its leader made it.
  virtual void maintained(Maintenance kind, WallTime sealed) { (void)kind, (void)sealed; }
  // An entry restarts the effect chains; `known`: this member knows its own so far. False: the database may differ from
  // that of the others, so the chain is unknown after the entry.
  virtual bool may_begin_chain(const pb::ProofMark& mark, bool known) { return (void)mark, (void)known, true; }
  // An entry had all effect chains begin anew: those of earlier entries are not to be compared any more.
  virtual void chain_begun_anew(Index index) { (void)index; }
  // An entry asked for a scrub: hold the state of this index fast and hash it.
  virtual void scrub_wanted(Index index) { (void)index; }
  // Right after the commit of an entry that held strong reads proposed here, before the next entry: pin a read
  // connection now. By default the reads fail with Errc::NotOpen.
  virtual void strong_reads(Index index, std::span<StrongRead> reads) {
    (void)index;
    for (StrongRead& read : reads) read.waiter->failed({Errc::NotOpen, ""});
  }
};

// The connections that read the database beside the executor.
class Readers {
 public:
  virtual ~Readers() = default;
  // The database file is about to be exchanged (a load, restore()). Until open() no connection to it may be opened, and
  // those opened before are to be closed when they are free: they show the old state.
  virtual void close() = 0;
  virtual void open() = 0;
  // Keeps readers out for a moment, so that SQLite's WAL can begin anew: false if some didn't end within that time.
  // Always followed by admit().
  virtual bool drain(std::chrono::milliseconds within) = 0;
  virtual void admit() = 0;
};

}  // namespace rq::executor
