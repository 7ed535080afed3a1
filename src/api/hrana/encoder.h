// Statement results as libSQL clients read them (docs/reference/hrana.md): {"cols":..,"rows":..,
// "affected_row_count":..,"last_insert_rowid":..,"replication_index":null}, or {"error":{"message":..,"code":..}}.
//
// Followers of earlier releases take these bytes apart by their exact layout, so it must not change.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "command/outcome.h"
#include "sql/encoder_choice.h"

namespace rq::hrana {

// A sql::EncoderChoice: this format for command::kHrana, else the API's JSON.
const sql::Encoder& choose_encoder(std::uint32_t render);

// The classes of errors that libSQL's server distinguishes.
enum class ErrorKind : std::uint8_t { Sqlite, Parse, Input, Arguments, TooLarge };
ErrorKind kind_of(const command::StatementError& error);

// Appends {"message":..,"code":..,"extended_code":..} with the codes of `error`.
void append_error_object(std::string& out, const command::StatementError& error, std::string_view message);

}  // namespace rq::hrana
