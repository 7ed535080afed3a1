#include "executor/row_statement.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <string>

#include "base/assert.h"
#include "sql/captured_tables.h"

namespace rq::executor {
namespace {

// The guard only detects a fault in the locks, so it must not multiply the size of the log.
constexpr std::size_t kGuardedBytesMax = 128, kGuardedColumnsMax = 64;

bool is_generated(const RowSchema::Column& column) { return column.kind == RowSchema::Column::Kind::Generated; }

// An UPDATE that changes no value is still an event for change capture. It must not cause a check of a foreign key.
std::size_t neutral_column(const RowSchema::Table& table) {
  for (std::size_t i = 0; i < table.columns.size(); ++i) {
    const auto has_it = [i](const RowSchema::ForeignKey* key) { return std::ranges::count(key->from, i) != 0; };
    if (!is_generated(table.columns[i]) && !table.columns[i].is_unique && std::ranges::none_of(table.parents, has_it))
      return i;
  }
  return table.key.front();
}

// The plus sign compares the stored value itself, and keeps the planner on the key.
void append_guard(const RowDifference& row, std::string& sql, std::string& values) {
  const RowSchema::Table& table = row.table;
  for (const std::size_t& column : table.key) {
    sql.append(&column == table.key.data() ? " WHERE " : " AND ").append(table.columns[column].name).append("=?");
    command::append_packed(values, row.before[column]);
  }
  for (std::size_t i = 0; i < table.columns.size(); ++i) {
    // A primary key can have a stricter collation than its column.
    const bool is_key = std::ranges::count(table.key, i) != 0;
    const bool is_cheap = i < kGuardedColumnsMax && row.before[i].bytes.size() <= kGuardedBytesMax;
    if (is_key ? row.before[i].kind != pb::Value::kText : is_generated(table.columns[i]) || !is_cheap) continue;
    sql.append(" AND +").append(table.columns[i].name).append(is_key ? "=? COLLATE BINARY" : " IS ?");
    command::append_packed(values, row.before[i]);
  }
}

}  // namespace

bool RowDifference::may_change(std::size_t column) const {
  if (before.empty() || after.empty() || is_generated(table.columns[column])) return true;
  const command::ParameterView &a = before[column], &b = after[column];
  return a.kind != b.kind || a.integer != b.integer || a.bytes != b.bytes ||
         std::bit_cast<std::uint64_t>(a.real) != std::bit_cast<std::uint64_t>(b.real);
}

bool RowDifference::may_change_any(const RowSchema::Positions& columns) const {
  return std::ranges::any_of(columns, std::bind_front(&RowDifference::may_change, this));
}

// OR ABORT overrides the conflict clauses of the table.
pb::Statement RowDifference::statement() const {
  pb::Statement statement;
  std::string &sql = *statement.mutable_sql(), &values = *statement.mutable_packed_parameters();
  std::string names, variables;
  const auto assign = [&](std::size_t column) {
    names.append(names.empty() ? "" : ",").append(table.columns[column].name);
    variables += variables.empty() ? "?" : ",?";
    command::append_packed(values, after[column]);
  };
  for (std::size_t i = 0; i < after.size(); ++i)
    if (!is_generated(table.columns[i]) && may_change(i)) assign(i);
  if (!after.empty() && names.empty()) assign(neutral_column(table));
  sql = before.empty()  ? "INSERT OR ABORT INTO " + table.name + "(" + names + ") VALUES(" + variables + ")"
        : after.empty() ? "DELETE FROM " + table.name
                        : "UPDATE OR ABORT " + table.name + " SET (" + names + ")=(" + variables + ")";
  if (!before.empty()) append_guard(*this, sql, values);
  return statement;
}

// sqlite3_value_text() could allocate memory for a value that SQLite never releases.
command::ParameterView parameter_of(sqlite3_value* value) {
  const int type = sqlite3_value_type(value);
  if (type == SQLITE_NULL) return {};
  if (type == SQLITE_INTEGER) return {.kind = pb::Value::kInteger, .integer = sqlite3_value_int64(value)};
  if (type == SQLITE_FLOAT) return {.kind = pb::Value::kReal, .real = sqlite3_value_double(value)};
  const auto* const bytes = static_cast<const char*>(sqlite3_value_blob(value));
  const auto size = static_cast<std::size_t>(sqlite3_value_bytes(value));
  RQ_ASSERT(bytes != nullptr || size == 0);
  return {.kind = type == SQLITE_TEXT ? pb::Value::kText : pb::Value::kBlob, .bytes = {bytes, size}};
}

bool has_command(const rq_text_change& change) {
  return sqlite3_value_type(change.values[0]) == SQLITE_NULL &&
         sqlite3_value_type(change.values[2 + change.column_count]) != SQLITE_NULL;
}

pb::Statement statement_of(const rq_text_change& change) {
  pb::Statement statement;
  std::string names, variables;
  const auto assign = [&](const std::string& name, int value) {
    names += name + ",";
    variables += "?,";
    command::append_packed(*statement.mutable_packed_parameters(), parameter_of(change.values[value]));
  };
  const std::string table = sql::quoted_name(change.table), conflict = change.replaces != 0 ? "REPLACE " : "ABORT ";
  const bool inserts = sqlite3_value_type(change.values[0]) == SQLITE_NULL;
  for (int i = 0; i < change.column_count && change.deletes == 0; ++i)
    if (sqlite3_value_nochange(change.values[2 + i]) == 0) assign(sql::quoted_name(change.columns[i]), 2 + i);
  if (has_command(change)) assign(table, 2 + change.column_count);
  const std::string columns = "(" + names + "rowid)", values = "(" + variables + "?)";
  if (change.deletes == 0 && (!inserts || has_command(change))) assign("", 1);
  if (!inserts) assign("", 0);
  statement.set_sql(inserts ? "INSERT OR " + conflict + "INTO " + table + columns + " VALUES" + values
                    : change.deletes != 0
                        ? "DELETE FROM " + table + " WHERE rowid=?"
                        : "UPDATE OR " + conflict + table + " SET " + columns + "=" + values + " WHERE rowid=?");
  return statement;
}

}  // namespace rq::executor
