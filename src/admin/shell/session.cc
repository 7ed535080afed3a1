#include "shell/session.h"

#include <unistd.h>

#include <algorithm>

#include "shell/effect.h"
#include "shell/files.h"
#include "shell/shown_values.h"
#include "shell/statement.h"
#include "shell/user_text.h"

namespace rq::shell {
namespace {

constexpr std::chrono::seconds kSchemaAge{5};

std::string six_digits(const Json& seconds) {
  if (!seconds.is(Json::Kind::Number)) return "0.000000";
  char text[64];
  std::snprintf(text, sizeof(text), "%.6f", std::strtod(seconds.text().c_str(), nullptr));
  return text;
}

std::optional<Rows> rows_of(const Json& result) {
  if (!result.has("columns")) return std::nullopt;
  Rows rows{.columns = texts_of(result["columns"]), .types = texts_of(result["types"])};
  for (const Json& row : result["values"].elements()) {
    rows.values.push_back(row.elements());
    rows.values.back().resize(rows.columns.size());
  }
  return rows;
}

// These write each value as it is stored. rqlite v10 ignores `exact`; there, byte arrays tell BLOBs from text.
bool needs_exact_values(Mode mode) { return mode == Mode::Insert || mode == Mode::CsvExact; }

Result<Json> only_result(std::vector<Json> results) {
  if (results.size() != 1) return fail(Errc::Sql, "unexpected results length: " + std::to_string(results.size()));
  if (results[0].has("error")) return fail(Errc::Sql, results[0]["error"].text());
  return std::move(results[0]);
}

constexpr std::string_view kSchemaQuery =
    "SELECT m.name, p.name, p.type FROM sqlite_master m JOIN pragma_table_info(m.name) p "
    "WHERE m.type IN ('table', 'view') AND m.name NOT LIKE 'sqlite_%'";

Schema schema_of(const Json& result) {
  Schema schema;
  for (const Json& row : result["values"].elements()) {
    std::vector<Json> values = row.elements();
    values.resize(3);
    schema.columns[values[0].text()].push_back(values[1].text());
    schema.types[values[0].text()].push_back(values[2].text());
  }
  return schema;
}

// The server's, of .tables and .schema: the name, or the text that makes it.
bool is_own_table(const std::vector<Json>& row) {
  constexpr std::string_view kOwn = "sqlite_rq_", kMakes = "CREATE TABLE ";
  std::string_view text = row.empty() ? std::string_view() : row[0].text();
  if (text.starts_with(kMakes)) text.remove_prefix(kMakes.size());
  return text.starts_with(kOwn);
}

}  // namespace

FileArgument file_argument(std::string_view argument) {
  constexpr std::string_view kOption = "--encoding";
  const std::string_view whole = trimmed(argument);
  const std::size_t at = whole.rfind(kOption);
  if (at == std::string_view::npos || (at > 0 && whole[at - 1] != ' ')) return {std::string(argument), {}};
  const std::string_view behind = whole.substr(at + kOption.size());
  if (behind.empty() || (behind[0] != ' ' && behind[0] != '=')) return {std::string(argument), {}};
  const std::string_view rest = trimmed(behind.substr(1));
  const std::size_t end = at > 0 ? rest.size()
                                 : std::min(rest.find(' '), rest.size());  // before the file, or behind it
  return {std::string(trimmed(at > 0 ? whole.substr(0, at) : rest.substr(end))), std::string(rest.substr(0, end))};
}

std::vector<std::string> argument_words(std::string_view argument) {
  std::vector<std::string> words;
  char quote = 0, closed = 0;  // `closed`: the quote that the previous character ended
  bool in_word = false;
  for (const char c : argument) {
    const bool is_doubled = c == std::exchange(closed, c == quote ? c : '\0');
    if (quote != 0 ? c == quote : (c == '"' || c == '\'')) {
      if (is_doubled) words.back() += c;
      quote = quote != 0 ? '\0' : c;
      if (!in_word) words.emplace_back();
      in_word = true;
    } else if (quote == 0 && (c == ' ' || c == '\t')) {
      in_word = false;
    } else {
      if (!in_word) words.emplace_back();
      in_word = true;
      words.back() += c;
    }
  }
  return words;
}

std::vector<std::string> command_words(std::string_view argument) {
  argument = trimmed(argument);
  if (argument.ends_with(';')) argument.remove_suffix(1);
  return argument_words(argument);
}

Session::~Session() {
  if (output_ != nullptr) std::fclose(output_);
}

void Session::print(std::string_view text) {
  wipe_progress();
  std::fwrite(text.data(), 1, text.size(), stdout);
  std::fflush(stdout);
}

void Session::put(std::string_view text) {
  wipe_progress();
  std::FILE* to = output_ != nullptr ? output_ : stdout;
  if (std::fwrite(text.data(), 1, text.size(), to) != text.size() || std::fflush(to) != 0)
    error("write " + output_name_ + ": the output could not be written");
  if (once_) {
    once_ = false;
    static_cast<void>(set_output(""));
  }
}

void Session::error(std::string_view text, int code) {
  const std::string_view mark = settings_.color ? "\x1b[31mERR!\x1b[0m " : "ERR! ";
  std::FILE* to = settings_.style == Style::Script ? stderr : stdout;
  wipe_progress();
  std::fputs((std::string(mark) + std::string(text) + "\n" + (code == 1 ? place_ : std::string())).c_str(), to);
  std::fflush(to);
  failed_ = true;
  exit_code_ = std::max(exit_code_, code);
  if (settings_.style == Style::Script && settings_.bail) done_ = true;
}

void Session::error(const Error& problem) {
  if (problem.code == Errc::Canceled && settings_.style == Style::Interactive) print("\n");  // the terminal shows ^C
  error(problem.text(), is_server_gone(problem) ? 2 : 1);
}

void Session::note_effect(WriteEffect effect) {
  const std::string text(effect_note(effect));
  if (!text.empty()) settings_.style == Style::Piped ? note_on_stderr(text) : note(text);
}

void Session::resume_input() {
  if (settings_.style != Style::Interactive) return;
  abandons_input_ = false;
  clear_interrupt();
}

void Session::result_error(const std::string& text) {
  failed_ = true;
  if (settings_.style == Style::Script) {
    wipe_progress();
    std::fputs(("Error: " + text + "\n" + place_).c_str(), stderr);
    exit_code_ = std::max(exit_code_, 1);
    if (settings_.bail) done_ = true;
    return;
  }
  put("Error: " + text + "\n" + place_);
}

Result<> Session::set_output(const std::string& path) {
  if (output_ != nullptr) std::fclose(output_);
  output_ = nullptr;
  output_name_ = "stdout";
  if (path.empty() || path == "stdout") return {};
  output_ = std::fopen(path.c_str(), "we");
  if (output_ == nullptr) return fail(Errc::Io, open_problem(path, errno));
  output_name_ = path;
  return {};
}

bool Session::is_command(std::string_view line) const {
  const std::string_view text = trimmed(line);
  if (find_command(text) != nullptr) return true;
  // In rqlite v10 an unknown dot command is SQL; the server then tells what it thinks of it.
  return settings_.style != Style::Piped && text.size() > 1 && text[0] == '.' && !(text[1] >= '0' && text[1] <= '9');
}

std::string Session::unauthorized() const {
  if (settings_.style == Style::Piped) return "unauthorized";
  if (client_.token_expired()) return "unauthorized: the token has expired";
  return settings_.has_user
             ? "unauthorized: the user name or password is wrong, or the user lacks the permission for this command"
             : "unauthorized: this command requires a user; start the shell with -u USER";
}

std::string Session::status_problem(const web::Response& response, StatusForm form) const {
  const std::string status = response.status_text();
  switch (form) {
    case StatusForm::WithBody:
      return "server responded with " + status + ": " + response.body;
    case StatusForm::Colon:
    case StatusForm::Plain:
      break;
  }
  std::string text = (form == StatusForm::Colon ? "server responded with: " : "server responded with ") + status;
  // rqlite v10 keeps the reason to itself.
  if (settings_.style != Style::Piped && !trimmed(response.body).empty())
    text.append(": ").append(trimmed(response.body));
  return text;
}

std::optional<web::Response> Session::request(web::Request request, StatusForm form, Client::Patience patience,
                                              const web::BodySink& sink) {
  auto response = client_.send(std::move(request), patience, sink);
  if (!response) {
    error(response.error());
    return std::nullopt;
  }
  if (response->status == 200 || response->status == 204) return std::move(*response);
  error(response->status == 401 ? unauthorized() : status_problem(*response, form), 2);
  return std::nullopt;
}

std::optional<Json> Session::request_json(web::Request wanted, StatusForm form) {
  const auto response = request(std::move(wanted), form);
  if (!response) return std::nullopt;
  auto json = Json::parse(response->body);
  if (!json) {
    error(json.error().text());
    return std::nullopt;
  }
  return std::move(*json);
}

void Session::begin_script(std::string name) {
  scripts_.push_back({.script = std::make_shared<const std::string>(std::move(name))});
  setting_scope_.end_part();
}

void Session::at(std::uint64_t line, std::string_view text) {
  scripts_.back().line = line;
  place_ = place_text(scripts_.back(), text);
}

void Session::end_script() {
  scripts_.pop_back();
  setting_scope_.end_part();
  place_.clear();
  if (scripts_.empty() && interrupted()) {
    failed_ = true;  // so that its transaction is rolled back
    if (settings_.style != Style::Piped) note("Ctrl-C ended the script; any remaining statements are not executed");
  }
  if (!scripts_.empty() || settings_.style == Style::Script || !scripted_) return;
  // What the script leaves open continues with the lines that are typed or piped.
  roll_back_after_error();
  flush();
  scripted_ = false;
}

std::string Session::place_text(const Place& place, std::string_view text) const {
  constexpr std::size_t kShown = 100;
  // Piped: what rqlite v10 prints, and no more.
  if (!place.script || place.script->empty() || place.line == 0 || settings_.style == Style::Piped) return {};
  text = trimmed(text.substr(0, text.find('\n')));
  std::size_t shown = std::min(text.size(), kShown);
  while (shown < text.size() && (static_cast<unsigned char>(text[shown]) & 0xC0U) == 0x80U)
    --shown;  // between two characters
  return "  " + *place.script + ", line " + std::to_string(place.line) + ": " + std::string(text.substr(0, shown)) +
         (shown < text.size() ? "...\n" : "\n");
}

std::string Session::sql_parameters() const {
  std::string parameters;
  if (needs_exact_values(settings_.render.mode)) {
    parameters += "&blob_array=&exact=";
  } else {
    if (settings_.blob_array && !settings_.force_writes) parameters += "&blob_array=";
    // Release 6 ignores this parameter. With `exact`, it would not tell which BLOBs the API shows as text.
    if (connection_.has_sessions()) parameters += "&undeclared_blobs=";
  }
  if (!settings_.force_writes && settings_.style != Style::Piped) {
    if (!settings_.freshness.empty()) parameters += "&freshness=" + query_escaped(settings_.freshness);
    if (settings_.consistency_given) parameters += "&level=" + settings_.consistency;
  }
  if (may_lag()) parameters += "&raft_index=" + own_writes();
  if (settings_.timer) parameters += "&timings=";
  return parameters;
}

bool Session::may_lag() const {
  return settings_.style != Style::Piped && settings_.consistency_given &&
         (settings_.consistency == "none" || settings_.consistency == "auto");
}

std::string Session::own_writes() const {
  return may_lag() && written_ != 0 ? "&min_index=" + std::to_string(written_) : "";
}

Result<Json> Session::own_query(const std::string& sql, const std::string& target) {
  if (!connection_.in_transaction()) {
    RQ_TRY(const web::Response response, client_.send({.method = "GET", .target = target}));
    if (response.status != 200) return fail(Errc::Unreachable, status_problem(response, StatusForm::WithBody));
    RQ_TRY(Json body, Json::parse(response.body));
    if (!body["error"].text().empty()) return fail(Errc::Sql, body["error"].text());
    return only_result(body.take("results"));
  }
  auto reply = connection_.run({&sql, 1},
                               {.parameters = sql_parameters(), .repeatable = true, .may_commit = false});
  notice_lost_transaction();
  if (!reply) return fail(reply.error());
  std::vector<Json> results;
  for (Connection::Element& element : reply->elements) results.push_back(std::move(element.result));
  return only_result(std::move(results));
}

void Session::fixed_query(const std::string& sql) {
  std::string target = "db/query?";
  if (settings_.blob_array || needs_exact_values(settings_.render.mode)) target += "blob_array=&";
  target += "level=" + settings_.consistency + own_writes() + "&q=" + query_escaped(sql);
  if (settings_.timer) target += "&timings=";
  const Result<Json> result = own_query(sql, target);
  if (!result) return error(result.error());
  show_result(*result, false);
}

void Session::show_result(const Json& result, bool typed) {
  if (auto rows = rows_of(result)) {
    if (!typed) std::erase_if(rows->values, is_own_table);
    const ValueForms forms{.blob_array = settings_.blob_array && !settings_.force_writes,
                           .assumes_seconds = settings_.style != Style::Interactive};  // scripts rely on it
    const std::string assumed =
        needs_exact_values(settings_.render.mode) ? "" : convert_exact_values(*rows, result, forms);
    const std::string loss = csv_export_note(*rows, settings_.render.mode);
    if (!loss.empty() || !assumed.empty())  // never on stdout, which has the rows
      std::fprintf(stderr, "note: %s\n", (loss.empty() ? assumed : loss).c_str());
    std::string text = render(*rows, settings_.render);
    if (settings_.timer) text += "Run Time: " + six_digits(result["time"]) + " seconds\n";
    return put(text);
  }
  const std::string affected = result["rows_affected"].text().empty() ? "0" : result["rows_affected"].text();
  std::string text = affected + (affected == "0" || affected == "1" ? " row affected" : " rows affected");
  if (settings_.timer) text += " (" + six_digits(result["time"]) + " sec)";
  text += '\n';
  if (settings_.changes)
    text += "last insert ID: " + (result["last_insert_id"].text().empty() ? "0" : result["last_insert_id"].text()) +
            "\n";
  put(text);
}

void Session::show_rows(const Rows& rows) { put(render(rows, settings_.render)); }

const Schema& Session::schema() {
  const auto now = std::chrono::steady_clock::now();
  if (schema_read_ != std::chrono::steady_clock::time_point{} && now - schema_read_ < kSchemaAge) return schema_;
  schema_read_ = now;
  const auto response = client_.look("db/query?level=none&q=" + query_escaped(kSchemaQuery));
  if (!response || response->status != 200) return schema_;
  if (auto body = Json::parse(response->body))
    if (const Result<Json> result = only_result(body->take("results"))) schema_ = schema_of(*result);
  return schema_;
}

bool Session::read_schema() {
  const Result<Json> result = own_query(std::string(kSchemaQuery),
                                        "db/query?level=weak&q=" + query_escaped(kSchemaQuery));
  if (!result) return error(result.error()), false;
  schema_ = schema_of(*result);
  return true;
}

}  // namespace rq::shell
