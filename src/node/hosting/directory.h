// The files of the databases besides `main`, in the node's data directory (docs/formats/catalog.md):
//
//   databases/ID/         an ordinary data directory, and database.json
//   trash/NAME-ID-TIME/   the same after a drop or a recovery, for 24 hours or until space is short
//
// Threads: any, but one at a time for each database; all calls wait for the disk.
// Crash behavior: a directory appears and disappears by one rename. remove_unfinished() removes what is left beside it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
#include "catalog/catalog.h"
#include "io/disk.h"

namespace rq::hosting {

// database.json
struct CopyFile {
  std::string name;
  std::uint32_t recovery = 0;
  bool learner = false;
  bool recovering = false;  // the log has yet to be given to `recovery`, which the next opening does
};

class DatabaseDirectory {
 public:
  DatabaseDirectory(io::Disk& disk, std::string data_dir) : disk_(disk), data_dir_(std::move(data_dir)) {}

  [[nodiscard]] std::string path_of(catalog::DatabaseId id) const;
  Result<std::vector<catalog::DatabaseId>> list() { return list_ending_in(""); }
  Result<> remove_unfinished();
  Result<CopyFile> read(catalog::DatabaseId id);  // Errc::Corrupt, Unsupported, and those of the disk
  Result<> write(catalog::DatabaseId id, const CopyFile& file);
  Result<> create(catalog::DatabaseId id, const CopyFile& file, RaftId raft_id, const std::string& node_id);
  Result<std::string> trash(catalog::DatabaseId id, const std::string& name, WallTime now);  // returns the new path
  Result<> remove(catalog::DatabaseId id);
  Result<> empty_trash(WallTime now, bool disk_is_short);  // of what has expired, or of all

 private:
  Result<std::vector<catalog::DatabaseId>> list_ending_in(std::string_view suffix);
  [[nodiscard]] std::string parent() const { return data_dir_ + "/databases"; }

  io::Disk& disk_;
  const std::string data_dir_;
};

}  // namespace rq::hosting
