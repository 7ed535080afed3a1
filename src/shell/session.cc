#include "shell/session.h"

#include <unistd.h>

#include <algorithm>
#include <charconv>

#include "base/go_text.h"
#include "base/letters.h"
#include "shell/files.h"
#include "shell/statement.h"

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
  Rows rows;
  for (const Json& name : result["columns"].elements()) rows.columns.push_back(name.text());
  for (const Json& row : result["values"].elements()) {
    rows.values.push_back(row.elements());
    rows.values.back().resize(rows.columns.size());
  }
  return rows;
}

// An INSERT must write each value as it is stored. rqlite v10 ignores `exact`; there, byte arrays tell BLOBs from text.
bool needs_exact_values(Mode mode) { return mode == Mode::Insert; }

// CREATE, DROP, ALTER; a transaction may hold one.
bool changes_schema(std::string_view sql) {
  Tokenizer tokenizer(sql);
  while (const auto token = tokenizer.next()) {
    if (token->kind != Token::Kind::Word || token->text.size() < 4 || token->text.size() > 8) continue;
    std::string word(token->text);
    std::transform(word.begin(), word.end(), word.begin(),
                   [](char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 32) : c; });
    if (word == "CREATE" || word == "DROP" || word == "ALTER" || word == "ROLLBACK") return true;
  }
  return false;
}

// Outside of quotes, where nobody sees it.
bool has_no_break_space(std::string_view statement) {
  Tokenizer tokenizer(statement);
  while (const auto token = tokenizer.next())
    if (token->kind == Token::Kind::Word && token->text.find("\xC2\xA0") != std::string_view::npos) return true;
  return false;
}

// These are refused as the only statement of a text, as rqlite v10 does. With another one they are taken, and change
// nothing.
bool refused_alone(std::string_view statement) {
  Tokenizer tokenizer(statement);
  std::string words[3];
  for (std::string& word : words)
    if (const auto token = tokenizer.next()) word = lower_case(token->text);
  return words[0] == "pragma" &&
         (words[1] == "journal_mode" || words[1] == "synchronous" || words[1] == "wal_autocheckpoint") &&
         (words[2] == "=" || words[2] == "(");
}

// The server's, of .tables and .schema: the name, or the text that makes it.
bool is_own_table(const std::vector<Json>& row) {
  constexpr std::string_view kOwn = "sqlite_rq_", kMakes = "CREATE TABLE ";
  std::string_view text = row.empty() ? std::string_view() : row[0].text();
  if (text.starts_with(kMakes)) text.remove_prefix(kMakes.size());
  return text.starts_with(kOwn);
}

}  // namespace

AnswerError answer_error(const std::string& body) {
  const auto json = Json::parse(body);
  if (!json) return {json.error().text()};
  const auto& results = (*json)["results"].elements();
  for (std::size_t i = 0; i < results.size(); ++i)
    if (const std::string& wrong = results[i]["error"].text(); !wrong.empty()) return {wrong, i};
  return {(*json)["error"].text(), results.size()};
}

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
  char quote = 0;
  bool in_word = false;
  for (const char c : argument) {
    if (quote != 0 ? c == quote : (c == '"' || c == '\'')) {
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
    error("write " + output_name_ + ": the text could not be written");
  if (once_) {
    once_ = false;
    static_cast<void>(set_output(""));
  }
}

void Session::error(std::string_view text, int code) {
  const std::string_view mark = settings_.color ? "\x1b[31mERR!\x1b[0m " : "ERR! ";
  std::FILE* to = settings_.style == Style::Script ? stderr : stdout;
  wipe_progress();
  std::fputs((std::string(mark) + std::string(text) + "\n" + (code == 1 ? place() : std::string())).c_str(), to);
  std::fflush(to);
  exit_code_ = std::max(exit_code_, code);
  if (settings_.style == Style::Script && settings_.bail) done_ = true;
}

void Session::error(const Error& problem) {
  if (problem.code == Errc::Canceled) print("\n");  // the terminal shows ^C
  const bool server_gone = problem.code == Errc::Unreachable || problem.code == Errc::Timeout ||
                           problem.code == Errc::Closed;
  error(problem.text(), server_gone ? 2 : 1);
}

void Session::result_error(const std::string& text) {
  if (settings_.style == Style::Script) {
    wipe_progress();
    std::fputs(("Error: " + text + "\n" + place()).c_str(), stderr);
    exit_code_ = std::max(exit_code_, 1);
    if (settings_.bail) done_ = true;
    return;
  }
  put("Error: " + text + "\n" + place());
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
  error(response->status == 401 ? "unauthorized" : status_problem(*response, form), 2);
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
  Script script{.name = std::move(name)};
  if (!scripts_.empty()) script.settings = scripts_.back().settings;
  for (ScriptSetting& setting : script.settings) setting.own = false;
  scripts_.push_back(std::move(script));
}

void Session::at(std::uint64_t line, std::string_view text) {
  constexpr std::size_t kShown = 100;
  const auto first = Tokenizer(text).next();
  text.remove_prefix(first ? first->offset : 0);
  text = trimmed(text.substr(0, text.find('\n')));
  std::size_t shown = std::min(text.size(), kShown);
  while (shown < text.size() && (static_cast<unsigned char>(text[shown]) & 0xC0U) == 0x80U)
    --shown;  // between two characters
  scripts_.back().line = line;
  scripts_.back().statement = line == 0 ? ""
                                        : "line " + std::to_string(line) + ": " + std::string(text.substr(0, shown)) +
                                              (shown < text.size() ? "..." : "");
}

void Session::end_script() {
  const Script script = std::move(scripts_.back());
  scripts_.pop_back();
  if (script.sent) return;
  for (const ScriptSetting& setting : script.settings) {
    if (!setting.own) continue;
    web::Request request{.method = "POST", .target = "db/request"};
    append_json_string(request.body = "[", setting.text);
    request.body += ']';
    const auto response = client_.send(std::move(request));
    if (!response) return error(response.error());
    if (response->status != 200) return error(status_problem(*response, StatusForm::WithBody), 2);
    if (const AnswerError wrong = answer_error(response->body)) result_error(wrong.text);
  }
}

SettingsInFront Session::settings_in_front() const {
  SettingsInFront front;
  if (scripts_.empty()) return front;
  for (const ScriptSetting& setting : scripts_.back().settings) {
    append_json_string(front.json, setting.text);
    front.json += ',';
  }
  front.count = scripts_.back().settings.size();
  return front;
}

void Session::settings_were_used() {
  for (Script& script : scripts_) script.sent = true;
}

void Session::remember_settings(std::string_view text) {
  for (const std::string_view statement : split_statements(text)) {
    std::string name = cluster_setting(statement);
    if (name.empty()) continue;
    auto& settings = scripts_.back().settings;
    std::erase_if(settings, [&](const ScriptSetting& old) { return old.name == name; });
    settings.push_back({std::move(name), std::string(statement), true});
  }
}

std::string Session::place() const {
  // Piped: what rqlite v10 prints, and no more.
  if (scripts_.empty() || scripts_.back().name.empty() || scripts_.back().statement.empty() ||
      settings_.style == Style::Piped)
    return {};
  return "  " + scripts_.back().name + ", " + scripts_.back().statement + "\n";
}

// The answer has only the error. Tries the first half of the statements, and so on; none of that stays.
void Session::find_in_transaction(std::string_view transaction, const SettingsInFront& front) {
  constexpr std::size_t kTriedMax = 1u << 20;
  if (scripts_.empty() || settings_.style == Style::Piped || transaction.size() > kTriedMax) return;
  const auto statements = split_statements(transaction, false);
  if (statements.size() < 2) return;
  const auto end_of = [&](std::size_t count) {
    return static_cast<std::size_t>(statements[count - 1].data() - transaction.data()) + statements[count - 1].size();
  };
  std::size_t good = 1, bad = statements.size();
  while (bad - good > 1) {
    const std::size_t middle = good + (bad - good) / 2;
    web::Request request{.method = "POST", .target = "db/request"};
    append_json_string(request.body = "[" + front.json,
                       std::string(transaction.substr(0, end_of(middle))) + "\nROLLBACK");
    request.body += ']';
    const auto response = client_.send(std::move(request));
    if (!response || response->status != 200) return;
    (answer_error(response->body) ? bad : good) = middle;
  }
  const std::string_view failed = statements[bad - 1];
  const std::string_view before = transaction.substr(0, end_of(bad) - failed.size());
  const std::uint64_t begin = scripts_.back().line - first_line(transaction);
  at(begin + static_cast<std::uint64_t>(std::count(before.begin(), before.end(), '\n')) + first_line(failed), failed);
}

void Session::sql(std::string_view text) {
  if (refuses_as_lost(text)) return;
  const bool sets = !scripts_.empty() && !cluster_setting(text).empty();
  // Alone it would be for the cluster: a SELECT goes with it that nobody sees.
  const bool sets_only = sets && split_statements(text).size() == 1;
  const SettingsInFront front = settings_in_front();
  web::Request request{.method = "POST", .repeatable = only_reads(text)};
  request.body = "[" + front.json;
  append_json_string(request.body,
                     settings_.style != Style::Piped && refused_alone(text) ? "SELECT 1; " + std::string(text) : text);
  request.body += sets_only ? ",\"SELECT 1\"]" : "]";
  std::string parameters;
  const auto add = [&](const std::string& parameter) { parameters += (parameters.empty() ? "?" : "&") + parameter; };
  if (needs_exact_values(settings_.render.mode))
    add("blob_array=&exact=");
  else if (settings_.blob_array && !settings_.force_writes)
    add("blob_array=");
  if (!settings_.force_writes) {
    if (settings_.style != Style::Piped && !settings_.freshness.empty())
      add("freshness=" + query_escaped(settings_.freshness));
    if (settings_.style != Style::Piped && settings_.consistency_given) add("level=" + settings_.consistency);
  }
  if (may_lag()) add("raft_index=" + own_writes());
  if (settings_.timer) add("timings=");
  const bool in_transaction = !ticket_.empty();
  if (in_transaction) add("tx=" + ticket_);
  request.target = (settings_.force_writes ? "db/execute" : "db/request") + parameters;
  if (!sets_only) settings_were_used();
  const auto response = in_transaction ? send_in_transaction(std::move(request), text)
                                       : client_.send(std::move(request));
  if (!response) return error(response.error());
  if (response->status != 200) return error(status_problem(*response, StatusForm::WithBody), 2);
  if (changes_schema(text)) schema_read_ = {};
  const bool may_have_failed = response->body.find("\"error\"") != std::string::npos;
  if (in_transaction && ticket_.empty() && !may_have_failed && settings_.style != Style::Piped) return;  // its end
  if (may_have_failed && !in_transaction && answer_error(response->body)) find_in_transaction(text, front);
  const bool good = show_results(response->body, true, front.count, sets_only ? 1 : 0);
  if (good && sets) remember_settings(text);
  if (!good && settings_.style != Style::Piped && has_no_break_space(text))
    note(
        "the statement has a no-break space (U+00A0), as texts copied from web pages do. For SQL that is a letter: "
        "type a blank instead");
}

void Session::execute_transaction(const std::vector<std::string>& lines, const std::string& prompt) {
  const SettingsInFront front = settings_in_front();
  web::Request request{.method = "POST", .target = settings_.force_writes ? "db/execute" : "db/request"};
  if (settings_.timer) request.target += "?timings=";
  request.body = "[" + front.json;
  for (const std::string& line : lines) {
    append_json_string(request.body, trimmed(line));
    request.body += ',';
  }
  request.body.back() = ']';
  settings_were_used();
  schema_read_ = {};
  const auto response = client_.send(std::move(request));
  if (!response) return error(response.error());
  if (response->status != 200) return error(status_problem(*response, StatusForm::WithBody), 2);
  const auto json = Json::parse(response->body);
  if (!json) return error(json.error().text());
  if (const std::string& top = (*json)["error"].text(); !top.empty()) return error(top);
  const auto& results = (*json)["results"].elements();
  for (std::size_t i = front.count; i < results.size(); ++i) {
    if (i > front.count) print(prompt);
    if (const std::string& wrong = results[i]["error"].text(); !wrong.empty())
      result_error(wrong);
    else
      show_result(results[i]);
  }
}

bool Session::may_lag() const {
  return settings_.style != Style::Piped && settings_.consistency_given &&
         (settings_.consistency == "none" || settings_.consistency == "auto");
}

std::string Session::own_writes() const {
  return may_lag() && written_ != 0 ? "&min_index=" + std::to_string(written_) : "";
}

void Session::remember_write(const Json& answer) {
  std::uint64_t index = 0;
  const std::string& text = answer["raft_index"].text();
  std::from_chars(text.data(), text.data() + text.size(), index);
  written_ = std::max(written_, index);
}

void Session::fixed_query(std::string_view text) {
  web::Request request;
  request.target = "db/query?";
  if (settings_.blob_array || needs_exact_values(settings_.render.mode)) request.target += "blob_array=&";
  request.target += "level=" + settings_.consistency + own_writes() + "&q=" + query_escaped(text);
  if (settings_.timer) request.target += "&timings=";
  if (!ticket_.empty()) request.target += "&tx=" + ticket_;
  const auto response = ticket_.empty() ? client_.send(std::move(request))
                                        : send_in_transaction(std::move(request), text);
  if (!response) return error(response.error());
  if (response->status != 200) return error(status_problem(*response, StatusForm::WithBody), 2);
  show_results(response->body, false);
}

bool Session::show_results(const std::string& body, bool typed, std::size_t skipped, std::size_t more) {
  const auto tell = [&](const std::string& wrong) {
    if (typed)
      result_error(wrong);
    else
      error(wrong);
    return false;
  };
  const auto json = Json::parse(body);
  if (!json) return error(json.error().text()), false;
  remember_write(*json);
  if (const std::string& top = (*json)["error"].text(); !top.empty()) return error(top), false;
  const auto& results = (*json)["results"].elements();
  for (std::size_t i = 0; i < std::min(skipped, results.size()); ++i)
    if (const std::string& wrong = results[i]["error"].text(); !wrong.empty()) return tell(wrong);
  if (results.size() != skipped + 1 + more)
    return error("unexpected results length: " + std::to_string(results.size() - std::min(results.size(), skipped))),
           false;
  if (const std::string& wrong = results[skipped]["error"].text(); !wrong.empty()) return tell(wrong);
  show_result(results[skipped], typed);
  return true;
}

void Session::show_result(const Json& result, bool typed) {
  if (auto rows = rows_of(result)) {
    if (!typed) std::erase_if(rows->values, is_own_table);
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
  read_schema(true);
  return schema_;
}

bool Session::read_schema(bool as_help) {
  constexpr std::string_view kQuery =
      "SELECT m.name, p.name, p.type FROM sqlite_master m JOIN pragma_table_info(m.name) p "
      "WHERE m.type IN ('table', 'view') AND m.name NOT LIKE 'sqlite_%'";
  const std::string target = std::string("db/query?level=") + (as_help ? "none" : "weak") +
                             "&q=" + query_escaped(kQuery);
  const auto response = as_help ? client_.look(target) : client_.send({.method = "GET", .target = target});
  if (as_help && (!response || response->status != 200)) return false;
  if (!response) return error(response.error()), false;
  if (response->status != 200) return error(status_problem(*response, StatusForm::WithBody), 2), false;
  const auto json = Json::parse(response->body);
  const AnswerError wrong = answer_error(response->body);
  const auto rows = json && !wrong && (*json)["results"].elements().size() == 1
                        ? rows_of((*json)["results"].elements()[0])
                        : std::nullopt;
  if (!rows) {
    if (!as_help) error(wrong ? wrong.text : "the tables could not be read");
    return false;
  }
  schema_ = {};
  for (std::vector<Json> row : rows->values) {
    row.resize(3);
    schema_.columns[row[0].text()].push_back(row[1].text());
    schema_.types[row[0].text()].push_back(row[2].text());
  }
  return true;
}

}  // namespace rq::shell
