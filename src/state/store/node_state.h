// NodeState: what this node reports about its copy of one database. /status, /metrics, the findings and the console
// render it. A value, from Store::state(); any thread.
//
// The fields are read one after another, so they are not a snapshot of one moment.
#pragma once

#include "store/store.h"
#include "transaction/transactions.h"

namespace rq::store {

// How much Store::state() reads. Each level includes the one before; the fields of later levels keep their defaults.
enum class Detail : std::uint8_t { Memory, Files, Full };

struct NodeState {
  enum class Role : std::uint8_t { Leader, Follower, Candidate, Shutdown };
  static constexpr std::array<std::string_view, 4> kRoleNames = {"Leader", "Follower", "Candidate", "Shutdown"};

  // These two are live counters, and valid as long as the store.
  const replica::Stats& raft_stats;
  const ReadTimes& read_times;

  replica::View view;
  RaftStatus raft;
  executor::Status apply;
  transaction::Transactions::Stats transactions;
  // When its leader sealed the newest entry that this process has applied, and when it was applied; 0: there is none.
  WallTime last_appended, last_applied;
  std::optional<std::string> quarantine_reason;
  std::optional<Error> divergence;  // Integrity::writes_refused()
  bool log_is_full = false;
  std::int64_t slow_requests = 0;

  // Detail::Files, which may wait for the disk.
  Keeper::Facts snapshot;
  std::uint64_t file_bytes = 0, wal_file_bytes = 0;
  WallTime modified;  // the later of both files

  // Detail::Full, which also queries SQLite.
  DatabaseFacts database;
  sql::ReadPool::Stats read_pool;
  Scrubber::State scrub;
  std::pair<Index, std::uint64_t> chain;  // ChainRing::newest()
  transaction::ExclusiveUses::Counts exclusive_locks{};

  [[nodiscard]] Role role() const;
  [[nodiscard]] std::string_view role_name() const { return kRoleNames.at(static_cast<std::size_t>(role())); }
  [[nodiscard]] Index last_index() const { return std::max(view.last_index, raft.commit); }
};

}  // namespace rq::store
