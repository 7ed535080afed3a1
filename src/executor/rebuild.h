// Keeps a table rebuild from deleting child rows (docs/sql.md#table-rebuilds).
//
// A migration copies a table, drops the original and renames the copy. If foreign keys are enforced, DROP TABLE runs
// the ON DELETE actions of the tables that refer to it. Migration tools turn foreign keys off first, but many drivers
// lose that PRAGMA with their connection. So a DROP TABLE that would run such an action is refused if a replacement
// is ready, and its transaction is rolled back if one appears afterwards. Any other DROP TABLE behaves as in SQLite.
//
// The decisions are replicated (feature version 10): they depend only on the database, and not on a query plan.
// Threads: that of the Writer. Errors: the refusal, as Errc::Sql; otherwise those of Writer::classify().
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "executor/writer.h"

namespace rq::executor {

// A table whose DROP TABLE changes rows of another one.
struct DroppedParent {
  std::string name, child;
  bool has_copy = false;  // a newer table has its rows, as after CREATE TABLE ... AS
};

// Before DROP TABLE, while foreign keys are enforced. nullopt: it changes no other table.
Result<std::optional<DroppedParent>> check_drop(Writer& writer, const std::string& table);

// The tables that a transaction has dropped, and that do not exist again.
using DroppedParents = std::vector<DroppedParent>;

// After each statement that creates or alters a table. After an error the caller rolls the transaction back.
enum class Arrival : bool { Created, Renamed };
Result<> check_replacement(Writer& writer, DroppedParents& dropped, Arrival arrival);
// After ROLLBACK TO, which may have brought some back.
Result<> forget_existing(Writer& writer, DroppedParents& dropped);

}  // namespace rq::executor
