// Tables as text, read from a database or rebuilt from the journal: equal ones are equal texts.
#pragma once

#include <sqlite3.h>

#include <bit>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "journal/journal.h"

namespace rq::executor::test {

using Rows = std::map<std::string, std::string>;  // row id, or all of a row without one -> its columns and values
using Tables = std::map<std::string, Rows>;

inline std::string text_of(const journal::Value& value) {
  if (std::holds_alternative<std::monostate>(value)) return "null";
  if (const auto* number = std::get_if<std::int64_t>(&value)) return "i" + std::to_string(*number);
  if (const auto* real = std::get_if<double>(&value)) return "r" + std::to_string(std::bit_cast<std::uint64_t>(*real));
  if (const auto* string = std::get_if<std::string_view>(&value)) return "t" + std::string(*string);
  return "b" + std::string(std::get<journal::Blob>(value).bytes);
}
inline std::string text_of(sqlite3_stmt* row, int column) {
  const auto bytes = [&](const void* begin) {
    return std::string(static_cast<const char*>(begin), static_cast<std::size_t>(sqlite3_column_bytes(row, column)));
  };
  switch (sqlite3_column_type(row, column)) {
    case SQLITE_INTEGER:
      return "i" + std::to_string(sqlite3_column_int64(row, column));
    case SQLITE_FLOAT:
      return "r" + std::to_string(std::bit_cast<std::uint64_t>(sqlite3_column_double(row, column)));
    case SQLITE_TEXT:
      return "t" + bytes(sqlite3_column_text(row, column));
    case SQLITE_BLOB:
      return sqlite3_column_bytes(row, column) == 0 ? "b" : "b" + bytes(sqlite3_column_blob(row, column));
    default:
      return "null";
  }
}

// An error ends the table that has it.
inline Tables read_tables(sqlite3* db) {
  Tables tables;
  const auto each = [db](const std::string& sql, const std::function<void(sqlite3_stmt*)>& work) {
    sqlite3_stmt* statement = nullptr;
    if (sqlite3_prepare_v2(db, sql.c_str(), -1, &statement, nullptr) != SQLITE_OK) return;
    while (sqlite3_step(statement) == SQLITE_ROW) work(statement);
    sqlite3_finalize(statement);
  };
  std::vector<std::pair<std::string, bool>> names;
  each("SELECT name, wr FROM pragma_table_list WHERE schema='main' AND type='table' AND name NOT LIKE 'sqlite_%'",
       [&](sqlite3_stmt* row) { names.emplace_back(text_of(row, 0).substr(1), sqlite3_column_int(row, 1) == 0); });
  for (const auto& [name, row_ids] : names) {
    std::vector<std::string> columns;
    each("SELECT name FROM pragma_table_xinfo('" + name + "') WHERE hidden<>2",
         [&](sqlite3_stmt* row) { columns.push_back(text_of(row, 0).substr(1)); });
    std::string list = row_ids ? "rowid" : "0";
    for (const std::string& column : columns) list += ",\"" + column + "\"";
    Rows& rows = tables[name];
    each("SELECT " + list + " FROM \"" + name + "\"", [&](sqlite3_stmt* row) {
      std::string values;
      for (std::size_t i = 0; i < columns.size(); ++i)
        values += columns[i] + "=" + text_of(row, static_cast<int>(i) + 1) + "|";
      rows[row_ids ? text_of(row, 0) : values] = values;
    });
  }
  return tables;
}

inline Tables read_tables(const std::string& path, const std::string& vfs) {
  sqlite3* db = nullptr;
  Tables tables;
  if (sqlite3_open_v2(path.c_str(), &db, SQLITE_OPEN_READWRITE, vfs.c_str()) == SQLITE_OK) {
    sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    tables = read_tables(db);
  }
  sqlite3_close(db);
  return tables;
}

// Does to the tables what the piece tells. What doesn't fit to them; empty: all did. `unsure`: of these tables nothing
// is known for certain.
inline std::string replay(const journal::Piece& piece, Tables& tables,
                          const std::function<bool(const std::string&)>& unsure = nullptr) {
  for (const journal::Row& row : piece.rows) {
    const journal::Table& table = piece.tables[row.table];
    const std::string name(table.name);
    const bool sure = !unsure || !unsure(name);
    Rows& rows = tables[name];
    const auto values = [&](const std::vector<journal::Value>& of) {
      std::string out;
      for (std::size_t i = 0; i < of.size(); ++i) out += std::string(table.columns[i]) + "=" + text_of(of[i]) + "|";
      return out;
    };
    const auto key = [](const std::optional<std::int64_t>& id, const std::string& all) {
      return id ? "i" + std::to_string(*id) : all;
    };
    if (row.op != journal::Op::Insert) {
      const std::string before = values(row.before);
      const auto old = rows.find(key(row.old_row_id, before));
      if (sure && (old == rows.end() || old->second != before)) return name + " had no row " + before;
      if (old == rows.end()) continue;
      rows.erase(old);
    }
    if (row.op == journal::Op::Delete) continue;
    const std::string after = values(row.after);
    if (!rows.try_emplace(key(row.new_row_id, after), after).second && sure) return name + " had the row " + after;
  }
  return {};
}

}  // namespace rq::executor::test
