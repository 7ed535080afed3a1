// Finds the indexes that would end the full scans of a statement, including those of its triggers and foreign keys
// (docs/design/0038-activity-record.md#index-advice).
//
// It tries indexes on an empty copy of the schema in memory, and lets SQLite's query planner judge them. It never runs
// the statement, and reads no rows of the database.
//
// Threads: any that may block.
#pragma once

#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "sql/connection.h"

namespace rq::activity {

// The statements that recreate the schema of `database` and the results of its last ANALYZE. Errors: those of a query.
Result<std::vector<std::string>> schema_script(sql::Connection& database);

struct AdviceOptions {
  const Clock& clock;
  SteadyTime deadline;
  bool foreign_keys = false;
};

// CREATE INDEX statements, each of which improves the plan of `sql`; none if no index on columns does. `sql` must be a
// query or a data change. Errc::Sql: it does not compile, for example because it needs an extension. Errc::Timeout.
Result<std::vector<std::string>> advise_indexes(const std::vector<std::string>& schema, const std::string& sql,
                                                const AdviceOptions& options);

}  // namespace rq::activity
