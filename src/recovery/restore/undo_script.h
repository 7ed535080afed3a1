// UndoScript: applies the file of `history undo` on the leader, in a session, as the shell's -f would.
//
// Threads: one worker; the calls block. Crash behavior: the script is one transaction.
#pragma once

#include <string>

#include "base/memory_budget.h"
#include "database/node.h"
#include "io/disk.h"

namespace rq::restore {

class UndoScript {
 public:
  // Reserves the memory of the write. Errors: Errc::TooLarge, Errc::Busy, and those of the disk.
  static Result<UndoScript> read(io::Disk& disk, const std::string& path);

  struct Applied {
    Index index;
    std::string skipped = "[]";  // JSON: the rows that came into conflict after the script was written
  };
  // As the request's user, with its cancel key. Each error has its effect. Errc::Sql: a check of the script failed.
  Result<Applied> apply(database::Node& node, const pb::HistoryRequest& request) &&;

 private:
  UndoScript() = default;

  std::string sql_;
  MemoryBudget::Reservation memory_{process_budget(), MemoryBudget::Use::Work};
};

}  // namespace rq::restore
