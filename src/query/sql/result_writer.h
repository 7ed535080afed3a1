// ResultWriter: adds the results of statements to an Outcome, straight from SQLite's rows. Every function appends
// exactly one element to Outcome::results, in the request's format (sql/encoder.h), and counts it. For a request of a
// session it also describes the element in Outcome::statements.
//
// Large results spill (base/rope.h), so any function may wait for the disk.
//
// No clock of its own: with timings the caller hands in a Stopwatch.
#pragma once

#include <cstdint>

#include "base/result.h"
#include "command/outcome.h"
#include "sql/connection.h"
#include "sql/encoder.h"

namespace rq::sql {

// How the results of one request are written.
struct Format {
  const Encoder* encoder = &json_encoder();
  std::uint32_t render = 0;  // bits of command::Render
  bool describes = false;    // Outcome::statements is filled in
  ResultLimits limits = {};
  bool omits_insert_id = false;  // it is not final: a concurrent transaction gets its rowids at COMMIT
  bool advises = false;  // errors include Failure::advice; not in stored responses, which all versions must agree on
  bool counts_scans = false;  // resets SQLite's counter, on which the result of a load depends (DeferredKeys)
};
Format format_of(const pb::Request& request, EncoderChoice encoders);

// What is known about a failure in addition to its Error.
struct Failure {
  int code = SQLITE_ERROR;  // extended
  bool compiling = false;   // else it was running, or about to
  int offset = -1;          // as in command::StatementError
  std::size_t line = 0;
  bool took_effect = false;
  bool too_long = false;  // as in command::Tally
  std::string_view advice = {};  // static text: Additions::advice()
};
// Of the call on `connection` that has just failed; SQLITE_ERROR if SQLite itself reported nothing.
Failure last_failure(Connection& connection, bool compiling);

class ResultWriter {
 public:
  // `outcome` must outlive the writer.
  ResultWriter(command::Outcome& outcome, const Format& format) : outcome_(outcome), format_(format) {}

  // The result of `statement`, which has run, without rows. `counters` are the connection's.
  void changes(const Statement& statement, const command::Counters& counters, const Stopwatch& watch);

  // Steps `statement` to its end and appends its query result. On error nothing is appended: the Error is SQLite's, or
  // Errc::BadRequest when a date can't be written. Errc::TooLarge: see RowOutput.
  // "more":true stands for rows that aren't shown (command::max_rows_of). In the log they are computed all the same:
  // one of them may fail, and every node must come to that.
  enum class Unshown : std::uint8_t { Computed, Skipped };
  Result<> rows(Statement& statement, const Stopwatch& watch, Unshown unshown = Unshown::Computed);

  // The next rows of a statement that stays open, as many as render says, as a result of their own. `code`: of its last
  // step, SQLITE_OK before the first. True: there are more. On error nothing is appended.
  Result<bool> piece(Statement& statement, int& code);

  // A statement that has no columns and gave nothing, shown as a query result.
  void nothing(const Stopwatch& watch);

  // A failed statement. Failed::Read: the client expected rows.
  enum class Failed : std::uint8_t { Read, Other };
  void error(const Error& error, Failed failed, const Failure& failure);

  // A statement that was compiled, for whoever wants to know what it takes and gives.
  void description(const Statement& statement);

  const Format& format() const { return format_; }
  // After rows() has failed: how long the results of the request had become by then.
  std::size_t size_at_failure() const { return size_at_failure_; }

 private:
  Result<bool> write_rows(Statement& statement, int& code, const Stopwatch& watch, Unshown unshown);
  std::size_t begin_element();
  command::StatementResult* end_element(std::size_t begin, const command::Tally& tally);

  command::Outcome& outcome_;
  const Format format_;
  std::size_t size_at_failure_ = 0;
};

}  // namespace rq::sql
