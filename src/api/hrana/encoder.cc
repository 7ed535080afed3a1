#include "hrana/encoder.h"

#include "base/go_text.h"
#include "command/render.h"
#include "sql/code_names.h"
#include "sql/encoder.h"
#include "sql/json_values.h"

namespace rq::hrana {
namespace {

void append_text_or_null(std::string& out, const char* text) {
  if (text == nullptr)
    out += "null";
  else
    append_json_string(out, text);
}

std::string columns_of(sqlite3_stmt* statement) {
  std::string out = "[";
  const int count = sqlite3_column_count(statement);
  for (int i = 0; i < count; ++i) {
    out += i == 0 ? "{\"name\":" : ",{\"name\":";
    append_text_or_null(out, sqlite3_column_name(statement, i));
    out += ",\"decltype\":";
    append_text_or_null(out, sqlite3_column_decltype(statement, i));
    out += '}';
  }
  return out + "]";
}

Result<> append_value(sql::RowOutput& output, sqlite3_stmt* statement, int column) {
  std::string& out = output.text();
  switch (sqlite3_column_type(statement, column)) {
    case SQLITE_INTEGER:  // as a string: JavaScript's numbers end at 2^53
      out += "{\"type\":\"integer\",\"value\":\"";
      sql::append_integer(out, sqlite3_column_int64(statement, column));
      out += '"';
      break;
    case SQLITE_FLOAT:
      out += "{\"type\":\"float\",\"value\":";
      sql::append_real(out, sqlite3_column_double(statement, column));
      break;
    case SQLITE_TEXT:
      out += "{\"type\":\"text\",\"value\":";
      RQ_CHECK(output.json_string(sql::text_of(statement, column)));
      break;
    case SQLITE_BLOB:
      out += "{\"type\":\"blob\",\"base64\":\"";
      RQ_CHECK(output.base64(sql::bytes_of(statement, column)));
      while (out.back() == '=') out.pop_back();  // the Go client takes padded ones for NULL
      out += '"';
      break;
    default:
      out += "{\"type\":\"null\"";
  }
  out += '}';
  return output.checkpoint();
}

// The fields after "rows".
void append_tail(std::string& out, const sql::Effect& effect, bool more) {
  out += ",\"affected_row_count\":";
  sql::append_integer(out, effect.affected);
  out += ",\"last_insert_rowid\":";
  if (effect.rowid) {
    out += '"';
    sql::append_integer(out, *effect.rowid);
    out += '"';
  } else {
    out += "null";
  }
  out += more ? ",\"replication_index\":null,\"more\":true}" : ",\"replication_index\":null}";
}

class HranaRows final : public sql::RowEncoder {
 public:
  explicit HranaRows(sqlite3_stmt* statement)
      : statement_(statement), count_(sqlite3_column_count(statement)), columns_(columns_of(statement)) {}

  command::Span begin(std::string& out, std::uint32_t /*render*/, bool /*has_row*/) override {
    first_ = true;
    out += "{\"cols\":";
    const command::Span columns{out.size(), columns_.size()};
    out.append(columns_).append(",\"rows\":[");
    return columns;
  }

  Result<> row(sql::RowOutput& output) override {
    std::string& out = output.text();
    if (!first_) out += ',';
    first_ = false;
    out += '[';
    for (int i = 0; i < count_; ++i) {
      if (i != 0) out += ',';
      RQ_CHECK(append_value(output, statement_, i));
    }
    out += ']';
    return {};
  }

  void end(std::string& out, bool more, const sql::Effect& effect, const sql::Stopwatch& /*watch*/) override {
    out += ']';
    append_tail(out, effect, more);
  }

 private:
  sqlite3_stmt* const statement_;
  const int count_;
  const std::string columns_;
  bool first_ = true;  // no row was written yet
};

class HranaEncoder final : public sql::Encoder {
 public:
  std::unique_ptr<sql::RowEncoder> rows(sqlite3_stmt* statement, std::uint32_t /*render*/) const override {
    return std::make_unique<HranaRows>(statement);
  }

  void changes(std::string& out, std::uint32_t /*render*/, const sql::Effect& effect,
               const sql::Stopwatch& /*watch*/) const override {
    out += R"({"cols":[],"rows":[])";
    append_tail(out, effect, false);
  }

  void nothing(std::string& out, std::uint32_t render, const sql::Stopwatch& watch) const override {
    changes(out, render, {}, watch);
  }

  void error(std::string& out, std::uint32_t /*render*/, const command::StatementError& error,
             bool /*of_read*/) const override {
    out += "{\"error\":";
    append_error_object(out, error, error.message);
    out += '}';
  }

  void description(std::string& out, const sql::Statement& statement) const override {
    sqlite3_stmt* const handle = statement.handle();
    out += "{\"params\":[";
    const int count = sqlite3_bind_parameter_count(handle);
    for (int i = 1; i <= count; ++i) {
      out += i == 1 ? "{\"name\":" : ",{\"name\":";
      append_text_or_null(out, sqlite3_bind_parameter_name(handle, i));
      out += '}';
    }
    out += "],\"cols\":" + columns_of(handle);
    out.append(",\"is_explain\":").append(statement.explain() ? "true" : "false");
    out.append(",\"is_readonly\":").append(statement.read_only() ? "true" : "false").append("}");
  }

  bool has_cursors() const override { return true; }
};

std::string_view code_of(ErrorKind kind, int code) {
  switch (kind) {
    case ErrorKind::Parse:
      return "SQL_PARSE_ERROR";
    case ErrorKind::Input:
      return "SQL_INPUT_ERROR";
    case ErrorKind::Arguments:
      return "ARGS_INVALID";
    case ErrorKind::TooLarge:
      return "RESPONSE_TOO_LARGE";
    case ErrorKind::Sqlite:
      break;
  }
  return sql::code_name(code & 0xff);
}

}  // namespace

const sql::Encoder& choose_encoder(std::uint32_t render) {
  static const HranaEncoder kEncoder;
  return (render & command::kHrana) != 0 ? kEncoder : sql::json_encoder();
}

ErrorKind kind_of(const command::StatementError& error) {
  if (error.code == SQLITE_RANGE) return ErrorKind::Arguments;
  if (error.code == sql::kResultTooLarge) return ErrorKind::TooLarge;
  if ((error.code & 0xff) != SQLITE_ERROR || !error.compiling) return ErrorKind::Sqlite;
  // SQLite has no result code for syntax errors.
  const std::string& message = error.message;
  const bool syntax = message.find("syntax error") != std::string::npos ||
                      message.find("unrecognized token") != std::string::npos || message == "incomplete input";
  return syntax ? ErrorKind::Parse : ErrorKind::Input;
}

void append_error_object(std::string& out, const command::StatementError& error, std::string_view message) {
  const ErrorKind kind = kind_of(error);
  const int code = error.code == SQLITE_OK ? SQLITE_ERROR : error.code;
  out += "{\"message\":";
  append_json_string(out, message);
  out.append(",\"code\":\"").append(code_of(kind, code)).append("\"");
  if (kind != ErrorKind::Arguments && kind != ErrorKind::TooLarge)
    out.append(",\"extended_code\":\"").append(sql::code_name(code)).append("\"");
  out += '}';
}

}  // namespace rq::hrana
