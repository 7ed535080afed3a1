// Counts the violations of foreign keys in the main database. Threads: the connection's.
#pragma once

#include <cstdint>
#include <functional>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

// Skips tables with a "foreign key mismatch", which SQLite cannot check. `classify` gets any other failure with its
// result code, and returns the error to report.
Result<std::int64_t> count_violations(Connection& connection,
                                      const std::function<Error(int code, const Error& error)>& classify);

}  // namespace rq::sql
