#include "sql/captured_tables.h"

#include <engine.h>

#include <algorithm>
#include <span>

#include "base/letters.h"
#include "base/strings.h"

namespace rq::sql {
namespace {

constexpr std::size_t kFirstArgument = 3;  // rq_virtual_table(): after the module and two names

std::string text_of(sqlite3_stmt* row, int column) {
  const unsigned char* text = sqlite3_column_text(row, column);
  return text == nullptr ? std::string() : std::string(reinterpret_cast<const char*>(text));
}

// "content=..." of FTS4 and FTS5: the text is in a table of the user, or nowhere.
bool is_content_option(std::string_view argument) {
  constexpr std::string_view kOption = "content";
  if (!lower_case(argument).starts_with(kOption)) return false;
  const std::size_t next = argument.find_first_not_of(" \t\r\n", kOption.size());
  return next != std::string_view::npos && argument[next] == '=';
}

// Whether `name` is a shadow table of the virtual table that its first `length` characters name.
bool is_shadow_table(sqlite3* db, const std::string& name, std::size_t length) {
  const std::string owner = name.substr(0, length);
  int count = 0;
  const char* const* declared = rq_virtual_table(db, owner.c_str(), &count);
  if (declared == nullptr || count == 0) return false;
  const std::span<const char* const> words(declared, static_cast<std::size_t>(count));
  const std::string module = lower_case(words[0]), suffix = lower_case(name.substr(length + 1));

  // SQLite goes by the name alone, but `docs_content` can be the user's external content table of `docs`.
  if (suffix == "content" && (module == "fts4" || module == "fts5") &&
      std::ranges::any_of(words.subspan(std::min(kFirstArgument, words.size())), is_content_option))
    return false;
  // sqlite-vec (0.1.9) declares all of its tables except those that hold the vectors.
  constexpr std::string_view kVectors = "vector_chunks";
  if (module == "vec0" && suffix.starts_with(kVectors) && suffix.size() > kVectors.size() &&
      suffix.find_first_not_of("0123456789", kVectors.size()) == std::string::npos)
    return true;
  return rq_is_shadow_table_of(db, owner.c_str(), name.c_str()) != 0;
}

}  // namespace

bool is_virtual_table(sqlite3* db, const std::string& name) {
  int count = 0;
  return rq_virtual_table(db, name.c_str(), &count) != nullptr;
}

bool is_captured_name(sqlite3* db, const std::string& name) {
  if (lower_case(name).starts_with("sqlite_")) return false;
  for (std::size_t at = name.find('_'); at != std::string::npos; at = name.find('_', at + 1))
    if (is_shadow_table(db, name, at)) return false;
  return true;
}

Result<std::vector<std::string>> stored_columns(Connection& connection, const std::string& table) {
  RQ_TRY(Statement list,
         connection.prepare("SELECT name FROM pragma_table_xinfo(?1, 'main') WHERE hidden IN (0, 3) ORDER BY cid",
                            Connection::Reuse::Fresh));
  sqlite3_bind_text(list.handle(), 1, table.data(), static_cast<int>(table.size()), SQLITE_STATIC);
  std::vector<std::string> columns;
  int code = SQLITE_OK;
  while ((code = list.step()) == SQLITE_ROW) columns.push_back(text_of(list.handle(), 0));
  if (code != SQLITE_DONE) return fail(connection.error(code));
  return columns;
}

std::string UncapturedTable::explanation() const {
  switch (kind) {
    case Kind::Virtual:
      return name + " is a virtual table, and its changes are not captured; keep the data in an ordinary table and " +
             "capture that";
    case Kind::View:
      return name + " is a view, and its changes are not captured; capture the tables that it reads";
    case Kind::Internal:
      break;
  }
  return name + " is internal to SQLite or to a virtual table, and its changes are not captured";
}

std::string_view row_id_name(const std::vector<std::string_view>& columns) {
  for (const std::string_view name : {"rowid", "_rowid_", "oid"})
    if (std::ranges::none_of(columns, [name](std::string_view column) { return equal_but_case(column, name); }))
      return name;
  return {};
}

Result<std::vector<UncapturedTable>> uncaptured_tables(Connection& connection) {
  using Kind = UncapturedTable::Kind;
  RQ_TRY(Statement list,
         connection.prepare(
             "SELECT name, type = 'view' FROM main.sqlite_schema WHERE type IN ('table', 'view') ORDER BY name",
             Connection::Reuse::Fresh));
  std::vector<UncapturedTable> tables;
  int code = SQLITE_OK;
  while ((code = list.step()) == SQLITE_ROW) {
    const std::string name = text_of(list.handle(), 0);
    if (sqlite3_column_int(list.handle(), 1) != 0)
      tables.push_back({name, Kind::View});
    else if (is_virtual_table(connection.handle(), name))
      tables.push_back({name, Kind::Virtual});
    else if (!is_captured_name(connection.handle(), name))
      tables.push_back({name, Kind::Internal});
  }
  if (code != SQLITE_DONE) return fail(connection.error(code));
  return tables;
}

std::string quoted_name(std::string_view name) { return enclosed(name, '"'); }
std::string text_literal(std::string_view text) { return enclosed(text, '\''); }

}  // namespace rq::sql
