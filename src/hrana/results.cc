#include "hrana/results.h"

#include <rapidjson/document.h>

#include <charconv>

#include "hrana/encoder.h"

namespace rq::hrana {
namespace {

constexpr std::string_view kHead = "{\"results\":[", kErrorHead = "{\"error\":";
constexpr std::string_view kColumns = "{\"cols\":[", kRows = "],\"rows\":[",
                           kAffected = "],\"affected_row_count\":", kRowid = ",\"last_insert_rowid\":";

// Where the value that begins at `at` ends: in front of a comma or a bracket.
std::size_t end_of_value(std::string_view text, std::size_t at) {
  int depth = 0;
  for (; at < text.size(); ++at) {
    switch (text[at]) {
      case '"':
        for (++at; text[at] != '"'; ++at)
          if (text[at] == '\\') ++at;
        break;
      case '[':
      case '{':
        ++depth;
        break;
      case ']':
      case '}':
        if (depth-- == 0) return at;
        break;
      case ',':
        if (depth == 0) return at;
        break;
      default:
        break;
    }
  }
  return at;
}

std::int64_t number_at(std::string_view text, std::size_t at) {
  std::int64_t out = 0;
  std::from_chars(text.data() + at, text.data() + text.size(), out);
  return out;
}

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

std::vector<std::string_view> elements_of(std::string_view list) {
  std::vector<std::string_view> out;
  for (std::size_t at = 0; at < list.size() && list[at] != ']'; ++at) {
    const std::size_t end = end_of_value(list, at);
    out.push_back(list.substr(at, end - at));
    at = end;
    if (end < list.size() && list[end] == ']') break;
  }
  return out;
}

Results results_of(session::SqlReply&& reply) {
  Results out;
  if (reply.rendered.empty()) {
    if (!reply.outcome.error.empty()) return {.elements = {}, .error = std::move(reply.outcome.error)};
    for (const std::string_view element : elements_of(reply.outcome.results)) out.elements.emplace_back(element);
    return out;
  }
  const std::string_view body = reply.rendered;
  if (!body.starts_with(kHead)) return {.elements = {}, .error = "unreadable answer of the leader"};
  std::size_t end = kHead.size();
  for (const std::string_view element : elements_of(body.substr(kHead.size()))) {
    out.elements.emplace_back(element);
    end = static_cast<std::size_t>(element.data() + element.size() - body.data());
  }
  rapidjson::Document rest;  // {"results":[],"error":"..."}
  const std::string tail = "{\"results\":[" + std::string(body.substr(end));
  rest.Parse(tail.data(), tail.size());
  if (const auto error = rest.IsObject() ? rest.FindMember("error") : rest.MemberEnd();
      rest.IsObject() && error != rest.MemberEnd() && error->value.IsString())
    out.error.assign(error->value.GetString(), error->value.GetStringLength());
  return out;
}

std::optional<std::string_view> error_in(std::string_view element) {
  if (!element.starts_with(kErrorHead)) return std::nullopt;
  return element.substr(kErrorHead.size(), element.size() - kErrorHead.size() - 1);
}

// Within a string no quote stands alone, so that none of the marks can be part of one.
StatementResult read_result(std::string_view json) {
  StatementResult out;
  const std::size_t rows = json.find(kRows), affected = json.rfind(kAffected), rowid = json.rfind(kRowid);
  if (!json.starts_with(kColumns) || rows == std::string_view::npos || affected == std::string_view::npos ||
      rowid == std::string_view::npos)
    return out;  // a description
  out.columns = json.substr(kColumns.size(), rows - kColumns.size());
  out.rows = json.substr(rows + kRows.size(), affected - rows - kRows.size());
  out.affected = number_at(json, affected + kAffected.size());
  if (const std::size_t value = rowid + kRowid.size(); json[value] == '"') out.rowid = number_at(json, value + 1);
  return out;
}

std::string without_rows(const std::string& json) {
  const StatementResult result = read_result(json);
  if (result.rows.empty()) return json;
  const auto begin = static_cast<std::size_t>(result.rows.data() - json.data());
  return json.substr(0, begin) + json.substr(begin + result.rows.size());
}

}  // namespace rq::hrana
