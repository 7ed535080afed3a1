// What a SQL request came to, and its JSON form (docs/reference/http.md#results). Pure.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "command/command.pb.h"

namespace rq::command {

// How results are written; bits of pb::Request::render.
enum Render : std::uint32_t {
  kTimings = 1,
  kAssociative = 2,
  kBlobArray = 4,
  kQualifyColumns = 8,
  kRaftIndex = 16,
  kPretty = 32,
};

// What last_insert_rowid(), changes() and total_changes() say: they belong to the connection that writes.
struct Counters {
  std::int64_t last_insert_rowid = 0, changes = 0, total_changes = 0;
  bool operator==(const Counters&) const = default;
};

// Why a statement failed.
struct StatementError {
  int code = 0;            // SQLite's extended result code; 0 if the error is not SQLite's
  bool compiling = false;  // false: while it was running
  std::string message;
};

// A range of bytes in Outcome::results.
struct Span {
  std::size_t begin = 0, size = 0;
};

// What one element of Outcome::results says, for code that acts on it without parsing it.
struct StatementResult {
  Span encoded;  // the whole element, without the separating comma
  std::optional<StatementError> error;
  std::int64_t affected = 0;          // rows that the statement itself inserted, updated or deleted
  std::optional<std::int64_t> rowid;  // last_insert_rowid() after an INSERT
  bool more = false;                  // rows were left out (max_rows_of)
  Span columns;                       // the encoded column list
  std::vector<Span> rows;             // each encoded row, if the format can send rows one by one
};

struct Outcome {
  std::string results;           // the elements of "results", comma separated, compact JSON; made where the SQL ran
  std::string error;             // top-level error; then results are not shown
  std::uint64_t raft_index = 0;  // 0: did not go through the log
  std::chrono::nanoseconds elapsed{0};
  std::uint32_t failed = 0;  // statements whose result is an error; for counters only
  bool other_request = false;  // nothing was done: the key of pb::Request::once is that of another request
  // The rest is filled in only for a request with pb::Request::session.
  std::vector<StatementResult> statements;  // one for each element of `results`
  int error_code = 0;                       // SQLite's extended result code for `error`, if it has one
  std::optional<Counters> counters;         // after the request, if it ran in the log
};

// The whole answer body. `sequence_number` only for queued writes.
std::string render_body(const Outcome& outcome, std::uint32_t render,
                        std::optional<std::int64_t> sequence_number = std::nullopt);

}  // namespace rq::command
