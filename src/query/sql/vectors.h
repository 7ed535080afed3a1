// libSQL's float32 vectors: a BLOB of little-endian IEEE 754 numbers, or text like '[1, 2.5]' (docs/develop/sql.md).
//
// Distances have the same bits on every processor: sums run in the order of the elements, in single precision, and the
// file is compiled without fused multiply-add. Pure. Errors: Errc::Sql, with libSQL's messages; they are replicated
// data.
#pragma once

#include <sqlite3.h>

#include <cstddef>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::sql {

inline constexpr std::size_t kDimensionsMax = 65536;

// The BLOB of a vector that is written as text.
Result<std::string> parse_vector(std::string_view text);

// The elements of a BLOB or text. They are those of `value`, or of `parsed`.
Result<std::string_view> vector_of(sqlite3_value* value, std::string& parsed);

}  // namespace rq::sql
