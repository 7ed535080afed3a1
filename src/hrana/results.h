// What the node answered (command::kHrana), taken apart and put together for clients. All texts are JSON of our own
// (sql/result_writer.h), compact and valid: nothing is parsed that could be another's. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "command/render.h"
#include "session/backend.h"

namespace rq::hrana {

// The elements of a JSON list without its brackets, or up to the bracket that ends it.
std::vector<std::string_view> elements_of(std::string_view list);

struct Results {
  std::vector<std::string> elements;  // one for each statement
  std::string error;                  // of the request as a whole; then there are none
};
Results results_of(session::SqlReply&& reply);

// Of an element that is an error: {"message":..,"code":..}.
std::optional<std::string_view> error_in(std::string_view element);

// How a result is asked for whose rows may come in pieces.
inline constexpr std::uint32_t kInPieces = command::kHrana | command::render_max_rows(command::kMaxRowsMost);

// A statement's result.
struct StatementResult {
  std::string_view columns, rows;  // lists, without their brackets
  std::int64_t affected = 0;
  std::optional<std::int64_t> rowid;  // of an INSERT
};
StatementResult read_result(std::string_view json);
std::string without_rows(const std::string& json);

// Of a statement that gives and changes nothing.
inline constexpr std::string_view kNoResult =
    R"({"cols":[],"rows":[],"affected_row_count":0,"last_insert_rowid":null,"replication_index":null})";

}  // namespace rq::hrana
