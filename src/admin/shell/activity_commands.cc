// .activity, .cancel, .top, .slow and .slowlog (docs/reference/http.md#activity).
#include <algorithm>

#include "base/json_writer.h"
#include "base/strings.h"
#include "shell/period.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

constexpr std::size_t kTopRows = 20, kSlowCauses = 5;
constexpr std::size_t kColumnBytes = 120;  // of a statement, in the modes that align columns

Json sql_of(const Json& row, Mode mode) {
  const std::string& sql = row["sql"].text();
  if (sql.size() <= kColumnBytes || (mode != Mode::Column && mode != Mode::Box && mode != Mode::Table))
    return row["sql"];
  std::size_t size = kColumnBytes;
  while (size > 0 && (static_cast<unsigned char>(sql[size]) & 0xc0U) == 0x80) --size;  // UTF-8
  return Json::string(sql.substr(0, size) + "...");
}

// A whole number divided by 1000, with three decimals.
Json thousandths(const Json& number) {
  std::string digits = number.text();
  digits.insert(0, 4 - std::min<std::size_t>(digits.size(), 4), '0');
  return Json::number(digits.insert(digits.size() - 3, "."));
}

std::string locks_of(const Json& transaction) {
  if (transaction.has("blocked_by")) return ", blocked by " + transaction["blocked_by"].text();
  return transaction["write_lock"].truth()  ? ", holds write lock"
         : transaction["row_locks"].truth() ? ", uses row locks"
                                            : "";
}

std::string state_of(const Json& statement) {
  std::string waits_for = statement["waits_for"].text();
  std::ranges::replace(waits_for, '_', ' ');
  if (!waits_for.empty()) return "waiting for " + waits_for;
  return statement.has("index") ? "applying entry " + statement["index"].text() : "running";
}

std::string time_of(const Json& unix_ms, const char* format) {
  return local_time_text(to_number<std::int64_t>(unix_ms.text()).value_or(0) / 1000, format);
}

// An ORM's list of columns would hide the table and the condition.
std::string without_columns(std::string sql) {
  const std::size_t from = sql.find(" FROM ");
  if (sql.starts_with("SELECT ") && from != std::string::npos && from > 40 && sql.find('(') > from)
    sql.replace(0, from, "SELECT ...");
  return sql;
}

// A server of an earlier release gives no verdict.
bool is_problem(const Json& cause) { return !cause.has("problem") || cause["problem"].truth(); }

std::string cause_text(const Json& cause) {
  std::string out = cause["summary"].text() + "\n";
  const auto line = [&out](const char* label, std::string text) {
    std::ranges::replace_if(
        text, [](unsigned char byte) { return byte < ' '; }, ' ');
    if (!text.empty()) out.append("   ").append(label).append(text).append("\n");
  };
  const bool has_seconds = to_number<std::int64_t>(cause["first"].text()).value_or(0) % 60'000 != 0;  // an outage
  const char* const format = has_seconds ? "%F %T" : "%F %H:%M";
  std::string when = time_of(cause["first"], format);
  if (const std::string last = time_of(cause["last"], format); last != when) when += " to " + last;
  for (const Json& node : cause["nodes"].elements()) when += ", node " + node.text();
  line("when: ", cause.has("user") ? when + ", user " + cause["user"].text() : when);
  for (const Json& sql : cause["statements"].elements()) line("sql:  ", without_columns(sql.text()));
  line("plan: ", cause["plan"].text());
  if (is_problem(cause) || !cause["indexes"].elements().empty()) line("fix:  ", cause["advice"].text());
  for (const Json& index : cause["indexes"].elements()) line("      ", index.text());
  return out;
}

std::string slow_text(const Json& report, bool shows_all) {
  const auto& causes = report["causes"].elements();
  const auto wanted = shows_all ? causes.size() : static_cast<std::size_t>(std::ranges::count_if(causes, is_problem));
  const std::size_t shown = shows_all ? wanted : std::min(wanted, kSlowCauses);
  std::string out = time_of(report["from"], "%F %H:%M") + " to " + time_of(report["to"], "%F %H:%M %Z");
  if (report.has("verdict")) out = report["verdict"].text() + " (" + out + ")";
  if (causes.empty()) return out + ": nothing expensive is recorded\n";
  out += shown == 0 ? "; .slow all lists the ordinary work\n" : ", the worst cause first\n";
  for (std::size_t i = 0; i < shown; ++i)
    out += std::to_string(i + 1) + (is_problem(causes[i]) ? ". " : ". (ordinary) ") + cause_text(causes[i]);
  return shown < wanted ? out + ".slow all lists the others\n" : out;
}

}  // namespace

// Errors of these routes have a reason in JSON. A server without them responds 404 with none.
std::optional<Json> Session::request_activity(web::Request request) {
  const bool cancels = request.method == "POST";
  const Result<web::Response> response = client_.send(std::move(request));
  if (!response) return error(response.error()), std::nullopt;
  Result<Json> json = Json::parse(response->body);
  if (json && response->status == 200) return *std::move(json);
  if (response->status == 401 && !(json && json->has("error")))
    error(cancels ? "unauthorized: this command requires the status and execute permissions"
                  : "unauthorized: this command requires the status permission",
          2);
  else if (json && json->has("error"))
    error((*json)["error"].text(), response->status == 503 || response->status == 401 ? 2 : 1);
  else if (response->status == 404 && !lacks_database(response->body))
    error("this node's release does not support this command; connect to an upgraded node", 2);
  else
    error(status_problem(*response, StatusForm::WithBody), 2);
  return std::nullopt;
}

void Session::note_incomplete(const Json& nodes) {
  for (const Json& node : nodes.elements()) {
    const std::string name = "node " + node["id"].text();
    if (node.has("error")) note(name + " is missing: " + node["error"].text());
    if (node.has("warning")) note(name + ": " + node["warning"].text());
    if (node.has("omitted")) note(name + " has " + node["omitted"].text() + " more that are not shown");
  }
}

void Session::run_activity(const std::string& argument) {
  if (!argument.empty()) return error(".activity takes no argument; to stop a statement, use .cancel ID");
  const std::optional<Json> json = request_activity({.method = "GET", .target = "activity"});
  if (!json) return;
  Rows rows{.columns = {"id", "node", "user", "state", "seconds", "sql"}};
  const auto add = [&](const Json& row, std::string state) {
    rows.values.push_back({row["id"], row["node"], Json::string(row["user"].text()), Json::string(std::move(state)),
                           thousandths(row["elapsed_ms"]), sql_of(row, settings_.render.mode)});
  };
  for (const Json& statement : (*json)["statements"].elements()) add(statement, state_of(statement));
  for (const Json& open : (*json)["transactions"].elements())
    add(open, open["state"].text() + " transaction" + locks_of(open));
  show_rows(rows);
  note_incomplete((*json)["nodes"]);
}

void Session::run_cancel(const std::string& argument) {
  const std::vector<std::string> words = argument_words(argument);
  if (words.size() != 1) return error("please specify one ID to cancel; .activity lists them");
  web::Request request{.method = "POST", .target = "activity/cancel"};
  request.headers.emplace_back("Content-Type", "application/json");
  request.body =
      JsonObject().text("id", words[0].substr(0, words[0].size() - (words[0].ends_with(';') ? 1 : 0))).json();
  if (request_activity(std::move(request))) print("canceled\n");
}

void Session::run_top(const std::string& argument) {
  const std::size_t count = argument.empty() ? kTopRows : to_number<std::size_t>(argument).value_or(0);
  if (count == 0) return error("invalid number of statements '" + argument + "'. Use a positive integer");
  const std::optional<Json> json = request_activity(
      {.method = "GET", .target = "activity/top?max_rows=" + std::to_string(std::min<std::size_t>(count, INT32_MAX))});
  if (!json) return;
  Rows rows{.columns = {"total_ms", "calls", "mean_ms", "max_ms", "rows", "errors", "sql"}};
  for (const Json& row : (*json)["statements"].elements())
    rows.values.push_back({thousandths(row["total_us"]), row["calls"], thousandths(row["mean_us"]),
                           thousandths(row["max_us"]), row["rows"], row["errors"], sql_of(row, settings_.render.mode)});
  show_rows(rows);
  note_incomplete((*json)["nodes"]);
}

void Session::run_slow(const std::string& argument) {
  const std::int64_t now = unix_ms(SystemClock().wall()) / 1000 + 1;
  const bool shows_all = argument == "all" || argument.starts_with("all ");
  const Result<Period> period = parse_period(argument.substr(shows_all ? 3 : 0), now);
  if (!period) return error(period.error().detail);
  const std::string query = "?from=" + std::to_string(period->from * 1000) + "&to=" + std::to_string(period->to * 1000);
  const std::optional<Json> json = request_activity({.method = "GET", .target = "activity/slow" + query});
  if (!json) return;
  print(slow_text(*json, shows_all));
  if (std::chrono::seconds(now - period->from) > std::chrono::days(7)) note("records are deleted after 7 days");
  note_incomplete((*json)["nodes"]);
}

void Session::run_slowlog(const std::string& argument) {
  web::Request request{.method = "POST", .target = "activity/slow-log"};
  request.headers.emplace_back("Content-Type", "application/json");
  request.body = JsonObject().text("threshold", argument == "off" ? "0" : argument).json();
  const std::optional<Json> json = request_activity(std::move(request));
  if (!json) return;
  print("slow query log of this database: " + argument + ", on each node until it restarts\n");
  note_incomplete((*json)["nodes"]);
}

}  // namespace rq::shell
