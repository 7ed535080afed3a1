#include "hrana/results.h"

#include "hrana/encoder.h"

namespace rq::hrana {
namespace {

std::string message_of(const command::StatementError& error) {
  switch (kind_of(error)) {
    case ErrorKind::Parse:
      return "SQL string could not be parsed: " + error.message;
    case ErrorKind::Arguments:
      return "Arguments do not match SQL parameters: " + error.message;
    case ErrorKind::TooLarge:
      return "Response is too large: " + error.message;
    case ErrorKind::Input:
      if (error.offset < 0) break;
      return "SQL input error: " + error.message + " (at offset " + std::to_string(error.offset) + ")";
    case ErrorKind::Sqlite:
      break;
  }
  return "SQLite error: " + error.message;
}

std::string_view bytes_at(std::string_view results, command::Span span) {
  return results.substr(span.begin, span.size);
}

}  // namespace

std::string error_json(const command::StatementError& error) {
  std::string out;
  append_error_object(out, error, message_of(error));
  return out;
}

std::string result_json(std::string_view results, const command::StatementResult& statement, WantRows rows) {
  const std::string_view whole = bytes_at(results, statement.encoded);
  if (rows == WantRows::Yes || statement.rows.empty()) return std::string(whole);
  const std::size_t begin = statement.rows.front().begin - statement.encoded.begin;
  const std::size_t end = statement.rows.back().begin + statement.rows.back().size - statement.encoded.begin;
  return std::string(whole.substr(0, begin)).append(whole.substr(end));
}

void append_cursor_lines(std::string& out, std::string_view results, const command::StatementResult& statement,
                         const CursorStep& step) {
  const std::string number = std::to_string(step.step);
  if (statement.error) {
    out += R"({"type":"step_error","step":)" + number + ",\"error\":" + error_json(*statement.error) + "}\n";
    return;
  }
  if (!step.continued) {
    out += R"({"type":"step_begin","step":)" + number + ",\"cols\":";
    out.append(statement.columns.size == 0 ? "[]" : bytes_at(results, statement.columns)).append("}\n");
  }
  if (step.rows == WantRows::Yes)
    for (const command::Span row : statement.rows)
      out.append(R"({"type":"row","row":)").append(bytes_at(results, row)).append("}\n");
  if (statement.more) return;
  out += R"({"type":"step_end","affected_row_count":)" + std::to_string(statement.affected) +
         ",\"last_insert_rowid\":" + (statement.rowid ? "\"" + std::to_string(*statement.rowid) + "\"" : "null") +
         "}\n";
}

}  // namespace rq::hrana
