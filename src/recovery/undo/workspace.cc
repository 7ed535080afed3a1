#include "undo/workspace.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/hex.h"
#include "sql/additions.h"

namespace rq::undo {
namespace {

bool is_control(char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; }

// The stored form of a REAL, TEXT or BLOB. Text is in the database's encoding.
std::string stored_bytes(sqlite3_stmt* row, int column, bool utf16) {
  const int type = sqlite3_column_type(row, column);
  if (type == SQLITE_FLOAT) {
    const double value = sqlite3_column_double(row, column);
    return {reinterpret_cast<const char*>(&value), sizeof value};
  }
  const auto* const bytes = static_cast<const char*>(sqlite3_column_blob(row, column));
  const int size = utf16 ? sqlite3_column_bytes16(row, column) : sqlite3_column_bytes(row, column);
  return bytes == nullptr ? std::string() : std::string(bytes, static_cast<std::size_t>(size));
}

// SQLite does not promise to round every decimal number correctly, so the second form uses only exact operations.
Strings real_forms(double value) {
  if (std::isinf(value)) return {value < 0 ? "-9e999" : "9e999"};
  std::array<char, 32> digits{};
  std::string decimal(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr);
  if (decimal.find_first_of(".e") == std::string::npos) decimal += ".0";
  const int exponent = value == 0 ? 0 : std::max(std::ilogb(value) - 52, -1074);
  return {decimal, compose("$1*pow(2,$2)",
                           {std::to_string(std::llround(std::ldexp(value, -exponent))), std::to_string(exponent)})};
}

void call_last_run(sqlite3_context* context, int count, sqlite3_value** values) {
  const auto* const table = count == 0 ? nullptr : reinterpret_cast<const char*>(sqlite3_value_text(values[0]));
  if (table == nullptr) return sqlite3_result_error_nomem(context);
  auto& keys = *static_cast<NewKeys*>(sqlite3_user_data(context));
  sqlite3_result_int64(context, keys.last_run(table, {values + 1, values + count}));
}

}  // namespace

Result<> Workspace::open(const Options& options) {
  RQ_TRY(connection_, sql::Connection::open(sql::Purpose::Writer, {.path = options.present, .cache_kib = 32 << 10}));
  connection_->additions().offer(sql::Additions::Offer::All);
  connection_->arm({.cancellation = options.cancellation});
  RQ_ASSERT(options.trace != nullptr);
  trace_ = options.trace;
  for (const auto& [name, keys] :
       {std::pair("rq_inserted_in", &trace_->undone_keys), std::pair("rq_inserted_after", &trace_->later_keys),
        std::pair("rq_overwritten", &trace_->overwritten_keys), std::pair("rq_assigned", &trace_->later_assignments)}) {
    const int code = sqlite3_create_function(connection_->handle(), name, -1, SQLITE_UTF8 | SQLITE_DIRECTONLY, keys,
                                             call_last_run, nullptr, nullptr);
    if (code != SQLITE_OK) return fail(connection_->error(code));
  }
  if (options.case_sensitive_like) RQ_CHECK(run("PRAGMA case_sensitive_like=ON"));
  RQ_TRY(const std::int64_t utf16, number("SELECT encoding <> 'UTF-8' FROM pragma_encoding"));
  utf16_ = utf16 != 0;
  for (const char* const state : {kRangeBefore, kRangeAfter})
    if (!options.runs.empty())
      RQ_CHECK(run(compose("ATTACH $1 AS $2; PRAGMA $2.synchronous=OFF", {quoted_text(options.runs + state), state})));
  // No change of a state is ever committed, so nothing is synced.
  RQ_CHECK(run("BEGIN"));
  RQ_CHECK(attach(kBefore, options.before));
  return options.after.empty() ? Result<>() : attach(kAfter, options.after);
}

Result<> Workspace::attach(const char* state, const std::string& path) {
  return run(compose("ATTACH $1 AS $2; SELECT count(*) FROM $2.sqlite_schema", {quoted_text(path), state}));
}

Result<> Workspace::run(const std::string& sql) { return connection_->run(sql.c_str()); }

Result<> Workspace::each_row(const std::string& sql, const std::function<Result<>(sql::Statement&)>& visit) {
  RQ_TRY(sql::Statement statement, connection_->prepare(sql, sql::Connection::Reuse::Fresh));
  for (int code = statement.step(); code != SQLITE_DONE; code = statement.step()) {
    if (code != SQLITE_ROW) return fail(connection_->error(code));
    RQ_CHECK(visit(statement));
  }
  return {};
}

Result<std::vector<Strings>> Workspace::rows(const std::string& sql) {
  std::vector<Strings> all;
  RQ_CHECK(each_row(sql, [&all](sql::Statement& row) {
    Strings& values = all.emplace_back();
    for (int i = 0; i < sqlite3_column_count(row.handle()); ++i) values.emplace_back(row.text(i));
    return Result<>();
  }));
  return all;
}

Result<> Workspace::literal_rows(const std::string& sql, const Sink& visit) {
  return each_row(sql, [&](sql::Statement& row) -> Result<> {
    std::string line;
    for (int i = 0; i < sqlite3_column_count(row.handle()); ++i) {
      RQ_TRY(const std::string value, literal(row, i));
      line.append(i == 0 ? "" : ",").append(value);
    }
    return visit(line);
  });
}

Result<std::string> Workspace::literal(sql::Statement& row, int column) {
  const int type = sqlite3_column_type(row.handle(), column);
  if (type == SQLITE_NULL) return "NULL";
  if (type == SQLITE_INTEGER) return std::string(row.text(column));
  const std::string bytes = stored_bytes(row.handle(), column, utf16_);
  if (type == SQLITE_BLOB) return "x'" + hex_of(bytes) + "'";
  if (type == SQLITE_TEXT && !utf16_) return quoted_text(bytes);
  const Strings forms = type == SQLITE_FLOAT
                            ? real_forms(sqlite3_column_double(row.handle(), column))
                            : Strings{quoted_text(row.text(column)), "CAST(x'" + hex_of(bytes) + "' AS TEXT)"};
  for (const std::string& form : forms) {
    bool exact = false;
    RQ_CHECK(each_row("SELECT " + form, [&](sql::Statement& parsed) {
      exact = stored_bytes(parsed.handle(), 0, utf16_) == bytes;
      return Result<>();
    }));
    if (exact) return form;
  }
  return refuse("SQL cannot express the value " + forms.front());
}

Result<std::string> Workspace::collation(const char* state, const std::string& table, const std::string& column) {
  const char* name = nullptr;
  const int code = sqlite3_table_column_metadata(connection_->handle(), state, table.c_str(), column.c_str(), nullptr,
                                                 &name, nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) return fail(connection_->error(code));
  return name;
}

// Control characters are escaped, so that neither a terminal nor a conversion of line endings alters a value.
std::string quoted_text(std::string_view text) {
  if (text.find('\0') != std::string_view::npos || !is_utf8(text)) return "CAST(x'" + hex_of(text) + "' AS TEXT)";
  const bool escaped = std::ranges::any_of(text, is_control);
  std::string out = escaped ? "unistr('" : "'";
  for (const char c : text) {
    if (is_control(c))
      out += "\\u00" + hex_of({&c, 1});
    else
      out.append(c == '\'' || (escaped && c == '\\') ? 2 : 1, c);
  }
  return out + (escaped ? "')" : "'");
}

std::string compose(std::string_view pattern, std::initializer_list<std::string_view> arguments) {
  std::string out;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] != '$') {
      out += pattern[i];
      continue;
    }
    const auto number = static_cast<std::size_t>(pattern[++i] - '1');
    RQ_ASSERT(number < arguments.size());
    out += std::data(arguments)[number];
  }
  return out;
}

}  // namespace rq::undo
