// The databases in the data directory of a stopped node, for `rqlited doctor` and `rqlited recover`.
//
// Nothing here changes a file or needs the lock, but what is read while the node runs may look corrupt. Blocks.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "catalog/catalog.h"
#include "io/disk.h"
#include "store/recover.h"

namespace rq::ops {

// What one data directory holds.
struct StoredState {
  store::LogPosition position;
  Index poison;  // an entry that crashed the node too often to be tried again; 0: none
  Index skip;    // an entry that `recover -skip` has named and that is not applied yet; 0: none
  std::optional<std::string> quarantine;  // the reason
};
// Errors: a file is missing, unreadable or corrupt. The database file is checked only as far as its header.
Result<StoredState> read_stored_state(io::Disk& disk, const std::string& dir);

struct StoredDatabase {
  catalog::DatabaseId id;
  std::string name;  // its ID if neither the catalog nor database.json has the name
  std::string dir;
  std::optional<catalog::State> listed;  // in the catalog on this disk
  bool dropped = false;
  Result<StoredState> state;
};
// Sorted by name. `catalog`: null if it could not be read.
Result<std::vector<StoredDatabase>> read_stored_databases(io::Disk& disk, const std::string& node_dir,
                                                          const catalog::Catalog* catalog);

// Whether `dir` belongs to a database besides `main`, and is therefore not the data directory of a node.
bool is_database_directory(io::Disk& disk, const std::string& dir);

}  // namespace rq::ops
