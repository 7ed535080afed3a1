// libSQL's vector indexes: CREATE INDEX i ON t(libsql_vector_idx(column, 'option=value', ...)) and vector_top_k().
//
// To SQLite it is an ordinary index on an expression, so backups, VACUUM and integrity checks need nothing special. The
// function checks each vector and returns a constant, so the index is small. A function cannot see the type of a
// column: the index is stored with one more option, which has its dimensions. vector_top_k() scans the table.
//
// Threads: the connection's. Errors: Errc::Sql, with libSQL's messages, which are replicated data; or as Connection's.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

inline constexpr std::string_view kVectorIndexFunction = "libsql_vector_idx";
inline constexpr std::string_view kDimensionsOption = "dimensions=";
inline constexpr const char* kTopKModule = "vector_top_k";

struct VectorIndex {
  std::string table, column;
  std::string condition;  // of a partial index
  bool euclidean = false;
  std::size_t dimensions = 0;  // 0: the option is missing
  // Offsets in the text: where the option with the dimensions is or belongs, with its comma; the statement's end.
  std::size_t dimensions_begin = 0, dimensions_end = 0, bytes = 0;
};

// The first statement of the text, which SQLite has accepted. None: it does not create a vector index. Pure.
Result<std::optional<VectorIndex>> parse_vector_index(std::string_view sql);
// Of a declared type like F32_BLOB(3). Pure.
Result<std::size_t> dimensions_of_type(std::string_view type);

// The statement to run in place of the one that `index` was parsed from.
Result<std::string> stored_index_sql(Connection& connection, std::string_view sql, const VectorIndex& index);
// The reverse, for dumps, which libSQL can then load too. Other statements stay as they are. Pure.
std::string portable_index_sql(std::string sql);

void offer_top_k(Connection& connection, bool on);

}  // namespace rq::sql
