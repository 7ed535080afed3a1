// What a node knows about each database of the cluster: the source of the series rqlite_database_*, of the blocks
// `database` and `databases` of /status, and thereby of doctor's findings. It has names, sizes, counters and the
// errors of background work, but no SQL and no rows. Plain values and pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/histogram.h"
#include "base/json_tree.h"
#include "ops/exposition.h"

namespace rq::ops {

// A copy that is open on this node. Counters start when it is opened.
struct CopySummary {
  bool leads = false, quarantined = false;
  std::string leader;  // empty: it knows none
  std::string error;   // why it has stopped replicating or applying entries
  std::int64_t bytes = 0, log_bytes = 0;
  std::int64_t applied_index = 0, lag_entries = 0, apply_running_seconds = 0;
  std::int64_t elections = 0, writes = 0, slow_queries = 0, transactions_open = 0;
  std::int64_t client_errors = 0, server_errors = 0;  // of SQL requests over HTTP
  Histogram::Snapshot request_times;                  // the same requests
  // Each is present if the feature is enabled, and empty while it works.
  std::optional<std::string> backup_error, history_error, verify_error, cdc_error;
  // Of `main`: why that feature cannot save the list of databases, if nothing else is wrong with it.
  std::string backup_catalog_error, history_catalog_error;
  std::int64_t backup_success_time = 0, unrestorable_seconds = 0, missing_files = 0;
  std::string history_damage;  // why some past states are not restorable
  std::int64_t verify_success_time = 0, verify_duration_ms = 0;
};

struct DatabaseSummary {
  std::string name, id, state;
  std::set<std::string> nodes;   // that should have a copy
  std::set<std::string> voters;  // the actual ones if it has a leader, otherwise the intended ones
  // The nodes of both sets that have stopped reporting to the leader of `main`. None: unknown.
  std::optional<std::set<std::string>> down;
  std::optional<std::string> leader;  // none: unknown; empty: it has none
  bool moving = false;
  std::optional<std::int64_t> bytes;
  std::int64_t max_bytes = 0;        // 0: no quota
  std::optional<std::string> error;  // present if this node has a copy, and empty while that works
  std::optional<CopySummary> copy;
};

struct ClusterSummary {
  std::vector<DatabaseSummary> databases;  // with `main`; empty if there is no other
  // These do not count `main`.
  std::int64_t count = 0, count_max = 0, open = 0, open_max = 0;
  std::set<std::string> unlisted;  // IDs of this node's directories that the catalog does not know
};

struct DatabaseFamily {
  std::string_view name;  // after rqlite_database_, without _total
  bool counter = false;
  std::string_view help;
  std::optional<std::int64_t> (*value)(const DatabaseSummary&) = nullptr;  // none: no sample
};
// All but `state`, which has a second label, and the histogram.
const std::vector<DatabaseFamily>& database_families();

// `with_totals`: also the number of databases and its limits. A family without samples is left out.
void put_database_metrics(Exposition& out, const ClusterSummary& cluster, bool with_totals);

void put_summary(JsonTree& tree, const DatabaseSummary& database);
void put_summary(JsonTree& tree, const ClusterSummary& cluster);

}  // namespace rq::ops
