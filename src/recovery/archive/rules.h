// The decisions of automatic backups: whether one is due, what it is called, what it may replace, what retention
// removes and what "latest" restores. Pure functions of the files' names and labels (place.h).
//
// The invariant that they serve: no cluster's last good backup is replaced or removed. model_test.cc checks it.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "archive/config.h"
#include "archive/labels.h"
#include "archive/storage.h"
#include "base/clock.h"

namespace rq::archive {

struct DatabaseState {
  std::uint64_t index = 0;  // of the newest entry in the database
  // Changes with each write and is equal on all members. 0: unknown at present, 1: nothing was ever written.
  std::uint64_t chain = 0;
  std::uint64_t cluster = 0;
  std::string settings = {};   // the replicated settings that differ from the defaults; opaque here
  std::uint64_t database = 0;  // its ID; 0: `main`
  bool even_if_empty = false;  // the backups of other databases are found through this one
};

Metadata labels_of(const DatabaseState& state, const std::string& sha256, WallTime time);
std::string label(const StoredFile& file, const char* key);  // empty if it is missing
std::optional<WallTime> time_of(const StoredFile& file);
bool same_content(const StoredFile& a, const StoredFile& b);  // as far as size and labels can tell

// Whether `state` supersedes the file: the same cluster made it, and not at a later index. A later index means that
// this node is stale, for example because it was started from a copy of an old data directory.
bool is_own(const StoredFile& file, const DatabaseState& state);
// Whether a backup with these labels makes another one of `state` unnecessary.
bool holds(const Metadata& labels, const DatabaseState& state);
// How much of `interval` is left since the file was made. Zero if its time is unknown or in the future.
std::chrono::nanoseconds rest_of_interval(const StoredFile& file, std::chrono::nanoseconds interval, WallTime now);

// The name for a new timestamped backup. It sorts after `newest`, the newest existing one, even if a clock is wrong.
// It equals that name only if the same cluster made that file within the same second.
std::string next_name(std::string_view name, const std::optional<StoredFile>& newest, const DatabaseState& state,
                      WallTime now);

// Whether "latest" means the file without a timestamp rather than the newest one with a timestamp.
bool is_later(const StoredFile& plain, const StoredFile& newest_stamped);

// A running cluster that finds the backup of another one after its own leaves a file of this name. The other may be a
// restore drill, so its backups are not restored unless they are asked for by their timestamped names.
std::string conflict_name(std::string_view name, const std::string& own_cluster, const std::string& other_cluster);
std::string conflict_prefix(std::string_view name, const std::string& other_cluster);  // of any running cluster

struct RetentionInput {
  std::string name;               // without a timestamp
  std::vector<StoredFile> files;  // all timestamped ones with their labels, the newest first
  std::string uploaded;           // the file that was just written
  std::set<std::string> damaged;
  DatabaseState state;
  Keep keep;
  WallTime now;
};
struct RetentionPlan {
  std::vector<StoredFile> remove;  // the oldest first
  std::set<std::string> verify;    // before the removal: each is the only successor of another cluster's removed file
};
// Files without a cluster label count as one more cluster. Every cluster keeps its newest undamaged file. A number in
// `keep` does not apply to files that are labelled with another cluster.
RetentionPlan plan_retention(const RetentionInput& input);

}  // namespace rq::archive
