// The files of -auto-backup and -auto-restore (docs/reference/backups.md): JSON with variables of the environment.
//
// Errors: Errc::BadRequest, the detail says what is wrong and with which key. Keys count whatever their case; unknown
// ones are named in `remarks`. Pure, but for reading the file.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "archive/storage_guard.h"
#include "archive/volume.h"
#include "base/clock.h"
#include "base/result.h"

namespace rq::archive {

// Where one file is, or a row of them with times in front of their names.
struct Target {
  std::string type;                            // "s3", "gcs", "azure" or "file"
  std::map<std::string, std::string> options;  // see objects/src/options.rs; of "file": "dir"
  std::string name;                            // "backups/db.sqlite3.gz"; of "file" without the directory
  std::shared_ptr<Volume> volume = nullptr;    // of "file", shared by all that a node opens there; may be null
  std::optional<bool> shared = {};             // whether all nodes must reach the same storage; nullopt: not stated
  std::shared_ptr<StorageGuard> guard = nullptr;  // of a node's jobs; may be null

  // For people: "s3://bucket/backups/db.sqlite3.gz".
  std::string shown(std::string_view file_name) const;
};

// How many files with a time in their name stay.
struct Keep {
  std::optional<std::size_t> files;
  std::optional<std::chrono::nanoseconds> age;
  bool all() const { return !files && !age; }
};

struct BackupConfig {
  Target target;
  std::chrono::nanoseconds interval{0};
  bool compress = true;
  bool timestamp = false;
  bool vacuum = false;
  Keep keep;
  std::vector<std::string> remarks;
};

struct RestoreConfig {
  Target target;
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);  // of the whole download
  bool continue_on_failure = false;
  bool continue_if_missing = false;  // only if the place can be read and has no backup under this name
  bool latest = false;               // the newest backup under this name, with or without a timestamp
  std::vector<std::string> remarks;
};

// The file of -history. Unknown keys are errors here: a misspelled "key_file" would leave the archive unencrypted.
struct HistoryConfig {
  Target target;  // its name is a prefix without a final "/"; in a directory it may be empty
  std::chrono::nanoseconds interval = std::chrono::seconds(1);
  std::chrono::nanoseconds keep = std::chrono::days(30);
  std::string key_file;  // age identities; empty: no encryption
  std::string database;  // not from the file: whose archive is meant (database_places.h); empty: that of `main`
  std::vector<std::string> remarks;

  std::string location() const;  // for messages: "s3://bucket/prefix" or "/mnt/history"
};

using Environment = std::function<const char*(const char* name)>;  // std::getenv

// `file`: its bytes, in any encoding that text::decode() knows by itself.
Result<BackupConfig> parse_backup_config(std::string_view file, const Environment& environment);
Result<RestoreConfig> parse_restore_config(std::string_view file, const Environment& environment);
Result<HistoryConfig> parse_history_config(std::string_view file, const Environment& environment);

}  // namespace rq::archive
