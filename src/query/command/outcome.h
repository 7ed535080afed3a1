// What a SQL request came to, and its JSON form (docs/reference/http.md#results).
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/rope.h"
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

// StatementError::code when results are too large or were lost: an extended code of our own for SQLITE_TOOBIG.
inline constexpr int kResultTooLarge = 18 | (0x7f << 8);

// Why a statement failed.
struct StatementError {
  int code = 0;            // SQLite's extended result code; 0 if the error is not SQLite's
  bool compiling = false;  // false: while it was running
  std::string message;
  int offset = -1;       // of the token that did not compile, in bytes of the statement; -1: none
  std::size_t line = 0;  // where the statement begins in the text of a load, from 1; 0: not reported
  // Only its result could not be encoded: the statement ran to its end in the log, and the request continued.
  bool took_effect = false;
};

// A range of bytes in the results of an Outcome: `spilled`, followed by `results`.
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
  Span all_rows;                      // the encoded rows and the commas between them, if the format has cursors
};

// What statistics need to know about one element of Outcome::results.
struct Tally {
  bool failed = false;
  bool too_long = false;   // it stands for rows that were given up after they exceeded what an idempotency key stores
  std::uint32_t scanned = 0;  // steps of full scans; it may differ between nodes
  std::uint64_t rows = 0;  // changed, or else returned
};

// A list that holds its first item without an allocation, since most requests have one statement.
class Tallies {
 public:
  std::size_t size() const { return first_ ? 1 + rest_.size() : 0; }
  Tally operator[](std::size_t i) const { return i == 0 ? first_.value_or(Tally()) : rest_[i - 1]; }
  void push_back(const Tally& tally) { first_ ? rest_.push_back(tally) : void(first_ = tally); }
  void pop_back() { rest_.empty() ? first_.reset() : rest_.pop_back(); }

 private:
  std::optional<Tally> first_;
  std::vector<Tally> rest_;
};

struct Outcome {
  std::string results;           // the elements of "results", comma separated, compact JSON; made where the SQL ran
  std::string error;             // top-level error; then results are not shown
  std::uint64_t raft_index = 0;  // 0: did not go through the log
  std::chrono::nanoseconds elapsed{0};
  std::uint32_t failed = 0;  // elements of `results` that are errors
  bool other_request = false;  // nothing was done: the key of pb::Request::once is that of another request
  Tallies tallies;             // one for each element that was encoded for this request
  // The rest is meaningful only for a request with pb::Request::session.
  std::vector<StatementResult> statements;  // one for each element of `results`
  int error_code = 0;                       // SQLite's extended result code for `error`, if it has one
  std::optional<Counters> counters;         // after the request, if it ran in the log
  // The start of large results; `results` has only what follows it. Whoever may get large results uses take_results().
  Rope spilled;
  bool vacuum_deferred = false;  // the request has a VACUUM, which the leader still has to run as an entry of its own
  std::string warning;           // shown beside the results
  WriteEffect error_effect = WriteEffect::Unknown;  // of a request with `error`
  std::int64_t wall_ms = 0;  // what `now` was in an interactive transaction with pb::Session::seed; 0: nothing ran
  std::string row_choices = {};  // in the same case: pb::RowChoices
  bool rolled_back = false;  // the request is one transaction, or left one open, and that was rolled back
};

inline std::size_t results_size(const Outcome& outcome) { return outcome.spilled.size() + outcome.results.size(); }
// Moves all bytes of the results out of `outcome`. Its spans refer to them. No I/O.
Rope take_results(Outcome& outcome);
// Moves all bytes into Outcome::results. Blocks and may fail like Rope::read().
Result<> gather_results(Outcome& outcome);
// Replaces the results by an error which says that the request was executed, and why they are missing.
void replace_lost_results(Outcome& outcome, const Error& why);
// Does that if some of their bytes were lost (Rope::intact()). Call it before an outcome leaves for its client.
void report_lost_results(Outcome& outcome);

// A place between two elements of Outcome::results. The functions below keep `results`, `failed`, `tallies` and
// `statements` consistent with each other, and leave the other fields alone.
struct Mark {
  std::size_t bytes = 0, elements = 0;
};
inline Mark end_of(const Outcome& outcome) { return {results_size(outcome), outcome.tallies.size()}; }
// Removes the elements after `mark`.
void truncate(Outcome& outcome, Mark mark);
// Appends the elements of `from`: all, or those between two marks. Large ones block like Rope::store().
void append(Outcome& outcome, const Outcome& from);
void append(Outcome& outcome, const Outcome& from, Mark begin, Mark end);
// Records an element whose bytes are already in `results`, for outcomes that were encoded on another node.
void add_description(Outcome& outcome, StatementResult&& statement);

// The whole answer body, of an outcome with nothing spilled. `sequence_number` only for queued writes.
std::string render_body(const Outcome& outcome, std::uint32_t render,
                        std::optional<std::int64_t> sequence_number = std::nullopt);
// The same for any outcome, but never indented: kPretty is left to whoever sends it. No I/O.
Rope render_compact_body(Outcome&& outcome, std::uint32_t render);

}  // namespace rq::command
