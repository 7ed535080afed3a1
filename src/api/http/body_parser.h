// Request bodies: JSON arrays of statements (docs/reference/http.md#bodies), read from left to right, the first defect
// decides the answer. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "command/command.pb.h"

namespace rq::http {

// The log's limit for one write and its error, so that an oversized one can be refused before it is copied.
inline constexpr std::size_t kWriteBytesMax = std::size_t{511} << 20;
Error write_too_large();

enum class Packing : std::uint8_t { None, Parameters };  // command/packed_parameters.h

// Fills `request`'s statements; empty SQL strings are left out. The value is the number of elements there were, with
// the empty ones. Errors: Errc::BadRequest with the text for the client. `body` is changed (strings are unescaped in
// place). If the strings exceed `bytes_max`, the error is write_too_large(), and the last one is not copied.
Result<std::size_t> parse_statements(std::string& body, pb::Request& request, std::size_t bytes_max = SIZE_MAX,
                                     Packing packing = Packing::None);

// The statements as they stand in the body, empty ones too, for /db/sql.
Result<std::size_t> parse_all_statements(std::string& body, pb::Request& request, Packing packing = Packing::None);

}  // namespace rq::http
