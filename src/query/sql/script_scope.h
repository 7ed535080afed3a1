// Finds the tables that a request can change or depend on, by the names in its text and in the schema. That also works
// if its statements compile only after the earlier ones have run, as in a migration.
//
// Threads: the connection's. The result holds for the schema that the connection sees.
#pragma once

#include <optional>

#include "command/command.pb.h"
#include "sql/connection.h"
#include "sql/table_set.h"

namespace rq::sql {

// `written` has the tables that it defines, drops or may write, also through triggers and foreign keys. `used` adds the
// other side of their foreign keys, but not the tables that it only queries. Both can have names that are no tables.
// nullopt: it can affect any table, as VACUUM or a setting of the database does, or the schema cannot be read.
std::optional<TableLocks> scope_of_script(Connection& connection, const pb::Request& request);

}  // namespace rq::sql
