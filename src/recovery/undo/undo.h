// Builds the SQL that reverses a write, or a range of writes, and keeps the later ones (docs/design/0035-undo.md).
//
// The input is three private SQLite files: the database before the write, after it, and at present. The first two give
// the changes. The SQL is rehearsed on the third, and repeats its checks when it is applied.
//
// Threads: one at a time. The files are modified, and are of no further use afterward or after a crash.
// Errors: Errc::Unsupported: the write cannot be reversed exactly, and the detail says why; Errc::BadRequest: an option
// names an unknown table; those of sql::Connection and of the sink.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "sql/connection.h"
#include "undo/trace.h"

namespace rq::undo {

struct Options {
  std::string before, after, present;  // paths
  std::string runs;                    // of a Range; empty: all changes from `before` to `after` are reversed
  std::string title;                   // one line, for the first comment of the script
  std::vector<std::string> skip_tables;
  bool skip_conflicts = false;                             // omit the rows in conflict instead of the whole script
  bool trust_keys = false;                                 // rows with the same key are the same row
  bool foreign_keys = false, case_sensitive_like = false;  // the cluster's settings
  std::uint32_t edition = 1;                               // of the database
  std::size_t examples = 0;                                // see example_rows()
  const sql::Cancellation* cancellation = nullptr;
  Trace* trace = nullptr;  // required: of all writes from `before` to `present`
};

struct ChangedRow {
  std::string change, row, values;  // "updated", "id=7", "price: 10 -> 0"
};

// What the write did to the rows of a table, and how many of them a later write prevents from being reversed.
struct TableSummary {
  std::string name;
  std::int64_t inserted = 0, updated = 0, deleted = 0, conflicts = 0;
  std::vector<ChangedRow> examples = {};
};

inline constexpr const char* kMayBeReplaced = "may have been replaced by a new row with this key";  // ends a reason
inline constexpr const char* kTrustKeysAdvice =
    "if these are the same rows, which were only updated, or rewritten by REPLACE or a migration, add -trust-keys; "
    "if they are new rows, that would give them the data of the old ones";
// What an error appends to the reason of a conflict; empty for most.
inline std::string advice_after(std::string_view reason) {
  return reason.ends_with(kMayBeReplaced) ? std::string("; ") + kTrustKeysAdvice : "";
}

struct Conflict {
  std::string table, row, reason;  // `row` is its key, such as "id=7"
};

struct Report {
  std::vector<TableSummary> tables;
  std::vector<std::string> other_changes;  // by the write, such as "dropped table orders"
  std::vector<Conflict> conflicts;
  std::vector<Conflict> warnings;  // rows that the script reverses although a later write repeated their values
  std::vector<std::string> notes;
  bool has_script = false;  // false: there are conflicts, or there is nothing to reverse
};

using Sink = std::function<Result<>(std::string_view)>;  // receives the script in pieces
Result<Report> reverse(const Options& options, const Sink& sink);

// Refuses unless the states `before` and `after`, which it only reads, have the same rows.
Result<> check_same_rows(Options options);

}  // namespace rq::undo
