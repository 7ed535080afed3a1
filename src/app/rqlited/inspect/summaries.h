// Collects ops::DatabaseSummary from the catalog and from the copies that are open on this node.
//
// Threads: any that may wait for the disk.
#pragma once

#include <mutex>
#include <optional>

#include "app/rqlited/part.h"
#include "ops/database_summary.h"

namespace rq::app {

// Reads the summary of one database's copy, which may close at any moment. A part that derives from it is found by
// summarize_cluster().
class CopyProbe {
 public:
  void attach(const Surroundings& around);
  void detach();  // before the database closes; waits for a running read
  [[nodiscard]] std::optional<ops::CopySummary> read_copy() const;  // none: not attached, or the store is not open

 private:
  mutable std::mutex mutex_;
  std::optional<Surroundings> attached_;
};

// The database of `around`, which is not `main`.
ops::DatabaseSummary summarize_database(const Surroundings& around, const CopyProbe& probe);
// `around` and `probe` are those of `main`. Without other databases nothing is read, and `databases` stays empty.
ops::ClusterSummary summarize_cluster(const Surroundings& around, const CopyProbe& probe);

}  // namespace rq::app
