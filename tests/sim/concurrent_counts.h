// How often concurrent transactions took each of their paths. A path that no seed takes is not tested.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace rq::sim {

class ConcurrentCounts {
 public:
  enum Path : std::uint8_t {
    Committed,
    SharedBatch,
    UnchainedBatch,
    Conflict,
    SchemaConflict,
    Fallback,
    Yield,
    FailedStatement,
    Overtaken,
    RefusedProposal,
    LostPredecessor,
    RowCommit,  // this and the following ones need Settings::row_locks
    IndexCommit,
    RepeatedRun,
    Deadlock,
    ExclusiveLock,
    SerialCommit,
    GaveWay,
    Trial,
    Recompiled,
    SingleMigration,
    MigrationCommit,
  };
  static constexpr std::array<std::string_view, MigrationCommit + 1> kNames = {
      "committed by the committer",
      "batches of several units",
      "batches under older apply rules",
      "conflicts",
      "schema conflicts",
      "fallbacks to locking",
      "yields of the write lock",
      "statements that failed on a constraint",
      "units overtaken by a status request",
      "refused proposals",
      "units without effect because of their predecessor",
      "commits with row locks",
      "of these, with changes of the full-text index",
      "runs with row locks that were repeated",
      "deadlocks",
      "upgrades to the exclusive lock",
      "serial commits beside row locks",
      "serial transactions that gave way",
      "single writes with a trial run",
      "single writes that were compiled again",
      "single schema changes beside row locks",
      "committed migrations beside row locks",
  };

  std::uint64_t& operator[](std::size_t path) { return counts_[path]; }
  std::uint64_t operator[](std::size_t path) const { return counts_[path]; }

 private:
  std::array<std::uint64_t, kNames.size()> counts_{};
};

}  // namespace rq::sim
