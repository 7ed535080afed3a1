// Makes the indexes of a database file from elsewhere agree with their tables, as this SQLite computes them.
//
// They differ if the file was copied during a write, or if its program had another lower(), NOCASE or logarithm.
// Queries then miss rows without an error. Two kinds of index are left as they are: one that needs a function or
// collation which this process lacks, and one that is correct under PRAGMA case_sensitive_like.
//
// Threads: any; it reads every index and blocks. Crash: each index is rebuilt in a transaction of its own.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

struct IndexRepair {
  bool modified = false;             // also by rebuilding an index that could not be verified
  std::vector<std::string> rebuilt;  // those that were wrong
  std::string problem;               // why a wrong index is still wrong; empty: there is none

  [[nodiscard]] std::string warning() const;  // empty: no index was wrong
};

// The file has passed check_soundness(), and nobody else uses it. It is not synced.
// Errors: Errc::Canceled, Corrupt, NoSpace, Io, Internal.
Result<IndexRepair> repair_indexes(const OpenOptions& file, const Budget& budget);

}  // namespace rq::sql
