// DryDisk: reads through another disk, and discards every change as if it had succeeded. Code that repairs what it
// opens, such as the Raft log, can inspect a directory through it without touching a file and without the lock.
//
// Threads: as io::Disk. A discarded write is not visible to later reads, and a missing file is not created.
#pragma once

#include "io/disk.h"

namespace rq::ops {

class DryDisk final : public io::Disk {
 public:
  explicit DryDisk(io::Disk& disk) : disk_(disk) {}

  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode mode) override;
  Result<std::vector<std::string>> list(const std::string& dir) override { return disk_.list(dir); }
  Result<bool> exists(const std::string& path) override { return disk_.exists(path); }
  Result<std::uint64_t> free_bytes(const std::string& dir) override { return disk_.free_bytes(dir); }
  Result<> remove(const std::string& /*path*/) override { return {}; }
  Result<> remove_dir(const std::string& /*path*/) override { return {}; }
  Result<> rename(const std::string& /*from*/, const std::string& /*to*/) override { return {}; }
  Result<> make_dirs(const std::string& /*dir*/) override { return {}; }
  Result<> sync_dir(const std::string& /*dir*/) override { return {}; }

 private:
  io::Disk& disk_;
};

}  // namespace rq::ops
