// Range: sums up writes that are interrupted by others that must be kept. A run is a sequence without such others.
//
// It collects the changed rows in two files whose paths begin with Options::runs. After the last run, call reverse()
// with the states around the whole range. Threads and errors: as in undo.h.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "undo/workspace.h"

namespace rq::undo {

class Range {
 public:
  explicit Range(Options options) : options_(std::move(options)) {}  // without the paths of states

  // Each takes a SQLite file with the state at that moment, and only reads it. It may be the file to which the run
  // writes, if that is in WAL mode: a read transaction keeps the earlier state. The very first file must remain.
  Result<> begin_run(const std::string& state);
  Result<> end_run(const std::string& state);

 private:
  Options options_;
  std::optional<Workspace> workspace_;  // during a run
};

}  // namespace rq::undo
