// Names with a time in front, which backups with `timestamp` get.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "archive/storage.h"
#include "base/clock.h"

namespace rq::archive {

// "dir/db.gz" at a time: "dir/20261123065511_db.gz", UTC.
std::string stamped(std::string_view name, WallTime time);
// When `file` was made from `name` by stamped(); nullopt: it wasn't.
std::optional<WallTime> stamp_of(std::string_view file, std::string_view name);

// Of a place's files those that belong to `name`, the newest first.
Result<std::vector<StoredFile>> stamped_files(Storage& place, std::string_view name,
                                          std::chrono::nanoseconds timeout = std::chrono::minutes(5));

}  // namespace rq::archive
