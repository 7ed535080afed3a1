// libSQL's ALTER TABLE t ALTER COLUMN c TO <column definition>, which SQLite's parser does not know
// (docs/develop/sql.md).
//
// libSQL only replaces the definition in the schema. We also keep the rows consistent with it, or refuse:
//   - rows that are older than the column (ADD COLUMN) keep the default that they showed;
//   - values get the storage class of the new type, if they could be converted back;
//   - indexes follow a new affinity or collation;
//   - the rows satisfy NOT NULL, CHECK and the types of a STRICT table.
// Messages are replicated data.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sql/connection.h"

namespace rq::sql {

struct AlterColumn {
  std::string table, column;
  std::string definition;  // as written, beginning with the name
  // A form of SQLite's own that names the same column. It is compiled, so that authorizers see an ALTER TABLE and
  // SQLite checks the names, but never run.
  std::string stand_in;
  std::size_t bytes = 0;  // of the statement in the text, with its semicolon
};

// The first statement of the text, if it has this form. The definition is not checked yet. Pure.
std::optional<AlterColumn> parse_alter_column(std::string_view sql);

struct AlterOutcome {
  int code = SQLITE_OK;    // SQLite's extended result code
  std::string message;     // of an error
  bool converted = false;  // values have another storage class than before
};

// When all rows are read to check the table's constraints.
enum class RowCheck : std::uint8_t {
  Always,    // so a row that already violates one fails the statement
  IfNeeded,  // only if the new definition could reject a row that the old one accepts
};

// Atomic, within a savepoint of its own; it leaves the connection's counters and settings as they were. It runs
// statements that the authorizer must allow, and rewrites rows, which the preupdate hook must ignore.
AlterOutcome alter_column(Connection& connection, const AlterColumn& alter, RowCheck check = RowCheck::IfNeeded);

}  // namespace rq::sql
