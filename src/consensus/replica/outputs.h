// Outputs: what a Driver has its shell do (Replica, or a simulator), and the values that go along.
//
// Everything is called on the thread that runs the Driver, in the order in which it is to happen. Nothing here may call
// the Driver back: answers come later, as inputs of their own.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"
#include "raft/engine.h"
#include "raft/state_machine.h"
#include "replica/membership.h"
#include "wal/log.h"

namespace rq::replica {

using ReadDone = std::function<void(Result<Index>)>;
// A committed entry on its way to the state machine. A null payload in a Normal entry: read it from the log.
struct ApplyItem {
  raft::Entry entry;
  std::vector<std::shared_ptr<raft::Waiter>> waiters;  // empty, or one for each proposal
};

struct PersistItem {
  std::uint64_t ready_number = 0;  // 0: nobody waits
  std::uint64_t engine = 0;        // which engine's Ready it is: goes back with persisted()
  std::vector<raft::Entry> entries;
  std::optional<raft::HardState> hard_state;
  std::optional<wal::SnapshotMark> snapshot;
  std::optional<wal::Membership> membership;
  bool must_sync = false;
};

// A read that waits for an index to be applied. A query waits for it only until `patient_until`, and from then on for
// `sufficient` (docs/design/0032-slow-networks.md).
struct TimedRead {
  ReadDone done;
  SteadyTime deadline;
  bool is_query = false;
  SteadyTime patient_until = SteadyTime::max();
  Index sufficient;

  bool may_run(Index index, Index applied, SteadyTime now) const {
    return applied >= index || (now >= patient_until && applied >= sufficient);
  }
};

class Outputs {
 public:
  virtual ~Outputs() = default;
  virtual void persist(PersistItem&& item) = 0;
  // Persists and waits; membership changes are rare, and must be durable before they are acted on.
  virtual Result<> persist_now(PersistItem&& item) = 0;
  virtual void send(std::vector<raft::Message>&& messages) = 0;
  virtual void apply(std::vector<ApplyItem>&& items) = 0;
  // A received snapshot is in the log, durably. Then: Driver::restored().
  virtual void restore(raft::SnapshotDescriptor&& descriptor) = 0;
  // A member needs a snapshot: hold the state machine's present state fast, behind all that was handed over. Then:
  // Driver::snapshot_made(). release_snapshot(): nobody needs it any more.
  virtual void make_snapshot() = 0;
  virtual void release_snapshot(std::uint64_t id) = 0;
  // Call `done` of each once it may run, or its time is up.
  virtual void reads(Index index, std::vector<TimedRead>&& reads) = 0;
  virtual void fetch(const raft::FetchRequest& request) = 0;  // then: Driver::fetched()
  virtual void membership(const MembershipRecord& record, const raft::ConfState& conf, Index index) = 0;
  virtual void role(const raft::Status& status) = 0;  // role, leader or term changed
};

}  // namespace rq::replica
