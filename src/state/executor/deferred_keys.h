// Keeps a load linear when child rows precede their parents (feature version 15).
//
// While a deferred foreign key is violated, SQLite searches the child tables for each new parent row, to update its
// count of violations. Without a usable index that is a full scan. So a load keeps that count at zero, and counts the
// violations once before it commits. Immediate constraints and the actions of foreign keys work as usual.
//
// Counting reads all child tables, so a load that is small for its database does this only after it has scanned about
// as much. Threads: that of the Writer. Errors: those of Writer::classify().
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/result.h"
#include "executor/writer.h"

namespace rq::executor {

// For one transaction.
class DeferredKeys {
 public:
  // After each successful write of a load.
  Result<> note_write(Writer& writer, const sql::Statement& statement, std::size_t script_bytes);
  // Whether COMMIT must fail. Also for a transaction that is not a load.
  Result<bool> violated(Writer& writer) const;

 private:
  std::uint64_t scanned_rows_ = 0;
  std::optional<std::int64_t> earlier_violations_;  // from before the transaction; none: SQLite's count is valid
};

}  // namespace rq::executor
