// Checks the foreign keys that reference a dropped table, in edition 2 (docs/develop/sql.md#table-rebuilds).
//
// There, DROP TABLE neither runs the actions of these keys nor counts their violations, so that a migration can replace
// the table. Its commit fails unless the replacement has every referenced row. For edition 1, see rebuild.h.
//
// A drop that was rolled back to a savepoint is still checked. The result depends only on the database and the
// statements. Threads: that of the Writer. Errors: the violation, as Errc::Sql; otherwise those of Writer::classify().
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "base/result.h"
#include "executor/writer.h"

namespace rq::executor {

// For one transaction, or one statement in autocommit mode.
class DroppedTables {
 public:
  // After a statement that has dropped or altered `table`, while foreign keys were enforced.
  Result<> note_schema_change(Writer& writer, const std::string& table, std::string_view statement);
  void note_write(const Writer& writer);  // after any write, also one that has failed

  // Whether check() replaces SQLite's count of deferred violations.
  [[nodiscard]] bool checks_all_keys() const { return checks_all_keys_; }
  Result<> check(Writer& writer) const;  // before the commit

 private:
  std::set<std::string> parents_;  // in lower case, with the later names of their replacements
  bool checks_all_keys_ = false;
};

}  // namespace rq::executor
