// Finds the backup of one cluster or database among the files of a name, with and without a timestamp.
// Blocks on the place; errors are those of Place.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "archive/place.h"

namespace rq::archive {

struct BackupSearch {
  const char* label = kLabelDatabase;
  std::optional<std::string> value;  // of that label; empty: files without it; nullopt: all files
  std::int64_t until_ms = 0;
};
struct FoundBackups {
  std::optional<Stored> newest;  // that was made until then
  std::optional<Stored> later;   // without that: the oldest one
};
Result<FoundBackups> search_backups(Place& place, const std::string& name, const BackupSearch& search);

// By its label, or else by its name; 0 if neither has a time.
std::int64_t made_ms(const Stored& file, const std::string& name);

}  // namespace rq::archive
