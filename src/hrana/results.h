// Results and errors as clients receive them, put together from an Outcome in the format command::kHrana and its
// descriptions, without parsing. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "command/render.h"
#include "session/backend.h"

namespace rq::hrana {

// {"message":..,"code":..,"extended_code":..}, worded as libSQL's server words it.
std::string error_json(const command::StatementError& error);

// The result of a statement that succeeded. `results` is the Outcome::results that `statement` describes.
enum class WantRows : std::uint8_t { No, Yes };
std::string result_json(std::string_view results, const command::StatementResult& statement, WantRows rows);

// Appends the lines of a cursor for one step: step_error, or step_begin, the rows and step_end. For a result that comes
// in pieces, step_end is left out while `statement.more`, and step_begin if `continued`.
struct CursorStep {
  std::size_t step = 0;
  WantRows rows = WantRows::Yes;
  bool continued = false;
};
void append_cursor_lines(std::string& out, std::string_view results, const command::StatementResult& statement,
                         const CursorStep& step);

// The described outcome of SqlReply::rendered, as a leader of an earlier release returns it for this format. It has
// no counters. A body that cannot be read becomes a top-level error.
command::Outcome read_legacy_reply(std::string_view body);

// How a result is asked for whose rows may come in pieces.
inline constexpr std::uint32_t kInPieces = command::kHrana | command::render_max_rows(command::kMaxRowsMost);

// Of a statement that gives and changes nothing.
inline constexpr std::string_view kNoResult =
    R"({"cols":[],"rows":[],"affected_row_count":0,"last_insert_rowid":null,"replication_index":null})";

}  // namespace rq::hrana
