// What all interactive transactions of a database share. Transactions owns it, and it outlives them.
//
// Threads: every member may be used from any.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "ledger/ledger.h"
#include "replica/replica.h"
#include "sql/read_pool.h"
#include "sql/statements.h"
#include "transaction/abandoned_writes.h"
#include "transaction/committer.h"
#include "transaction/gate.h"
#include "transaction/row_locks.h"
#include "transaction/slots.h"
#include "transaction/transaction_call.h"
#include "transaction/transaction_options.h"
#include "transaction/views.h"
#include "transaction/wal_limit.h"

namespace rq::transaction {

// What the store provides.
struct Surroundings {
  replica::Replica& replica;
  sql::ReadPool& pool;
  Gate& gate;
  RowLocks& row_locks;
  sql::Statements& statements;
  const Clock& clock;
  sql::EncoderChoice encoders;
  std::function<ledger::Registers()> settings;
  std::function<std::optional<Error>()> refuses;         // why nothing is served here
  std::function<std::optional<Error>()> refuses_writes;  // why nothing may be put into the log
  std::function<std::uint64_t()> wal_bytes;
  std::function<SteadyTime()> oldest_snapshot;  // of a consistency check or a transfer; max: none
  std::function<std::uint64_t()> record_bytes;  // as in executor::Status
  std::function<std::int64_t()> disk_room;
  std::function<Result<>()> checkpoint;  // called on the apply thread
  std::function<void(pb::Request request, SteadyTime begun, std::shared_ptr<executor::SqlWaiter> waiter)> propose;
  std::function<void(std::vector<Committer::Unit> units)> propose_batch;
  std::function<void(const TransactionCall& call, const command::Outcome& outcome)> ran;
};

struct TransactionCounts {
  std::atomic<std::int64_t> opened{0}, committed{0}, rolled_back{0}, timed_out{0}, lost{0}, busy{0}, moved{0};
  std::atomic<std::int64_t> refused{0};                  // shows a bug in the gate
  std::atomic<std::int64_t> conflicts{0}, fallbacks{0};  // of concurrent transactions
};

struct Ground : Surroundings {
  const TransactionOptions& options;
  Committer& committer;
  Views& views;
  WalLimit& wal_limit;
  AbandonedWrites& abandoned_writes;
  std::function<void(std::function<void()>)> soon;  // runs it on a thread that may be held up for a moment
  Slots slots{options.open_max, options.open_max_is_strict};
  SystemRng rng{};
  TransactionCounts counts{};
  // All writes that were acknowledged before this time have been applied here.
  std::atomic<SteadyTime> current_as_of{SteadyTime::min()};
  std::atomic<std::int64_t> schema_version{-1};  // that Views::set_schema() was last told
};

}  // namespace rq::transaction
