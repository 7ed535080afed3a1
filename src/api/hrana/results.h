// Results and errors as clients receive them, put together from an Outcome in the format command::kHrana and its
// descriptions, without parsing. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/rope.h"
#include "command/render.h"
#include "session/backend.h"

namespace rq::hrana {

// {"message":..,"code":..,"extended_code":..}, worded as libSQL's server words it.
std::string error_json(const command::StatementError& error);

// Appends the result of a statement that succeeded. `results` has the bytes that `statement` describes.
enum class WantRows : std::uint8_t { No, Yes };
void append_result(Rope& out, const Rope& results, const command::StatementResult& statement, WantRows rows);

// Appends the entries of a cursor for one step: step_error, or step_begin, the rows and step_end. For a result that
// comes in pieces, step_end is left out while `statement.more`, and step_begin if `continued`.
//
// Each entry is a line, except for the rows. They may be on disk, so they stay the list that they are in the result.
struct CursorStep {
  std::size_t step = 0;
  WantRows rows = WantRows::Yes;
  bool continued = false;
};
void append_cursor_step(Rope& out, const Rope& results, const command::StatementResult& statement,
                        const CursorStep& step);

// A Rope::Filter that makes a line of each of those rows, and copies all other lines.
class RowsToLines {
 public:
  void operator()(std::string_view in, std::string& out);

 private:
  // Copies up to the end of the line or row, and returns the number of bytes read.
  std::size_t copy_line(std::string_view in, std::string& out);
  std::size_t copy_row(std::string_view in, std::string& out);

  enum class Place : std::uint8_t { Between, Line, Row, String, Escape } place_ = Place::Between;
};
std::string rows_to_lines(std::string_view entries);

// The described outcome of SqlReply::rendered, as a leader of an earlier release returns it for this format. It has
// no counters. A body that cannot be read becomes a top-level error.
command::Outcome read_legacy_reply(std::string_view body);

// How a result is asked for whose rows may come in pieces.
inline constexpr std::uint32_t kInPieces = command::kHrana | command::render_max_rows(command::kMaxRowsMost);

// Of a statement that gives and changes nothing.
inline constexpr std::string_view kNoResult =
    R"({"cols":[],"rows":[],"affected_row_count":0,"last_insert_rowid":null,"replication_index":null})";

}  // namespace rq::hrana
