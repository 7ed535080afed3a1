#include "console/sign_in.h"

#include <array>
#include <optional>
#include <set>
#include <utility>

#include "auth/expiry.h"
#include "auth/sessions.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_tree.h"
#include "base/json_writer.h"
#include "console/held_permissions.h"

namespace rq::console {
namespace {

constexpr auto kSessionTime = std::chrono::hours(12), kRenewAfter = std::chrono::hours(1);
const std::string kNoStore = "Cache-Control: no-store\r\n";
constexpr std::size_t kNameBytesMax = 1024;
// What is left to those who may do all, or more than look, when the console is read-only.
constexpr std::array<std::string_view, 5> kOnlyLook = {"backup", "query", "ready", "status", "ui"};

struct Login {
  std::string username, password, base = "/";
};

std::optional<Login> parse_login(const std::string& body) {
  const JsonDocument document(body);
  Login out;
  for (const auto& [name, place] :
       {std::pair{"username", &out.username}, {"password", &out.password}, {"base", &out.base}}) {
    const JsonValue value = document[name];
    if (!value) continue;
    if (!value.is_string()) return std::nullopt;
    *place = value.text();
  }
  return out.username.empty() || out.username.size() > kNameBytesMax ? std::nullopt : std::optional(std::move(out));
}

std::set<std::string, std::less<>> without_changes(const std::set<std::string, std::less<>>& permissions) {
  std::set<std::string, std::less<>> out;
  for (const std::string_view permission : kOnlyLook)
    if (permissions.contains("all") || permissions.contains(permission)) out.emplace(permission);
  if (permissions.contains("read")) out.emplace("read");
  return out;
}

// For `main` also those that `all` implies and unknown ones, which earlier releases list.
auth::Permissions permissions_for(const auth::Permissions& held, std::string_view database) {
  auth::Permissions out = auth::permissions_in(held, database);
  // Only a user who is limited to some tables has `read`.
  out.erase("read");
  if (auth::grants(held, "read", database) && !auth::grants(held, "query", database)) out.insert("read");
  if (database != kMainDatabase) return out;
  for (const std::string& permission : held)
    if (permission.find('@') == std::string::npos) out.insert(permission);
  return out;
}

// Those in which the console has a page for the holder.
std::set<std::string, std::less<>> usable(const auth::Permissions& held, const std::vector<std::string>& databases) {
  std::set<std::string, std::less<>> out;
  for (const std::string& name : databases) {
    const auto may = [&](std::string_view permission) { return auth::grants(held, permission, name); };
    if (may("query") || may("read") || may("status") || may("backup") || (may("load") && may("ui"))) out.insert(name);
  }
  return out;
}

// The names and patterns of the databases that the holder may create, change and drop.
std::set<std::string, std::less<>> managed(const auth::Permissions& held) {
  if (held.contains("all") || held.contains("databases")) return {"*"};
  constexpr std::string_view kScoped = "databases@";
  std::set<std::string, std::less<>> out;
  for (const std::string& permission : held)
    if (permission.starts_with(kScoped)) out.insert(permission.substr(kScoped.size()));
  return out;
}

bool by_https(const http::Request& request, bool https) {
  return https || (request.origin && request.origin->starts_with("https://"));  // a proxy may do it for us
}

// Under both of its names (http/session_cookie.h).
Result<std::string> set_cookies(const http::Api& api, const http::SessionCookie& session, std::chrono::seconds age,
                                bool secure) {
  RQ_TRY(const std::string shared, http::set_session(session, age, secure));
  RQ_TRY(const std::string own, http::set_session(session, age, secure, api.cookie_name()));
  return shared + own;
}

std::string random_secret() {
  SystemRng rng;
  return hex_text(rng.next()) + hex_text(rng.next());
}

}  // namespace

SignIn::SignIn(SignInOptions options, http::Api& api, Clock& clock, Logouts* logouts, SharedLoginTries& logins)
    : options_(std::move(options)), api_(api), clock_(clock), logouts_(logouts), logins_(logins) {
  const auto add = [&api](const char* path, std::string_view method, http::Handler handler) {
    api.add({path, http::Match::Exact, {method}, {}, std::move(handler), {.logs_in = true}});
  };
  add("/console/api/me", "GET", [this](http::Call& call) { me(call); });
  add("/console/api/login", "POST", [this](http::Call& call) { log_in(call); });
  add("/console/api/logout", "POST", [this](http::Call& call) { log_out(call); });
}

void SignIn::me(http::Call& call) {
  using Found = std::optional<auth::User>;
  const bool prefixed = http::database_in(call.target.raw_path).has_value();
  const auto show = [this, exchange = call.exchange, session = call.session, prefixed](const Found& user,
                                                                                       std::string_view extra) {
    const auth::Permissions held = held_permissions(api_.authority(), user);
    auth::Permissions permissions = permissions_for(held, api_.database());
    if (options_.read_only) permissions = without_changes(permissions);
    JsonTree tree;
    tree["node"] = options_.node;
    tree["version"] = options_.version;
    tree["release"] = options_.release;
    tree["auth"] = api_.authority() != nullptr;
    tree["read_only"] = options_.read_only;
    tree["permissions"].set_raw(json_strings(permissions));
    tree["database"] = api_.database();
    tree["prefixed"] = prefixed;
    tree["default_database"] = user ? user->database : std::string();
    tree["databases"].set_raw(json_strings(usable(held, options_.databases())));
    tree["manages"].set_raw(options_.read_only ? "[]" : json_strings(managed(held)));
    tree["administrator"] = held.contains("all");
    tree["csrf"] = session ? http::csrf_token(*session) : std::string();
    if (user)
      tree["user"] = user->name;
    else
      tree["user"].set_raw("null");
    std::string body;
    tree.write(body);
    api_.respond(*exchange, 200, http::kJson, body + "\n", kNoStore + std::string(extra));
  };
  if (api_.authority() == nullptr) return show(std::nullopt, {});
  auth::Sessions& sessions = auth::Sessions::of(*api_.authority());
  sessions.who(call.credentials.username, call.credentials.password,
               [this, &sessions, show, exchange = call.exchange, session = call.session](const Result<Found>& found) {
                 const Found user = found ? *found : std::nullopt;
                 if (found && !user && !exchange->request.authorization.empty())
                   api_.audit_refusal(api_.claimed_credentials(exchange->request), "/console/api/me");
                 const bool renews = session && user &&
                                     auth::end_of_session(session->token) - clock_.wall() < kSessionTime - kRenewAfter;
                 if (!renews) return show(user, {});
                 sessions.open(session->username, session->token, kSessionTime, [=, this](Result<std::string> token) {
                   http::SessionCookie longer = *session;
                   if (token) longer.token = *std::move(token);
                   const bool secure = by_https(exchange->request, options_.https);
                   const auto cookie = set_cookies(api_, longer, kSessionTime, secure);
                   show(user, token && cookie ? *cookie : std::string());
                 });
               });
}

void SignIn::log_in(http::Call& call) {
  http::Exchange& exchange = *call.exchange;
  if (api_.authority() == nullptr)
    return respond_error(api_, exchange, 400, "authentication is disabled on this node; no login is required");
  const std::optional<Login> login = parse_login(exchange.request.body);
  if (!login) return respond_error(api_, exchange, 400, R"(the body must be {"username":"...","password":"..."})");
  std::chrono::seconds wait;
  {
    const std::lock_guard lock(logins_.mutex);
    wait = logins_.tries.begin(login->username, clock_.now());
  }
  if (wait.count() > 0)
    return respond_error(api_, exchange, 429,
                         "too many failed logins; try again in " + std::to_string(wait.count()) + " s",
                         "Retry-After: " + std::to_string(wait.count()) + "\r\n");
  auth::Sessions& sessions = auth::Sessions::of(*api_.authority());
  sessions.who(
      login->username, login->password,
      [this, &sessions, login = *login, exchange = call.exchange](const Result<std::optional<auth::User>>& user) {
        if (!user) return respond_error(api_, *exchange, 503, user.error().text());
        const http::Credentials given{login.username, login.password, exchange->request.address()};
        if (!*user) api_.audit_refusal(given, "/console/api/login");
        if (!*user && auth::is_expired_token(*api_.authority(), login.username, login.password, clock_.wall()))
          return respond_error(api_, *exchange, 401, "this token has expired; an administrator can create a new one");
        if (!*user) return respond_error(api_, *exchange, 401, "wrong user name or password");
        api_.audit(log::Audited::Login, "logged in to the console", given);
        {
          const std::lock_guard lock(logins_.mutex);
          logins_.tries.right(login.username);
        }
        // A token given as the password continues its session: a new one would outlive the logout.
        sessions.open(login.username, login.password, kSessionTime, [this, login, exchange](Result<std::string> token) {
          logged_in(*exchange, login.username, login.base, std::move(token));
        });
      });
}

void SignIn::logged_in(http::Exchange& exchange, const std::string& username, const std::string& base,
                       Result<std::string>&& token) const {
  if (!token) return respond_error(api_, exchange, 503, token.error().text());
  const http::SessionCookie session{
      .username = username, .token = *std::move(token), .path = base, .secret = random_secret()};
  const auto cookie = set_cookies(api_, session, kSessionTime, by_https(exchange.request, options_.https));
  if (!cookie) return respond_error(api_, exchange, 400, cookie.error().text());
  const std::string body = JsonObject().text("csrf", http::csrf_token(session)).text("user", username).json();
  api_.respond(exchange, 200, http::kJson, body + "\n", kNoStore + *cookie);
}

void SignIn::log_out(http::Call& call) {
  const std::string path = call.session ? call.session->path : "/";
  const auto cookie = set_cookies(api_, {.username = {}, .token = {}, .path = path, .secret = {}},
                                  std::chrono::seconds(0), by_https(call.exchange->request, options_.https));
  const auto answer = [this, exchange = call.exchange, headers = kNoStore + (cookie ? *cookie : std::string())] {
    api_.respond(*exchange, 200, http::kJson, "{}\n", headers);
  };
  if (logouts_ == nullptr || !call.session) return answer();
  // Only a verified token ends its session, and this node may first have to derive the key for that.
  auth::Sessions::of(*api_.authority())
      .who(call.session->username, call.session->token,
           [this, exchange = call.exchange, session = *call.session,
            answer](const Result<std::optional<auth::User>>& user) {
             if (!user) return respond_error(api_, *exchange, 503, user.error().text());
             // `main` calls back, perhaps after this database was closed.
             logouts_->end(session, kSessionTime, [answer, pinned = exchange->service.lock()] { answer(); });
           });
}

}  // namespace rq::console
