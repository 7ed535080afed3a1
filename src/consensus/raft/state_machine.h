// StateMachine: what a replicated application gives the engine: apply() and skip() take its entries, snapshot(),
// read_image() and restore() move its state to another member. The SQL store implements it (executor/executor.h), and
// examples/kv shows it on a key-value map.
//
// Thread: all are called by the one `apply` thread, one after the other, except applied_index(), read_image(),
// release() and disown_snapshots(), which any thread may call beside apply().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "raft/engine.h"

namespace rq::raft {

class Supervisor;  // supervisor.h

// Whoever waits for a proposal on the node that proposed it. It hears once, from any thread: of its failure here, or of
// its effects by what the application adds (executor::SqlWaiter).
class Waiter {
 public:
  virtual ~Waiter() = default;
  // The fate is known not to be "applied here": Errc::LeadershipLost (unknown outcome), NotLeader, LeaderNotFound,
  // Busy, NotOpen, TooLarge (had no effect).
  virtual void failed(const Error& error) = 0;
  // Whether its client no longer waits for the outcome. Called from any thread, also after the waiter was notified.
  virtual bool abandoned() const { return false; }
};

// One committed group entry, decoded: the proposals that were waiting together.
struct Group {
  Index index;
  Term term;
  std::int64_t wall_ms = 0;                     // the leader's clock when it sealed the group, ms since 1970 UTC
  std::string_view seed;                        // 16 bytes
  std::span<const std::string_view> proposals;  // opaque bytes, in order
  // Same length as proposals on the node that proposed the group in this term, else empty. The state machine answers
  // through them (each must be answered or dropped exactly once) after the effects are visible to readers.
  std::span<const std::shared_ptr<Waiter>> waiters;
  Supervisor* supervisor = nullptr;  // through which the entry can be watched and stopped; may be null
};

// A state of the machine, held fast: everything up to and including `index`.
struct MachineSnapshot {
  Index index;
  Term term;
  // Names the image on the node that made it, never 0. No other image has it, nor has one of an earlier or later start:
  // whoever has read a part of this one may not go on with another.
  std::uint64_t id = 0;
  std::uint64_t bytes = 0;  // of the image
  std::string data;         // the machine's own, small: what restore() needs beside the image
  RaftId source;            // who holds the image; set where it is received
  // whose images the state stems from in turn, nearest first, while nobody has compared it
  std::vector<RaftId> copied_from;
};

class StateMachine {
 public:
  virtual ~StateMachine() = default;

  // Index of the newest entry whose effects survived the last stop: apply() begins behind it.
  virtual Index applied_index() const = 0;
  // Applies one entry. Deterministic: equal entries on equal states give equal states on all nodes. An error (disk
  // full, I/O, out of memory) means: nothing of it took effect; the engine stops applying and retries later.
  virtual Result<> apply(const Group& group) = 0;
  // An entry without effect on the application (a new leader's own entry, a membership change) took this index.
  virtual Result<> skip(Index index, Term term) = 0;
  // No more committed entries wait: a chance to flush what apply() left for batches.
  virtual void idle() {}
  // The last entry whose waiters have their results, if apply() goes on working after that. Any thread.
  virtual Index acknowledged_index() const { return {}; }

  // Holds the present state fast; cheap, no copy. It stays readable beside apply() until release().
  virtual Result<MachineSnapshot> snapshot() = 0;
  // A piece of its image: `size` bytes from `offset` on, fewer at the end. Errc::NotFound: released, or of another
  // start.
  virtual Result<std::string> read_image(std::uint64_t id, std::uint64_t offset, std::size_t size) = 0;
  virtual void release(std::uint64_t id) = 0;
  // The state turned out to be wrong: nothing more of any image that is held is handed out. Any thread.
  virtual void disown_snapshots() = 0;
  // Replaces the whole state by a snapshot, whose image lies complete and durable in the file `image`; the machine may
  // take the file. Empty: the state of a new cluster, without data. All or nothing, also when the process dies in it.
  virtual Result<> restore(const MachineSnapshot& snapshot, const std::string& image) = 0;
  // apply() could not do the entry at `stuck`; a later one of the committed log is shown. True: it says what to do with
  // it, try again.
  virtual bool look_ahead(const Group& later, Index stuck) { return (void)later, (void)stuck, false; }

  // How many entries of this state were applied with stopped statements, modulo 2^16 (supervisor.h).
  virtual std::uint16_t stopped_entries() const { return 0; }
  // The state contains a write that the cluster stopped. It must not be served until restore() has replaced it.
  virtual void diverged(const std::string& why) { (void)why; }
};

}  // namespace rq::raft
