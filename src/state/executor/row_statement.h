// The SQL statement that repeats the change of one row (docs/formats/command.md#row-changes). Pure.
#pragma once

#include <engine.h>

#include <cstddef>
#include <span>

#include "executor/row_schema.h"

namespace rq::executor {

// Each row has the values of RowSchema::Table::columns, with NULL for generated ones.
struct RowDifference {
  const RowSchema::Table& table;
  std::span<const command::ParameterView> before, after;  // empty: an INSERT, or a DELETE

  [[nodiscard]] bool may_change(std::size_t column) const;
  [[nodiscard]] bool may_change_any(const RowSchema::Positions& columns) const;
  // It changes nothing if the row differs from `before`, other than in a long value.
  [[nodiscard]] pb::Statement statement() const;
};

// It does not own the bytes.
command::ParameterView parameter_of(sqlite3_value* value);

// The same for a change of an FTS5 table. An INSERT lacks its last parameter, the rowid, unless it has a command.
pb::Statement statement_of(const rq_text_change& change);
bool has_command(const rq_text_change& change);

}  // namespace rq::executor
