// .users, .user, .grant, .revoke and .token (docs/reference/shell.md#users).
#include <algorithm>
#include <set>

#include "base/database_name.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "shell/confirm.h"
#include "shell/effect.h"
#include "shell/session.h"
#include "shell/user_text.h"
#include "sql/captured_tables.h"
#include "web/url_text.h"

namespace rq::shell {
namespace {

constexpr std::string_view kUserUsage =
    "usage: .user add NAME PERMISSION... [--database NAME] [--expires 90d] [--time-limit 30s], "
    ".user alter NAME --time-limit 30s, or .user drop NAME";
constexpr std::string_view kTokenUsage = "usage: .token create NAME [--expires 90d], or .token revoke ID";

web::Request user_request(std::string method, const std::string& name, std::string body = {}) {
  return {.method = std::move(method),
          .target = "access/users/" + web::url_escaped(name),
          .headers = {{"Content-Type", "application/json"}},
          .body = std::move(body)};
}

std::string no_such_user(const std::string& name) { return "no such user: " + name + "; .users lists them"; }

std::vector<std::string> permission_choices(const std::vector<std::string>& databases) {
  std::vector<std::string> out{"databases", "join", "join-read-only", "remove"};
  for (const char* const name :
       {"all", "backup", "execute", "leader-ops", "load", "query", "ready", "snapshot", "status", "ui"}) {
    out.emplace_back(name);
    for (const std::string& database : databases)
      if (database != kMainDatabase) out.push_back(name + ("@" + database));
  }
  return out;
}

}  // namespace

std::optional<Json> Session::request_access(web::Request request, int* status) {
  const bool changes = request.method != "GET", is_post = request.method == "POST";
  const Result<web::Response> response = client_.send_to_cluster(std::move(request));
  if (!response) {
    error(response.error());
  } else if (response->status == 200 || response->status == 201) {
    if (status != nullptr) *status = response->status;
    Result<Json> body = Json::parse(response->body);
    if (body && body->has("version")) return *std::move(body);
    error("the response is not that of an rqlite++ node; check the host and --prefix", 2);
  } else if (response->status == 405 && status != nullptr && is_post) {
    *status = response->status;  // the caller may try another method
    return std::nullopt;
  } else if (response->status == 401) {
    error(settings_.has_user && !client_.token_expired()
              ? "unauthorized: the password is wrong, or the user lacks the permission all"
              : unauthorized(),
          2);
  } else if (response->status == 404 && (!changes || trimmed(response->body).empty())) {
    error("this node cannot manage users; connect to an upgraded node, or check --prefix", 2);
  } else if (response->status == 400 || response->status == 404 || response->status == 409) {
    return error(trimmed(response->body)), std::nullopt;
  } else {
    error(trimmed(status_problem(*response, StatusForm::WithBody)), 2);
  }
  if (changes && (response ? effect_of(*response) : response.error().effect) != WriteEffect::None)
    note("the change may have been made: check .users before you repeat it");
  return std::nullopt;
}

void Session::warn(const std::string& text) const {
  const bool color = settings_.color && settings_.style == Style::Interactive;
  std::fputs(((color ? "\x1b[1;33mWARNING:\x1b[0m " : "WARNING: ") + text + "\n").c_str(), stderr);
}

void Session::report_access_change(const Json& response, const std::string& text) {
  print(text + "\n");
  warn_of_pending_nodes(response);
}

void Session::warn_of_pending_nodes(const Json& response) const {
  if (response["pending"].elements().empty()) return;
  warn("this change is saved, but NOT CONFIRMED by " + joined(texts_of(response["pending"])) +
       ".\nUntil a node has caught up, it may accept the earlier users, permissions and tokens, and refuse new ones.\n"
       "Check with .users. If the change is urgent, stop each such node.");
}

// A permission may precede its database or table, but a misspelled name is more likely.
void Session::note_missing_objects(const std::vector<std::string>& permissions, const std::string& database) {
  std::set<std::string> objects{database};  // DATABASE or DATABASE:TABLE
  for (const std::string& permission : permissions)
    if (const std::size_t at = permission.find('@'); at != std::string::npos) objects.insert(permission.substr(at + 1));
  for (const std::string& object : objects) {
    const std::string name = object.substr(0, object.find(':'));
    if (!is_database_name(name) && name != kMainDatabase) continue;
    const std::string table = name == object ? "sqlite_schema" : object.substr(name.size() + 1);
    const std::string sql = "SELECT 1 FROM " + sql::quoted_name(table) + " LIMIT 0";
    const Result<web::Response> response = client_.look_at_cluster("d/" + name +
                                                                   "/db/query?q=" + web::url_escaped(sql));
    if (!response) continue;
    if (lacks_database(response->body)) warn("the database " + name + " does not exist yet; .create makes it");
    if (response->body.find("no such table") != std::string::npos) warn("the table " + table + " does not exist yet");
    if (name != object) note_unusable_grant(name, table);
  }
}

void Session::run_users(const std::string& argument) {
  if (!command_words(argument).empty()) return error(".users takes no argument; to add or drop a user, use .user");
  const std::optional<Json> access = request_access({.target = "access"});
  if (!access) return;
  show_rows(user_rows(*access));
  for (const std::string& doubt : nodes_in_doubt(*access)) warn(doubt);
}

void Session::run_user(const std::string& argument) {
  const Result<UserArguments> given = parse_user_arguments(command_words(argument));
  if (!given) return error(given.error().text() + "; " + std::string(kUserUsage));
  if (refused_in_transaction(".user")) return;
  const std::vector<std::string>& words = given->words;
  if (words.size() > 2 && equal_but_case(words[0], "add")) return add_user(words[1], *given);
  if (words.size() != 2 || given->database || given->expires) return error(kUserUsage);
  if (equal_but_case(words[0], "drop") && !given->time_limit) return drop_user(words[1]);
  if (equal_but_case(words[0], "alter") && given->time_limit) return alter_user(words[1], *given->time_limit);
  error(kUserUsage);
}

void Session::add_user(const std::string& name, const UserArguments& given) {
  const std::optional<Json> access = request_access({.target = "access"});
  if (!access) return;
  if (name.find('/') != std::string::npos) return error("a user's name has no slash");  // NAME/tokens is another route
  if (find_user(*access, name) != nullptr)
    return error("user " + name + " already exists; use .grant, .revoke or .token create to change it");
  const std::vector<std::string> permissions = permission_list(std::span(given.words).subspan(2));
  const std::string database = given.database.value_or("");
  JsonObject body;
  body.raw("perms", json_strings(permissions)).text_if_any("database", database);
  const web::Request without_token = user_request("PUT", name, body.json());
  body.text_if_any("expires", given.expires.value_or("")).text_if_any("time_limit", given.time_limit.value_or(""));
  int status = 0;
  std::optional<Json> response = request_access(user_request("POST", name, body.json()), &status);
  if (status == 405 && given.time_limit) return error("--time-limit needs all nodes to be upgraded", 2);
  if (status == 405) response = request_access(without_token, &status);  // Release 5 needs two changes
  if (!response) return;
  if (status != 201)
    return error("user " + name + " was added meanwhile, and now has the permissions of this command; check .users");
  print("User " + name + " created.\n");
  note_missing_objects(permissions, database);
  note_wider_permissions(permissions);
  const std::string in_url = database.empty() ? database_of_permissions(permissions) : database;
  if (response->has("secret")) return show_token(*response, name, in_url);
  if (!create_token(name, in_url, given))
    note("the user exists, but you have no token for it; run .token create " + name);
}

void Session::alter_user(const std::string& name, const std::string& time_limit) {
  const std::string body = JsonObject().text("time_limit", time_limit).json();
  if (const auto response = request_access(user_request("PATCH", name, body)))
    report_access_change(*response, "Time limit of " + name + ": " + (time_limit == "0" ? "none" : time_limit));
}

void Session::drop_user(const std::string& name) {
  if (settings_.style == Style::Interactive) {
    const std::optional<Json> access = request_access({.target = "access"});
    if (!access) return;
    if (find_user(*access, name) == nullptr) return error(no_such_user(name));
    if (!confirm("The user " + name + " will be dropped with all its tokens, and its clients will be refused.\n", name))
      return error("not confirmed; nothing was changed");
  }
  if (const auto response = request_access(user_request("DELETE", name)))
    report_access_change(*response, "User " + name + " dropped.");
}

void Session::run_grant(const std::string& argument) { change_permissions("grant", argument); }
void Session::run_revoke(const std::string& argument) { change_permissions("revoke", argument); }

void Session::change_permissions(const std::string& verb, const std::string& argument) {
  const std::vector<std::string> words = command_words(argument);
  if (words.size() < 2) return error("usage: ." + verb + " NAME PERMISSION...");
  if (refused_in_transaction("." + verb)) return;
  const std::string& name = words[0];
  const std::optional<Json> access = request_access({.target = "access"});
  if (!access) return;
  const Json* const user = find_user(*access, name);
  if (user == nullptr) return error(no_such_user(name));
  const std::vector<std::string> named = permission_list(std::span(words).subspan(1));
  std::vector<std::string> held = texts_of((*user)["perms"]);
  const auto response = request_access(user_request("PATCH", name, JsonObject().raw(verb, json_strings(named)).json()));
  if (!response) return;
  for (const std::string& permission : named) {
    std::erase(held, permission);
    if (verb == "grant") held.push_back(permission);
  }
  if (verb == "grant") note_missing_objects(named);
  if (verb == "grant") note_wider_permissions(held);
  std::ranges::sort(held);
  report_access_change(*response, "Permissions of " + name + ": " + (held.empty() ? "none" : joined(held, " ")));
}

void Session::run_token(const std::string& argument) {
  const Result<UserArguments> given = parse_user_arguments(command_words(argument));
  if (!given) return error(given.error().text() + "; " + std::string(kTokenUsage));
  const std::vector<std::string>& words = given->words;
  if (words.size() != 2 || given->database || given->time_limit) return error(kTokenUsage);
  if (refused_in_transaction(".token")) return;
  if (equal_but_case(words[0], "revoke") && !given->expires) {
    // Proxies log the paths of requests.
    if (may_contain_secret(words[1])) return error("that is a secret, not the ID of a token; .users lists the IDs");
    if (const auto response = request_access(
            {.method = "DELETE", .target = "access/tokens/" + web::url_escaped(words[1])}))
      report_access_change(*response, "Token " + words[1] + " revoked.");
    return;
  }
  if (!equal_but_case(words[0], "create")) return error(kTokenUsage);
  const std::optional<Json> access = request_access({.target = "access"});
  if (!access) return;
  const Json* const user = find_user(*access, words[1]);
  if (user == nullptr) return error(no_such_user(words[1]));
  const std::string& database = (*user)["database"].text();
  create_token(words[1], database.empty() ? database_of_permissions(texts_of((*user)["perms"])) : database, *given);
}

bool Session::create_token(const std::string& user, const std::string& database, const UserArguments& given) {
  web::Request request = user_request("POST", user,
                                      JsonObject().text_if_any("expires", given.expires.value_or("")).json());
  request.target += "/tokens";
  const std::optional<Json> token = request_access(std::move(request));
  if (token) show_token(*token, user, database);
  return token.has_value();
}

void Session::show_token(const Json& token, const std::string& user, const std::string& database) {
  web::DriverUrl url{.tls = client_.current().tls,
                     .user = user,
                     .hosts = voter_addresses(),
                     .database = database,
                     .ca_file = settings_.ca_file};
  url.secret = token["secret"].text();
  report_access_change(token, "token:   " + token["id"].text() + "\nsecret:  " + url.secret +
                                  "\nexpires: " + (token.has("expires") ? token["expires"].text() : "never") +
                                  "\nurl:     " + url.text() +
                                  "\nThe secret is this user's password. Save it now: it cannot be shown again."
                                  "\nFor an application, add the settings of docs/develop/drivers.md to the URL.");
}

std::vector<std::string> Session::voter_addresses() {
  std::vector<std::string> addresses;
  const auto add = [&](const web::Endpoint& host) {
    if (std::ranges::count(addresses, host.name()) == 0) addresses.push_back(host.name());
  };
  const Result<web::Response> response = client_.send_to_cluster({.target = "d/main/nodes?ver=2&timeout=2s"});
  const std::vector<Json> voters = Json::parse(response ? response->body : "").value_or(Json()).take("nodes");
  for (const Json& voter : voters)
    if (const auto url = web::parse_url(voter["api_addr"].text())) add(url->to);
  if (!voters.empty() && addresses.size() == voters.size()) return addresses;
  // A node that is down does not report its address, but a profile has it.
  std::ranges::for_each(client_.hosts(), add);
  note("not every voter has reported its address; check that the URL lists all of them");
  return addresses;
}

std::vector<std::string> Session::user_choices(std::span<const std::string> words) {
  const std::string command = lower_case(words[0]);
  if (words.size() == 1 && command == ".user") return {"add", "alter", "drop"};
  if (words.size() == 1 && command == ".token") return {"create", "revoke"};
  if (words.back() == "--database") return database_names();
  if (words.back() == "--expires" || words.back() == "--time-limit" || command == ".users") return {};
  const bool has_verb = command == ".user" || command == ".token";
  const std::string action = has_verb ? command + " " + lower_case(words[1]) : command;
  const bool has_name = words.size() > (has_verb ? 2U : 1U);
  std::vector<std::string> out;
  if (has_name && (action == ".user add" || action == ".grant")) out = permission_choices(database_names());
  if (has_name && action == ".user add") out.emplace_back("--database");
  if (has_name && (action == ".user add" || action == ".token create")) out.emplace_back("--expires");
  if (has_name && (action == ".user add" || action == ".user alter")) out.emplace_back("--time-limit");
  if (has_name ? action != ".revoke" : action == ".user add") return out;

  const Result<web::Response> response = client_.look_at_cluster("access");
  for (const Json& user : Json::parse(response ? response->body : "").value_or(Json()).take("users")) {
    if (action == ".token revoke")
      for (const Json& token : user["tokens"].elements()) out.push_back(token["id"].text());
    else if (!has_name)
      out.push_back(user["name"].text());
    else if (user["name"].text() == words[1])
      out = texts_of(user["perms"]);
  }
  return out;
}

}  // namespace rq::shell
