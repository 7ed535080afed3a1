// .databases, .use, .create and .drop (docs/reference/shell.md#databases).
#include <algorithm>

#include "base/database_name.h"
#include "base/strings.h"
#include "shell/confirm.h"
#include "shell/database_mentions.h"
#include "shell/database_options.h"
#include "shell/effect.h"
#include "shell/options.h"
#include "shell/session.h"
#include "shell/user_text.h"

namespace rq::shell {
namespace {

constexpr std::string_view kNoSupport =
    "this node does not support multiple databases; connect to an upgraded node, or check --prefix";

// It requires no permission: a 401 also shows that the database exists.
web::Request probe_of(const std::string& name) { return {.method = "GET", .target = "d/" + name + "/readyz?noleader"}; }

std::vector<std::string> names_in(const web::Response& list) {
  std::vector<std::string> names;
  for (const Json& entry : Json::parse(list.body).value_or(Json()).take("databases"))
    names.push_back(entry["name"].text());
  return names;
}

// A refused request would be a denial in the audit log. Without a description of the user, it is worth trying.
bool may_list_databases(const Json& user) {
  return !user.has("manages") || !user["manages"].elements().empty() ||
         std::ranges::count(texts_of(user["permissions"]), "status") > 0;
}

}  // namespace

std::vector<std::string> Session::database_names() {
  const Result<web::Response> response = client_.look_at_cluster("databases");
  return response && response->status == 200 ? names_in(*response) : std::vector<std::string>();
}

std::optional<web::Response> Session::request_databases(web::Request request, std::string_view permission) {
  const bool changes = request.method != "GET";
  Result<web::Response> response = client_.send_to_cluster(std::move(request));
  if (response && (response->status == 200 || response->status == 201)) return *std::move(response);
  if (!response)
    error(response.error());
  else if (response->status == 401)
    error("unauthorized: this command requires a user with the " + std::string(permission) + " permission", 2);
  else if (response->status == 404 && !lacks_database(response->body))
    error(kNoSupport, 2);
  else if (response->status == 400 || response->status == 404 || response->status == 409)
    error(trimmed(response->body));
  else
    error(status_problem(*response, StatusForm::Plain), 2);
  if (changes && (response ? effect_of(*response) : response.error().effect) != WriteEffect::None)
    note("the change may have been made: check .databases before you repeat it");
  return std::nullopt;
}

// Session tokens, log indexes and the schema belong to one database.
void Session::reset_session() {
  connection_.reset();
  written_ = 0;
  schema_ = {};
  schema_read_ = {};
}

Result<> Session::use_database(const std::string& name) {
  RQ_CHECK(check_database_name(name));
  RQ_TRY(const web::Response probe, client_.send_to_cluster(probe_of(name)));
  const bool only_main = probe.status == 404 && !lacks_database(probe.body);
  if (only_main && name != kMainDatabase) return fail(Errc::BadRequest, std::string(kNoSupport));
  if (!only_main && (probe.status == 400 || probe.status == 404))
    return fail(Errc::BadRequest, std::string(trimmed(probe.body)));
  client_.use(only_main ? "" : name);
  reset_session();
  return {};
}

Result<bool> Session::has_database(const std::string& name) {
  RQ_TRY(const web::Response probe, client_.send_to_cluster(probe_of(name)));
  return probe.status == 200 || probe.status == 401 || probe.status >= 500;
}

bool Session::has_named_databases() {
  return std::ranges::any_of(database_names(), [](const std::string& name) { return name != kMainDatabase; });
}

// Scripts that were written for a cluster with only `main` may pass any words, as they could to rqlite v10's shell.
Result<> Session::check_unused_names(std::span<const std::string> arguments, std::string_view host_variable) {
  for (const std::string& name : databases_mentioned(host_variable)) {
    RQ_TRY(const bool exists, has_database(name));
    if (exists && name != kMainDatabase)
      return fail(Errc::BadRequest, "RQLITE_HOST does not select a database in this form; end it with /d/" + name);
  }
  for (const std::string& word : arguments) {
    for (const std::string& name : databases_mentioned(word)) {
      if (name == kMainDatabase) continue;
      RQ_TRY(const bool exists, has_database(name));
      if (exists || (name != "true" && name != "false" && has_named_databases()))  // as in --insecure true
        return fail(Errc::BadRequest,
                    "an argument does not select a database; use -D " + name + ", or remove the argument");
    }
  }
  return {};
}

bool Session::refused_as_selection(std::string_view statement) {
  if (!selects_database(statement)) return false;
  if (!scripted_) flush();
  error("this does not select a database; use .use NAME, on a line of its own");
  abandon_input();
  return true;
}

// sqlite3 has `.backup DATABASE FILE`. Here that would be one file name with a space, and the current database.
bool Session::refused_as_database_and_file(std::string_view command, std::string_view argument) {
  const std::vector<std::string> words = argument_words(argument);
  if (words.size() < 2) return false;
  // What follows the file of .dump are tables.
  for (const std::string& word : {words.front(), command == ".dump" ? std::string() : words.back()}) {
    const bool is_current = client_.database().empty() ? word == kMainDatabase : word == client_.database();
    if (!is_database_name(word) || is_current) continue;
    const Result<bool> exists = has_database(word);
    if (exists && !*exists) continue;
    error(exists ? Error{Errc::BadRequest, std::string(command) + " takes no database name; run .use " + word +
                                               " first, or choose a file name without that word"}
                 : exists.error());
    return true;
  }
  return false;
}

void Session::abandon_input() {
  abandons_input_ = true;
  done_ = done_ || settings_.style != Style::Interactive;
  if (done_ || !scripts_.empty()) note("the rest of the input is not executed, because it is meant for that database");
}

Json Session::describe_user() {
  if (!settings_.has_user) return {};
  const Result<web::Response> response = client_.look("console/api/me");
  return response && response->status == 200 ? Json::parse(response->body).value_or(Json()) : Json();
}

void Session::learn_default_database() {
  if (!client_.database().empty()) return;
  if (const std::string name = describe_user()["default_database"].text(); is_database_name(name)) client_.use(name);
}

// It says nothing only if `main` is known to be the only database, as on a server whose release lacks the route.
void Session::note_database(std::string_view command) {
  const Json user = describe_user();
  std::vector<std::string> others;
  bool listed = false;
  if (may_list_databases(user)) {
    const Result<web::Response> response = client_.look_at_cluster("databases");
    if (interrupted() || (response ? response->status == 404 : response.error().code == Errc::Unreachable)) return;
    listed = response && response->status == 200;
    if (listed) others = names_in(*response);
  }
  std::string current = client_.database().empty() ? user["default_database"].text() : client_.database();
  if (current.empty() && (!settings_.has_user || user.has("permissions"))) current = kMainDatabase;
  std::erase(others, current);
  if (listed && current == kMainDatabase && others.empty()) return;
  if (listed && current.empty() && others == std::vector<std::string>{std::string(kMainDatabase)}) return;
  std::string text = std::string(command) + " covers only " +
                     (current.empty() ? "the user's default database" : "the database " + current);
  if (!listed) text += " (the shell cannot list any others)";
  if (!others.empty()) text += "; the cluster also has " + joined(others);
  if (client_.database().empty()) text += ". Select another with -D NAME or .use NAME";
  note_on_stderr(text);
}

void Session::run_databases(const std::string& argument) {
  if (!command_words(argument).empty()) return error(".databases takes no argument");
  const auto response = request_databases({.method = "GET", .target = "databases"}, "status");
  if (!response) return;
  Result<Json> list = Json::parse(response->body);
  if (!list) return error(list.error());
  Rows rows{.columns = {"name", "state", "leader", "nodes", "bytes", "max_bytes"}};
  std::vector<Json> findings = request_findings("d/main/findings");
  std::erase_if(findings, [](const Json& finding) { return !finding.has("database"); });
  for (const Json& entry : list->take("databases")) {
    std::string state = entry["state"].text();
    for (const Json& finding : findings) {
      const std::string& code = finding["code"].text();
      const bool stops_writes = code == "blocked" || code == "no_quorum" || code == "restore_failing";
      if (state == "ready" && stops_writes && finding["database"].text() == entry["name"].text()) state = code;
    }
    if (state == "ready" && entry["restoring"].truth()) state = "restoring";
    if (state == "ready" && entry["moving"].truth()) state = "moving";
    rows.values.push_back({entry["name"], Json::string(state), entry["leader"],
                           Json::string(joined(texts_of(entry["nodes"]), ",")), entry["bytes"], entry["max_bytes"]});
  }
  show_rows(rows);
  note_findings(findings);
}

void Session::run_use(const std::string& argument) {
  const std::vector<std::string> words = command_words(argument);
  // In a script, a missing name is more likely an unset variable than a question.
  if (words.empty() && settings_.style == Style::Interactive && scripts_.empty())
    return print((client_.database().empty() ? std::string(kMainDatabase) : client_.database()) + "\n");
  if (!refused_in_transaction(".use")) {
    const Result<> used = words.size() == 1 ? use_database(words[0]) : fail(Errc::BadRequest, "usage: .use NAME");
    if (used) return;
    error(used.error());
  }
  abandon_input();
}

void Session::run_create(const std::string& argument) {
  const std::vector<std::string> words = command_words(argument);
  if (words.empty()) return error("please specify the name of the database to create");
  const std::string& name = words[0];
  if (const Result<> valid = check_database_name(name); !valid) return error(valid.error());
  const Result<std::string> body = database_options_json(std::span(words).subspan(1));
  if (!body) return error(body.error());
  if (refused_in_transaction(".create")) return;
  const auto response = request_databases({.method = "PUT",
                                           .target = "databases/" + name,
                                           .headers = {{"Content-Type", "application/json"}},
                                           .body = *body,
                                           .repeatable = true},
                                          "databases");
  if (response) print("Database " + name + (response->status == 201 ? " created.\n" : " already exists.\n"));
}

void Session::run_drop(const std::string& argument) {
  std::vector<std::string> words = command_words(argument);
  const bool force = std::erase(words, "--force") > 0;
  if (words.size() != 1) return error("usage: .drop NAME [--force]");
  const std::string& name = words[0];
  if (const Result<> valid = check_database_name(name); !valid) return error(valid.error());
  if (name == kMainDatabase) return error("the database main cannot be dropped");
  if (refused_in_transaction(".drop")) return;
  if (settings_.style == Style::Interactive) {
    if (!request_databases({.method = "GET", .target = "databases/" + name}, "databases")) return;
    if (!confirm("The database " + name + " will be dropped on all nodes, with all its data.\n", name))
      return error("not confirmed; nothing was changed");
  }
  const auto users = [this] {  // none without the permission `all`
    const Result<web::Response> response = client_.send_to_cluster({.target = "access"});
    return Json::parse(response ? response->body : "").value_or(Json());
  };
  const Json before = settings_.has_user ? users() : Json();
  if (!request_databases({.method = "DELETE", .target = "databases/" + name + (force ? "?force" : "")}, "databases"))
    return;
  print("Database " + name + " dropped.\n");
  if (const auto removed = removed_grants(before, before.has("users") ? users() : Json(), name); !removed.empty())
    note("its permissions were removed too; these commands would restore them:\n" + joined(removed, "\n"));
  if (name != client_.database()) return;
  reset_session();
  if (settings_.style == Style::Interactive) note("that was the current database; select another with .use NAME");
}

}  // namespace rq::shell
