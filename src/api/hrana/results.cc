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

}  // namespace

std::string error_json(const command::StatementError& error) {
  std::string out;
  append_error_object(out, error, message_of(error));
  if (error.took_effect) out.insert(out.size() - 1, R"(,"effect":"committed")");
  return out;
}

void append_result(Rope& out, const Rope& results, const command::StatementResult& statement, WantRows rows) {
  const command::Span whole = statement.encoded, omitted = statement.all_rows;
  if (rows == WantRows::Yes || omitted.size == 0) return out.append(results, whole.begin, whole.size);
  const std::size_t after = omitted.begin + omitted.size;
  out.append(results, whole.begin, omitted.begin - whole.begin);
  out.append(results, after, whole.begin + whole.size - after);
}

void append_cursor_step(Rope& out, const Rope& results, const command::StatementResult& statement,
                        const CursorStep& step) {
  const std::string number = std::to_string(step.step);
  if (statement.error)
    return out.append(R"({"type":"step_error","step":)" + number + ",\"error\":" + error_json(*statement.error) +
                      "}\n");
  if (!step.continued) {
    out.append(R"({"type":"step_begin","step":)" + number + ",\"cols\":");
    out.append(results, statement.columns.begin, statement.columns.size);
    out.append(statement.columns.size == 0 ? "[]}\n" : "}\n");
  }
  if (step.rows == WantRows::Yes) out.append(results, statement.all_rows.begin, statement.all_rows.size);
  if (statement.more) return;
  out.append(R"({"type":"step_end","affected_row_count":)" + std::to_string(statement.affected) +
             ",\"last_insert_rowid\":" + (statement.rowid ? "\"" + std::to_string(*statement.rowid) + "\"" : "null") +
             "}\n");
}

void RowsToLines::operator()(std::string_view in, std::string& out) {
  while (!in.empty()) {
    if (place_ != Place::Between) {
      in.remove_prefix(place_ == Place::Line ? copy_line(in, out) : copy_row(in, out));
    } else if (in.front() == ',') {
      in.remove_prefix(1);
    } else if (in.front() == '[') {
      out += R"({"type":"row","row":)";
      place_ = Place::Row;
    } else {
      place_ = Place::Line;
    }
  }
}

std::size_t RowsToLines::copy_line(std::string_view in, std::string& out) {
  if (const std::size_t end = in.find('\n'); end != std::string_view::npos) {
    in = in.substr(0, end + 1);
    place_ = Place::Between;
  }
  out += in;
  return in.size();
}

// The values of a row contain no arrays, so it ends at the first bracket outside a string.
std::size_t RowsToLines::copy_row(std::string_view in, std::string& out) {
  Place place = place_;
  std::size_t size = 0;
  while (size < in.size() && place != Place::Between) {
    const char c = in[size++];
    if (place == Place::Escape)
      place = Place::String;
    else if (c == '"')
      place = place == Place::Row ? Place::String : Place::Row;
    else if (c == '\\')
      place = Place::Escape;
    else if (c == ']' && place == Place::Row)
      place = Place::Between;
  }
  out += in.substr(0, size);
  if (place == Place::Between) out += "}\n";
  place_ = place;
  return size;
}

std::string rows_to_lines(std::string_view entries) {
  std::string lines;
  RowsToLines()(entries, lines);
  return lines;
}

}  // namespace rq::hrana
