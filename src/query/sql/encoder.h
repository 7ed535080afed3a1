// Encoder: the interface through which results leave SQLite. An encoder decides what the bytes look like, and nothing
// else. ResultWriter steps the statement, applies the limits, separates the elements and describes them.
//
// An encoder only appends to the buffer that it is given and never reads what an earlier call wrote. All state of a
// result in progress is in its RowEncoder. So the caller may send and empty the buffer between any two calls, or
// continue later on another thread. There is one virtual call per row and none per value.
//
// Threads: an Encoder has no state and is used by all threads. A RowEncoder belongs to one prepared statement.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/result.h"
#include "command/outcome.h"
#include "sql/connection.h"
#include "sql/encoder_choice.h"

namespace rq::sql {

inline constexpr std::size_t kResultMax = std::size_t{1} << 30;  // of all results of one request

// Measures one statement for "time"; without a clock (no timings requested) it measures nothing.
class Stopwatch {
 public:
  Stopwatch() = default;
  explicit Stopwatch(const Clock& clock) : clock_(&clock), start_(clock.now()) {}
  static Stopwatch started(const Clock& clock, std::uint32_t render) {
    return (render & command::kTimings) != 0 ? Stopwatch(clock) : Stopwatch();
  }
  bool running() const { return clock_ != nullptr; }
  double seconds() const { return std::chrono::duration<double>(clock_->now() - start_).count(); }

 private:
  const Clock* clock_ = nullptr;
  SteadyTime start_;
};

// What a statement changed.
struct Effect {
  std::int64_t affected = 0;          // rows that the statement itself inserted, updated or deleted
  std::optional<std::int64_t> rowid;  // if it is an INSERT into a table with rowids
  command::Counters counters;         // of the connection: an earlier statement may have set them
};

// How much of the results of one request is encoded and kept.
struct ResultLimits {
  std::size_t bytes_max = kResultMax;  // a statement whose rows exceed it fails
  std::size_t bytes_kept = SIZE_MAX;   // what follows may be counted and dropped: nobody will read it
  // Bytes that find no room are counted and dropped too, so that no statement fails for what only this node lacks.
  bool ignores_lack_of_room = false;
};

// Where rows are encoded to: Outcome::results, which moves on to Outcome::spilled whenever it has grown to a chunk.
// Errors: Errc::TooLarge, when the limit is exceeded or there is no room in memory or on disk.
class RowOutput {
 public:
  RowOutput(command::Outcome& outcome, const ResultLimits& limits);

  std::string& text() { return outcome_.results; }  // append to it; any call below may empty it
  // Call it after each value.
  Result<> checkpoint() { return outcome_.results.size() < flush_at_ ? Result<>() : flush(); }
  // append_json_string() and append_base64() for values of any size. The end of the value is left in text().
  Result<> json_string(std::string_view value);
  Result<> base64(std::string_view value);

 private:
  Result<> flush();

  command::Outcome& outcome_;
  const ResultLimits& limits_;
  std::size_t flush_at_;     // size of text()
  const std::size_t slice_;  // of a large value
};

// Encodes the rows of one prepared statement: begin(), row() for each, end(). After an error or end(), begin() may
// follow again. `render` holds bits of command::Render.
class RowEncoder {
 public:
  virtual ~RowEncoder() = default;
  // Returns where the column list is in `out`. `has_row`: the statement is positioned on its first row.
  virtual command::Span begin(std::string& out, std::uint32_t render, bool has_row) = 0;
  // Encodes the current row, after a separator if it is not the first. Errors: those of `output`, and Errc::BadRequest
  // for a value that the format cannot represent.
  virtual Result<> row(RowOutput& output) = 0;
  // `more`: rows were left out.
  virtual void end(std::string& out, bool more, const Effect& effect, const Stopwatch& watch) = 0;
};

// Each function that takes `out` appends one element.
class Encoder {
 public:
  virtual ~Encoder() = default;

  // The result is cached with the statement until SQLite recompiles it or command::kQualifyColumns changes.
  virtual std::unique_ptr<RowEncoder> rows(sqlite3_stmt* statement, std::uint32_t render) const = 0;
  // The result of a statement whose rows are not returned.
  virtual void changes(std::string& out, std::uint32_t render, const Effect& effect, const Stopwatch& watch) const = 0;
  // The result of a statement that has no columns and changes no rows.
  virtual void nothing(std::string& out, std::uint32_t render, const Stopwatch& watch) const = 0;
  // `of_read`: the client expected rows.
  virtual void error(std::string& out, std::uint32_t render, const command::StatementError& error,
                     bool of_read) const = 0;
  // What is known about a statement that was compiled but not run.
  virtual void description(std::string& out, const Statement& statement) const = 0;

  // Whether clients can fetch the remaining rows of a result. Then command::max_rows_of() is the size of a chunk rather
  // than a limit, it applies only where the rest can be fetched, and StatementResult::all_rows is filled in.
  virtual bool has_cursors() const = 0;
};

// The JSON of the HTTP API (docs/reference/http.md#results).
const Encoder& json_encoder();

}  // namespace rq::sql
