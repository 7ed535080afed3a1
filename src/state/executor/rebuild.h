// Keeps a table rebuild from deleting child rows (docs/sql.md#table-rebuilds).
//
// A migration copies a table, drops the original and renames the copy. If foreign keys are enforced, DROP TABLE runs
// the ON DELETE actions of the tables that refer to it. Migration tools turn foreign keys off first, but many drivers
// lose that PRAGMA with their connection. So a transaction that has replaced such a table cannot commit while child
// rows are missing. Outside a transaction, DROP TABLE is refused if a replacement is ready. Any other DROP TABLE
// behaves as in SQLite.
//
// The decisions are replicated (feature version 10): they depend only on the database, and not on a query plan.
// Threads: that of the Writer. Errors: the refusal, as Errc::Sql; otherwise those of Writer::classify().
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "executor/writer.h"

namespace rq::executor {

// A table whose DROP TABLE changes rows of `child`, through a foreign key that begins with `column`.
struct DroppedParent {
  std::string name, child, column;
  std::int64_t references = 0;  // values in that column before the drop
  bool sets_default = false;    // the action leaves their number as it is
  bool has_copy = false;        // a newer table has its rows, as after CREATE TABLE ... AS
  bool replaced = false;        // so this is a rebuild
  bool child_dropped = false;
};
using DroppedParents = std::vector<DroppedParent>;

// Before DROP TABLE, while foreign keys are enforced. Empty: it changes no other table.
Result<DroppedParents> examine_drop(Writer& writer, const std::string& table);
// Outside a transaction: whether the table may be dropped.
Result<> check_drop(const DroppedParents& drop);

// The following keep the list of a transaction. After DROP TABLE:
void note_drop(DroppedParents& dropped, std::string_view table, DroppedParents drop);
// After each statement that creates or alters a table:
enum class Arrival : bool { Created, Renamed };
Result<> note_arrival(Writer& writer, DroppedParents& dropped, Arrival arrival);
// After ROLLBACK TO, which may have brought rows back:
Result<> forget_restored(Writer& writer, DroppedParents& dropped);
// Before COMMIT. It fails like a deferred foreign key, so the transaction may stay open.
Result<> check_commit(Writer& writer, const DroppedParents& dropped);

}  // namespace rq::executor
