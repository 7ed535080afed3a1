// Which tables change data capture covers, and with which columns. The journal, the initial snapshot and the check of
// a consumer's table filter all decide it here, so that they agree.
//
// Captured are the ordinary tables of the main database. Views and virtual tables have no rows of their own; SQLite's
// tables and the shadow tables of virtual tables are internal.
//
// Threads: that of the connection. Errors: as Connection's.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

// These two look at the schema in memory and run no SQL, so SQLite's hooks may call them.
bool is_virtual_table(sqlite3* db, const std::string& name);
bool is_captured_name(sqlite3* db, const std::string& name);  // whether an ordinary table of this name is captured

// In the order of the table, without virtual generated columns.
Result<std::vector<std::string>> stored_columns(Connection& connection, const std::string& table);
// A name of the row id that no column has taken; empty: all three are.
std::string_view row_id_name(const std::vector<std::string_view>& columns);

struct UncapturedTable {
  enum class Kind : std::uint8_t { Virtual, View, Internal };
  std::string name;
  Kind kind = Kind::Virtual;

  std::string explanation() const;  // for the user: what it is, and what to capture instead
  bool operator==(const UncapturedTable&) const = default;
};
Result<std::vector<UncapturedTable>> uncaptured_tables(Connection& connection);  // sorted by name

std::string quoted_name(std::string_view name);
std::string text_literal(std::string_view text);

}  // namespace rq::sql
