// The one rule for how long an interactive transaction may wait and run (docs/reference/limits.md#time-limits). Pure.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "command/command.pb.h"
#include "transaction/gate.h"
#include "transaction/transaction_options.h"

namespace rq::transaction {

// What the rule depends on. It changes with the requests of a transaction.
struct Profile {
  bool is_driver = false;  // it numbers its requests
  bool is_read_committed = false;
  bool may_yield = false;  // a driver says so; it has the option replay=off otherwise
  bool is_import = false;
  std::uint32_t busy_timeout_ms = 0, migration_timeout_ms = 0;  // 0: not set

  void follow(const pb::Session& session);  // the options of its next request
};

struct Allowance {
  std::chrono::nanoseconds lifetime{0};
  std::chrono::nanoseconds write_timeout{0};  // of one statement; 0: none
  Gate::Wait lock;
  std::chrono::nanoseconds row_wait{0};  // for a row lock; 0: until its holder ends
  // It waits for one of -tx-max-open instead of being refused, and for a write that a new leader has inherited. Time
  // spent waiting is not part of its lifetime.
  bool queues = false;
  bool yields = false;        // while it is idle and has not written, it gives up the write lock instead of its life
  bool is_migration = false;  // it locks the whole database, and may use all free disk space
  bool is_extended = false;   // each of its requests cancels its earlier idle time
  bool outlasts_wal_limit = false;  // while it has the write lock
};

Allowance allowance_of(const Profile& profile, const TransactionOptions& options);

// Whether a transaction that has sent so much counts as an import. `rows`: changed, or else statements that write.
bool is_import(std::int64_t rows, std::size_t statement_bytes, const TransactionOptions& options);

}  // namespace rq::transaction
