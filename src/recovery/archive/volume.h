// Volume: the file system that holds a directory of backups or history. While it is not mounted, the same path leads to
// the node's own disk, where nothing must be written, and whose emptiness says nothing about the archive.
//
// The mount point is learned when the directory is first opened. With a record file it is also known after a restart.
// Threads: any. Calls block for as long as the file system does. Errors: Errc::Io, NoSpace.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/result.h"

namespace rq::archive {

class Volume {
 public:
  // Both paths are absolute. `record` is in the node's data directory; empty: nothing is stored.
  explicit Volume(std::string root, std::string record = {}) : root_(std::move(root)), record_(std::move(record)) {}

  enum class IfMissing : std::uint8_t { Fail, Create };
  Result<> open(IfMissing if_missing);
  Result<> check();  // the volume is mounted, and the directory exists
  [[nodiscard]] const std::string& root() const { return root_; }
  Result<std::string> mount_point();  // as last learned; empty: the root file system

 private:
  Result<> check_mounted();
  void remember(const std::string& mount_point);

  const std::string root_, record_;
  std::mutex mutex_;                        // guards mount_point_ and the record file
  std::optional<std::string> mount_point_;  // nullopt: the record is not read yet; empty: the root file system
};

// By the clock of the file system; zero if that cannot be determined.
WallTime modification_time(const std::string& path);
WallTime modification_time(const struct stat& status);

}  // namespace rq::archive
