// Creates the databases of an archived catalog in a new cluster, for -auto-restore and -history-restore.
//
// The leader of `main` does this before it loads `main`, and no database is loaded before that (procedure.h). So
// while `main` is untouched no client has seen restored data, and after a crash any leader can start over. Each entry
// names its source, which therefore does not change when the new cluster begins to archive.
//
// Threads: the one that restores `main`; the call blocks until it is done or `stopping` is set.
#pragma once

#include <atomic>
#include <string>
#include <vector>

#include "archive/catalog_files.h"
#include "catalog/service.h"
#include "database/node.h"

namespace rq::restore {

struct PlannedDatabase {
  archive::ListedDatabase listed;
  std::string source;  // catalog::Entry::restore_from; empty: it had no backup yet, and starts empty
};

// Returns when all of them are ready. Also drops what an interrupted restore of another point has left.
// Errors: Errc::NotLeader, Canceled; otherwise Errc::Io, and a retry continues.
Result<> create_databases(const std::vector<PlannedDatabase>& plan, database::Node& node, store::Store& store,
                          catalog::Service& databases, const std::atomic<bool>& stopping);

}  // namespace rq::restore
