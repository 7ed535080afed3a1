// Keeps a table rebuild from deleting child rows in edition 1 (docs/develop/sql.md#table-rebuilds).
//
// A migration copies a table, drops the original and renames the copy. If foreign keys are enforced, DROP TABLE runs
// the ON DELETE actions of the tables that refer to it. Migration tools turn foreign keys off first, but many drivers
// lose that PRAGMA with their connection. So a transaction or request that has replaced such a table fails if it leaves
// rows missing. Any other DROP TABLE behaves as in SQLite.
//
// The decisions are replicated: they depend only on the database and the statements, and not on a query plan. Feature
// versions 10 to 14 only count the rows of direct children, and outside a transaction they decide before the drop.
// Threads: that of the Writer. Errors: the refusal, as Errc::Sql; otherwise those of Writer::classify().
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "executor/writer.h"

namespace rq::executor {

// A table whose DROP TABLE changes rows of `child`, through a foreign key that begins with `column`.
struct DroppedParent {
  enum class Action : std::uint8_t { Cascade, SetNull, SetDefault };

  std::string name, child, column;
  std::string referenced;       // by that key: `name`, or a table that the deletion cascades through
  std::int64_t references = 0;  // values in that column before the drop
  Action action = Action::Cascade;
  bool has_copy = false;  // a newer table has its rows, as after CREATE TABLE ... AS
  bool replaced = false;  // so this is a rebuild
  bool child_dropped = false;

  // The rest is used from feature version 15 on.
  bool autocommit = false;  // the drop was outside a transaction
  std::string child_copy;   // then: a table from which a later request can restore the child's rows
  std::string child_now;    // the child's name after any renames
  bool child_read = false;  // by a write after the drop, so a successor may lack the same rows
  bool child_cleared = false;
  bool child_refilled = false;  // from a copy
};

// The drops of one request, or of one interactive transaction.
class DroppedParents {
 public:
  using Drop = std::vector<DroppedParent>;

  // Before DROP TABLE, while foreign keys are enforced. Last: in autocommit mode, as the request's last statement.
  enum class Place : std::uint8_t { Transaction, Autocommit, Last };
  static Result<Drop> examine_drop(Writer& writer, const std::string& table, Place place);
  static Result<> check_drop(Writer& writer, const Drop& drop, Place place);

  // After a statement has succeeded.
  Result<> note_drop(Writer& writer, const std::string& table, Drop drop);
  enum class Arrival : bool { Created, Renamed };
  Result<> note_arrival(Writer& writer, Arrival arrival);  // it has created or altered a table
  Result<> note_write(Writer& writer, const char* sql);    // any write

  // Depth 0 is the transaction.
  void savepoint(std::size_t depth);
  Result<> rolled_back_to(Writer& writer, std::size_t depth);
  void end_transaction(bool committed);

  // Before COMMIT. It fails like a deferred foreign key, so the transaction may stay open.
  Result<> check_commit(Writer& writer) const;
  // After the last statement, for the drops outside a transaction. If it fails, the caller undoes the whole request.
  Result<> check_request(Writer& writer) const;

 private:
  Drop parents_;
  std::vector<Drop> savepoints_;  // parents_ as of each depth
};

}  // namespace rq::executor
