// Finds the backup of one cluster or database among the files of a name, with and without a timestamp.
// Blocks on the place; errors are those of Storage.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "archive/labels.h"
#include "archive/storage.h"

namespace rq::archive {

struct BackupSearch {
  const char* label = kLabelDatabase;
  std::optional<std::string> value;  // of that label; empty: files without it; nullopt: all files
  std::int64_t until_ms = 0;
};
struct FoundBackups {
  std::optional<StoredFile> newest;  // that was made until then
  std::optional<StoredFile> later;   // without that: the oldest one
};
Result<FoundBackups> search_backups(Storage& place, const std::string& name, const BackupSearch& search);

// The last backup that another cluster made before the first one with this cluster label. Not one of a drill.
Result<std::optional<StoredFile>> backup_before_cluster(Storage& place, const std::string& name,
                                                        const std::string& cluster);

// By its label, or else by its name; 0 if neither has a time.
std::int64_t made_ms(const StoredFile& file, const std::string& name);

}  // namespace rq::archive
