#include "http/api.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <span>

#include "auth/expiry.h"
#include "auth/revocation.h"
#include "auth/sessions.h"
#include "base/assert.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/letters.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "base/log_scope.h"
#include "command/transaction.h"
#include "http/api_answers.h"
#include "http/dry_run.h"
#include "http/idempotency_key.h"
#include "http/large_body.h"
#include "http/session_cookie.h"

namespace rq::http {
namespace {

constexpr auto kTellForeignEvery = std::chrono::minutes(1);
constexpr std::size_t kOriginShown = 200;
constexpr std::string_view kForeignPage =
    "cross-origin request refused: to allow this page's origin, start the nodes with -http-allow-origin";
constexpr std::string_view kNoWebSocket = "WebSockets are served only at /; remove the path from the client's URL";
constexpr std::string_view kNoCsrfToken =
    "the X-Rqlite-Csrf header is missing or wrong; writes with the console's cookie require it";

bool has_scheme(std::string_view authorization, std::string_view lower) {
  return equal_but_case(authorization.substr(0, lower.size()), lower);
}

constexpr std::string_view kBearer = "bearer ";

Credentials credentials_in(const std::optional<std::string>& decoded) {
  const std::size_t colon = decoded ? decoded->find(':') : std::string::npos;
  if (colon == std::string::npos) return {};
  return {decoded->substr(0, colon), decoded->substr(colon + 1)};
}

Credentials credentials_of(std::string_view authorization) {
  // A token of ours is a name and a password, as in Basic. Clients without one send something else, or nothing.
  if (has_scheme(authorization, kBearer)) return credentials_of_token(authorization.substr(kBearer.size()));
  constexpr std::string_view kBasic = "basic ";
  if (authorization.size() <= kBasic.size()) return {};
  for (std::size_t i = 0; i < kBasic.size(); ++i)
    if ((authorization[i] | 0x20) != kBasic[i] && authorization[i] != ' ') return {};
  return credentials_in(decode_base64(authorization.substr(kBasic.size())));
}

// `session` is set if they come from the console's cookie.
Credentials credentials_of(const Api& api, const Request& request, std::optional<SessionCookie>& session) {
  const bool by_cookie = request.authorization.empty() && !request.cookies.empty();
  session = by_cookie ? session_of(request.cookies, api.cookie_name()) : std::nullopt;
  Credentials user = session ? Credentials{session->username, session->token} : credentials_of(request.authorization);
  user.address = request.address();
  return user;
}

// For credentials that were checked a moment ago.
auth::Caller caller_of(auth::Authority& authority, const Credentials& user) {
  return authority.identify(user.username, user.password).value_or(authority.anybody());
}

ReadyQuery ready_query(const Parameters& given) {
  return {.no_leader = given.no_leader, .sync = given.sync, .stop = given.stop, .timeout = given.timeout};
}

// One line in ten seconds for the whole process. An unknown name is not shown, because it may be a password.
void log_refusal(const auth::Authority& authority, const Call& call, const Route& route) {
  static std::atomic<std::int64_t> last_period{-1};
  const std::int64_t period = std::chrono::steady_clock::now().time_since_epoch() / std::chrono::seconds(10);
  const std::string& name = call.credentials.username;
  if (name.empty() || last_period.exchange(period) == period) return;
  const std::string who = authority.anybody().users().find(name) != nullptr ? "user " + name : "an unknown user";
  log::warn("http", "refused " + who + " at " + route.path + ": wrong password or missing permission");
}

}  // namespace

Credentials credentials_of_token(std::string_view token) { return credentials_in(decode_any_base64(token)); }

std::string header_value(std::string_view value) {
  std::string out;
  for (const char c : value)
    if (static_cast<unsigned char>(c) >= 0x20 && c != 0x7f) out += c;
  return out;
}

std::string location_of(const std::string& base, std::string_view raw_path, std::string_view raw_query) {
  std::string out = "Location: " + header_value(base) + header_value(raw_path);
  if (!raw_query.empty()) out += "?" + header_value(raw_query);
  return out + "\r\n";
}

// Calls a member function as a handler, or an opener.
template <auto kMethod>
auto Api::by() {
  return [this](Call& call) { return (this->*kMethod)(call); };
}

void Api::add_own_routes() {
  using enum Match;
  add({"/db/execute", Prefix, {"POST"}, {"execute"}, by<&Api::execute>(), {.packs = true, .any_thread = true}});
  add({"/db/query", Prefix, {"GET", "POST"}, {auth::kRead}, by<&Api::query>(),
       {.only_asks = true, .has_levels = true, .packs = true, .any_thread = true}});
  add({"/db/request", Prefix, {"POST"}, {"query", "execute"}, by<&Api::request>(),
       {.has_levels = true, .packs = true, .any_thread = true}});
  add({"/db/backup", Prefix, {"GET"}, {"backup"}, by<&Api::backup>(), {.typed = false, .downloads = true}});
  add({"/db/load", Prefix, {"POST"}, {"load"}, nullptr, {.opener = by<&Api::load>(), .typed = false}});
  add({"/boot", Exact, {"POST"}, {"load"}, nullptr, {.opener = by<&Api::boot>(), .typed = false}});
  add({"/db/proof", Exact, {"GET", "POST"}, {"status"}, by<&Api::proof>()});
  add({"/snapshot", Exact, {"POST"}, {"snapshot"}, by<&Api::snapshot>(), {.typed = false}});
  add({"/reap", Exact, {"POST"}, {"snapshot"}, by<&Api::reap>()});
  if (options_.database == kMainDatabase) add({"/remove", Prefix, {"DELETE"}, {"remove"}, by<&Api::remove>()});
  add({"/nodes", Prefix, {"GET"}, {"status"}, by<&Api::nodes>()});
  add({"/leader", Exact, {"GET", "POST"}, {"leader-ops"}, by<&Api::leader>()});
  add({"/readyz", Prefix, {"GET"}, {"ready"}, by<&Api::ready>()});
  // libsql-server's names for /readyz and /db/backup?fmt=sql.
  add({"/health", Exact, {"GET", "HEAD"}, {"ready"}, by<&Api::health>(), {.typed = false}});
  add({"/dump", Exact, {"GET"}, {"backup"}, by<&Api::dump>(), {.typed = false, .downloads = true}});
}

Api::Api(ApiOptions options, Backend& backend, Clock& clock, Metrics& metrics)
    : options_(std::move(options)), backend_(backend), clock_(clock), metrics_(metrics),
      counts_{.auth_ok = metrics.counter("http", "auth_ok"),
              .requests = {&metrics.counter("http", "executions"), &metrics.counter("http", "queries"),
                           &metrics.counter("http", "requests")},
              .statements = {&metrics.counter("http", "execute_stmts_rx"), &metrics.counter("http", "query_stmts_rx"),
                             &metrics.counter("http", "request_stmts_rx")}},
      own_origins_(options_.allow_origin, options_.https, {options_.bind_addr, options_.advertised_addr}),
      queue_(options_.queue, backend, clock, metrics) {
  const bool auth = options_.authority != nullptr;
  stats_.push_back(std::make_unique<EndpointStats>("other", ""));
  add_own_routes();
  version_header_ = "X-Rqlite-Version: " + header_value(options_.version) + "\r\n";
  if (!options_.allow_origin.empty())
    cross_origin_ += "Access-Control-Allow-Origin: " + header_value(options_.allow_origin) + "\r\n";
  cross_origin_ += "Access-Control-Allow-Methods: OPTIONS, GET, POST\r\n";
  cross_origin_ +=
      auth ? "Access-Control-Allow-Headers: Content-Type, Authorization\r\nAccess-Control-Allow-Credentials: true\r\n"
           : "Access-Control-Allow-Headers: Content-Type\r\n";
  if (auth) challenge_ = "Www-Authenticate: Basic realm=\"rqlite\"\r\n";
}

Api::~Api() = default;

// ---- routes and their statistics

void Api::add(Route route) {
  // as pb::Request::Level counts
  static constexpr std::array<const char*, 5> kLevels = {"weak", "none", "linearizable", "strong", "auto"};
  Entry entry{.route = std::move(route), .stats = {}};
  for (const char* level : std::span(kLevels).first(entry.route.traits.has_levels ? kLevels.size() : 1)) {
    auto stats = std::make_unique<EndpointStats>(entry.route.path, entry.route.traits.has_levels ? level : "");
    entry.stats.push_back(stats.get());
    stats_.insert(stats_.end() - 1, std::move(stats));
  }
  if (entry.route.traits.opener) opened_paths_.push_back(entry.route.path);
  entries_.push_back(std::move(entry));
}

Result<Target> Api::target_of(const Request& request) const {
  Result<Target> target = parse_target(request.target);
  if (!target) return target;
  const std::optional<std::string_view> named = database_in(target->path);
  if (named == options_.database) target->path.erase(0, kDatabasePrefix.size() + options_.database.size());
  if (named && target->path.empty()) target->path = "/";
  return target;
}

Credentials Api::claimed_credentials(const Request& request) const {
  std::optional<SessionCookie> session;
  return credentials_of(*this, request, session);
}

const Api::Entry* Api::find(std::string_view path, bool web_socket) const {
  for (const Entry& entry : entries_)
    if (entry.route.traits.web_socket == web_socket &&
        (entry.route.match == Match::Exact ? path == entry.route.path : path.starts_with(entry.route.path)))
      return &entry;
  return nullptr;
}

EndpointStats& Api::stats_of(const Entry* entry, const Parameters& parameters) const {
  if (entry == nullptr) return *stats_.back();
  return *entry->stats[std::min(static_cast<std::size_t>(parameters.level), entry->stats.size() - 1)];
}

// ---- answers

std::string Api::headers_for(const Exchange& exchange, std::string_view type, std::string_view extra) const {
  std::string out;
  const std::string_view cross_origin = exchange.cross_origin.empty() ? cross_origin_ : exchange.cross_origin;
  out.reserve(version_header_.size() + cross_origin.size() + challenge_.size() + type.size() + extra.size());
  out += version_header_;
  if (!exchange.request.owns_connection) {  // a browser cannot send that header, and a driver reads none of these
    out += cross_origin;
    if (!exchange.request.by_console) out += challenge_;
  }
  return out.append(type).append(extra);
}

std::string Api::effect_headers(WriteEffect effect) const {
  std::string lines = "X-Rqlite-Effect: " + std::string(effect_name(effect)) + "\r\n";
  if (!options_.allow_origin.empty()) lines += "Access-Control-Expose-Headers: X-Rqlite-Effect\r\n";
  return lines;
}

void Api::respond(Exchange& exchange, int status, std::string_view type, std::string body,
                  std::string_view extra) const {
  if (exchange.stats != nullptr) exchange.stats->answered(status, clock_.now() - exchange.begun);
  std::string headers = headers_for(exchange, type, extra);
  if (status == 401 && exchange.request.owns_connection) headers += challenge_;
  if (status == 401 || status == 403) headers += note_refusal(exchange);
  if (status >= 400 && exchange.effect) headers += effect_headers(*exchange.effect);
  exchange.respond({.status = status, .headers = std::move(headers), .body = std::move(body)});
}

void Api::respond_in_pieces(Exchange& exchange, std::string_view type, std::string first,
                            std::shared_ptr<ByteSource> more) const {
  if (exchange.stats != nullptr) exchange.stats->answered(200, clock_.now() - exchange.begun);
  exchange.respond({.headers = headers_for(exchange, type),
                    .body = std::move(first),
                    .more = std::move(more),
                    .revoked = revocation_check(exchange)});
}

void Api::respond_head(Exchange& exchange, std::string_view type, std::string_view extra,
                       std::function<void(std::unique_ptr<Outlet>)> rest) const {
  if (exchange.stats != nullptr) exchange.stats->answered(200, clock_.now() - exchange.begun);
  Response response{.headers = headers_for(exchange, type, extra)};
  response.rest = std::move(rest);
  response.revoked = revocation_check(exchange);
  exchange.respond(std::move(response));
}

void Api::accept_web_socket(Exchange& exchange, Upgrade upgrade) const {
  if (exchange.stats != nullptr) exchange.stats->answered(101, clock_.now() - exchange.begun);
  exchange.respond({.upgrade = std::make_shared<Upgrade>(std::move(upgrade))});
}

void Api::respond_error(Exchange& exchange, int status, std::string_view text) const {
  respond(exchange, status, kText, std::string(text) + "\n");
}

void Api::respond_busy(Exchange& exchange, std::string_view text) const {
  respond(exchange, 503, kText, std::string(text) + "\n", kRetryAfter);
}

void Api::respond_empty(Exchange& exchange, int status, bool json) const {
  respond(exchange, status, json ? kJson : std::string_view(), {});
}

void Api::redirect_to_console(Exchange& exchange, std::string_view raw_path, int status) const {
  const bool shows_body = exchange.request.method == "GET" || exchange.request.method == "HEAD";
  // Browsers get a relative reference, which keeps the path prefix of a reverse proxy. Others get what rqlite sends.
  std::string target = exchange.request.accept.find("text/html") == std::string::npos ? "/console/" : "console/";
  if (const std::string prefix = std::string(kDatabasePrefix) + options_.database; raw_path.starts_with(prefix))
    target.insert(0, target.starts_with('/') ? prefix : raw_path == prefix ? options_.database + "/" : "");
  const std::string body = "<a href=\"" + target + "\">" + std::string(reason_of(status)) + "</a>.\n\n";
  respond(exchange, status, shows_body ? "Content-Type: text/html; charset=utf-8\r\n" : "",
          shows_body ? body : std::string(), "Location: " + target + "\r\n");
}

void Api::respond(Exchange& exchange, TextReply&& reply, std::string_view raw_path, std::string_view raw_query) const {
  if (reply.status == 301)
    return respond(exchange, 301, kJson, {}, location_of(reply.redirect_to, raw_path, raw_query));
  std::string extra;
  if (!reply.served_by.empty()) extra = "X-Rqlite-Served-By: " + header_value(reply.served_by) + "\r\n";
  if (reply.type == TextReply::Type::Json) return respond(exchange, reply.status, kJson, std::move(reply.body), extra);
  if (reply.type == TextReply::Type::None) return respond(exchange, reply.status, kJson, {}, extra);
  if (reply.status >= 400 && !reply.body.starts_with("[+]"))
    return respond(exchange, reply.status, kText, reply.body + "\n", extra);
  respond(exchange, reply.status, kPlainText, std::move(reply.body), extra);
}

ReplyFn Api::replier(const Call& call) const {
  return [this, exchange = call.exchange, path = std::string(call.target.raw_path),
          query = std::string(call.target.raw_query)](TextReply&& reply) {
    respond(*exchange, std::move(reply), path, query);
  };
}

Routing Api::routing(const Call& call) const {
  const Parameters& parameters = call.target.parameters;
  return {.timeout = parameters.timeout,
          .retries = parameters.retries,
          .redirect = parameters.redirect,
          .credentials = call.credentials,
          .relay = call.exchange->request.rare().relay,
          .relayed = call.exchange->request.rare().relayed};
}

// ---- dispatch, with the checks in rqlite v10's order

bool Api::permitted(const auth::Caller& caller, const Route& route) {
  const auto may = [&](std::string_view permission) { return caller.may(permission); };
  return route.traits.any ? std::ranges::any_of(route.permissions, may) : std::ranges::all_of(route.permissions, may);
}

// nullopt: a hash has to be computed, which is not for a net thread.
std::optional<bool> Api::permitted_now(Call& call, const Route& route) const {
  if (options_.authority == nullptr || permitted(options_.authority->anybody(), route)) return true;
  call.caller = options_.authority->identify(call.credentials.username, call.credentials.password);
  if (!call.caller) return std::nullopt;
  log::audit_login({call.caller->name(), call.caller->token_id(), call.credentials.address});
  return permitted(*call.caller, route);
}

// `done` is called on the net thread, unless the request was answered with "busy".
void Api::permitted_later(const Call& call, const Route& route, Identified done) {
  const auto identified = [this, exchange = call.exchange, &route,
                           done = std::move(done)](const Result<auth::Caller>& caller) {
    if (!caller) return respond_error(*exchange, 503, caller.error().text());
    log::audit_login({caller->name(), caller->token_id(), exchange->request.address()});
    exchange->on_net_thread([done, may = permitted(*caller, route)] { done(may); });
  };
  options_.authority->identify(call.credentials.username, call.credentials.password, identified);
}

void Api::identify(Call& call, const std::function<void(Call&, const May&)>& done) const {
  auth::Authority* const authority = options_.authority;
  if (authority == nullptr) return done(call, [](std::string_view) { return true; });
  const auto may = [](const auth::Caller& who) { return [&who](std::string_view name) { return who.may(name); }; };
  const Credentials& given = call.credentials;
  // A copy, because `done` may move from the call.
  if (const auto who = call.caller ? call.caller : authority->identify(given.username, given.password))
    return done(call, may(*who));
  authority->identify(given.username, given.password, [=](const Result<auth::Caller>& caller) {
    const auth::Caller who = caller ? *caller : authority->anybody();  // too many wait
    call.exchange->on_net_thread([call = call, done, may, who]() mutable { done(call, may(who)); });
  });
}

namespace {
// A request of our own.
class InnerExchange final : public Exchange {
 public:
  explicit InnerExchange(std::function<void(int, std::string)> done) : done_(std::move(done)) {}
  ~InnerExchange() override {
    if (done_) done_(503, {});
  }
  void respond(Response&& response) override {
    if (done_) std::exchange(done_, nullptr)(response.status, std::move(response.body));
  }
  bool client_gone() const override { return false; }
  void after(std::chrono::nanoseconds, std::function<void()>) override {}
  void on_net_thread(std::function<void()> work) override { work(); }

 private:
  std::function<void(int, std::string)> done_;
};
}  // namespace

void Api::show(const std::string& target, std::function<void(int, std::string)> done) const {
  const auto exchange = std::make_shared<InnerExchange>(std::move(done));
  exchange->request.method = "GET";
  exchange->request.target = target;
  Call call{.exchange = exchange, .target = {}, .credentials = {}, .session = {}};
  Result<Target> parsed = parse_target(exchange->request.target);
  const Entry* const entry = parsed ? find(parsed->path) : nullptr;
  if (entry == nullptr || !entry->route.handler) return exchange->respond({.status = 404});
  call.target = *std::move(parsed);
  entry->route.handler(call);
}

// A page of an allowed site asks before it sends headers that only this server knows.
std::string_view Api::allowed_headers(const Request& request) const {
  const std::string asked = lower_case(request.rare().wanted_headers);
  const bool ours = asked.find("idempotency-key") != std::string::npos ||
                    asked.find("x-rqlite-min-index") != std::string::npos ||
                    asked.find("last-event-id") != std::string::npos;
  if (options_.allow_origin.empty() || !ours) return {};
  return "Access-Control-Allow-Headers: Idempotency-Key, X-Idempotency-Key, X-Rqlite-Min-Index, Last-Event-ID\r\n";
}

// What comes before the permission. Null: answered already.
const Route* Api::locate(const std::shared_ptr<Exchange>& exchange, Call& call) {
  Request& in = exchange->request;
  Result<Target> target = target_of(in);
  const bool web_socket = in.websocket && in.method == "GET";
  const Entry* entry = target ? find(target->path, web_socket) : nullptr;
  exchange->count_for(stats_of(entry, target ? target->parameters : Parameters()), clock_.now());
  if (entry != nullptr) exchange->cross_origin = entry->route.traits.cross_origin;
  if (in.method == "OPTIONS") {
    const bool own = entry != nullptr && !entry->route.traits.preflight.empty();
    return respond(*exchange, 200, {}, {}, own ? entry->route.traits.preflight : allowed_headers(in)), nullptr;
  }
  // Not a page, nor the way to one: a client of libSQL would take it for a broken server.
  if (web_socket && entry == nullptr) return respond_error(*exchange, 400, kNoWebSocket), nullptr;
  if (!target) return respond_error(*exchange, 400, target.error().text()), nullptr;
  if (target->bad_parameters) return respond_error(*exchange, 400, target->bad_parameters->text()), nullptr;
  const std::string& path = target->path;
  if (path.starts_with("/console/api/")) in.by_console = true;
  if (!web_socket && (path == "/" || path.empty() || path == "/console")) {
    if (!serves("/console/")) return respond(*exchange, 404, {}, {}), nullptr;
    return redirect_to_console(*exchange, target->raw_path, path == "/console" ? 301 : 302), nullptr;
  }
  if (entry == nullptr) return respond(*exchange, 404, {}, {}), nullptr;
  const Route& route = entry->route;
  const bool reads = in.method == "GET" || in.method == "HEAD" || route.methods.empty() || route.traits.only_asks;
  if ((web_socket || !reads) && !route.traits.dry_run && asks_for_dry_run(target->raw_query))
    return respond_error(*exchange, 400, kNoDryRun), nullptr;
  if (!reads && dry_run_field(in.body).value_or(false))
    return respond_error(*exchange, 400, route.traits.dry_run ? kDryRunInBody : kNoDryRun), nullptr;
  // Until the handler has read the statements, a refusal says nothing about an earlier attempt.
  const Parameters& parameters = target->parameters;
  const bool resent = parameters.repeat || command::Ticket::parse(parameters.tx) ||
                      (may_be_resend(in.idempotency_key, parameters) && !route.traits.only_asks);
  if (resent && in.method == "POST" && !route.traits.opener) exchange->effect = WriteEffect::Unknown;
  call.exchange = exchange;
  call.target = *std::move(target);
  call.credentials = {};
  call.session.reset();
  if (!web_socket) note_credentials(call);
  return &entry->route;
}

void Api::note_credentials(Call& call) const {
  if (options_.authority != nullptr) call.credentials = credentials_of(*this, call.exchange->request, call.session);
}

// Derived from the request, so that no handler can forget it or name other permissions than its route does.
std::function<bool()> Api::revocation_check(const Exchange& exchange) const {
  if (options_.authority == nullptr) return nullptr;
  const Result<Target> target = target_of(exchange.request);
  const Entry* const entry = target ? find(target->path) : nullptr;
  RQ_ASSERT(entry != nullptr);
  std::optional<SessionCookie> session;
  Credentials credentials = credentials_of(*this, exchange.request, session);
  return auth::revocation_check(*options_.authority, std::move(credentials.username), std::move(credentials.password),
                                [entry](const auth::Caller& caller) { return permitted(caller, entry->route); });
}

// False: refused, and answered.
bool Api::enter(const Call& call, const Route& route, bool may) {
  Exchange& exchange = *call.exchange;
  const Request& request = exchange.request;
  (may ? counts_.auth_ok : metrics_.counter("http", "auth_fail")).add();
  const auto refuse = [&](int status, std::string_view why) {
    if (route.traits.refuse)
      route.traits.refuse(exchange, status, why);
    else if (status == 403)
      respond_error(exchange, status, why);
    else
      respond_empty(exchange, status, route.traits.typed);
    return false;
  };
  if (!may && options_.authority != nullptr) log_refusal(*options_.authority, call, route);
  if (!may) return refuse(401, "unauthorized");
  if (route.methods.empty()) return true;
  if (std::ranges::find(route.methods, request.method) == route.methods.end()) return refuse(405, "method not allowed");
  if (route.traits.downloads)
    audit(log::Audited::Download, "requested a download of " + json_string(route.path), call.credentials);
  // GET changes nothing here, nor do questions in a body.
  if (request.method == "GET" || request.method == "HEAD" || route.traits.only_asks) return true;
  if (is_foreign(call, route)) return refuse(403, kForeignPage);
  if (route.traits.logs_in) return true;
  if (console_read_only_ && (request.by_console || call.session))
    return respond_error(exchange, 403, "the console is read-only (-console-read-only)"), false;
  if (call.session && request.csrf_token != csrf_token(*call.session))
    return respond_error(exchange, 403, kNoCsrfToken), false;
  if (std::ranges::any_of(route.permissions, [](std::string_view name) { return name == "load" || name == "remove"; }))
    audit(call);
  else if (std::ranges::count(route.permissions, "all") != 0)  // the rest of the path may be a secret
    audit(log::Audited::Change, "requested " + request.method + " " + json_string(route.path), call.credentials);
  return true;
}

// A route that does not honor dry_run has refused such a request.
void Api::audit(const Call& call) const {
  const std::string action = asks_for_dry_run(call.target.raw_query) ? "requested a dry run of " : "requested ";
  audit(log::Audited::Change, action + call.exchange->request.method + " " + json_string(call.target.path),
        call.credentials);
}

void Api::audit(log::Audited kind, std::string_view action, const Credentials& user) const {
  if (options_.authority == nullptr) return;
  const auth::Caller caller = caller_of(*options_.authority, user);
  const log::InScope scope(options_.database == kMainDatabase ? log::Scope() : log::Scope::of(options_.database));
  const bool exists = caller.users().find(user.username) != nullptr;
  const std::string_view name = kind == log::Audited::Rejection && exists ? user.username : caller.name();
  log::audit(kind, action, {name, caller.token_id(), user.address});
}

void Api::audit_refusal(const Credentials& user, std::string_view path) const {
  if (options_.authority == nullptr) return;
  if (user.username.empty() || !caller_of(*options_.authority, user).name().empty())
    return audit(log::Audited::Denial, "denied " + json_string(path), user);
  audit(log::Audited::Rejection, "rejected the credentials at " + json_string(path), user);
}

// Returns a header if the token has expired, or if the route needs `query` and the user has table grants instead. The
// audited path is that of the route, because the request's own may contain a secret.
std::string Api::note_refusal(const Exchange& exchange) const {
  if (options_.authority == nullptr || exchange.stats == nullptr) return {};
  const std::string& path = exchange.stats->endpoint;
  const Credentials user = claimed_credentials(exchange.request);
  const Entry* const entry = find(path);
  if (entry == nullptr || !entry->route.traits.logs_in) audit_refusal(user, path);
  if (auth::is_expired_token(*options_.authority, user.username, user.password, clock_.wall()))
    return "X-Rqlite-Cause: token-expired\r\n";
  if (entry == nullptr || std::ranges::count(entry->route.permissions, "query") == 0) return {};
  const auth::Caller caller = caller_of(*options_.authority, user);
  return caller.may(auth::kRead) && !caller.may("query") ? "X-Rqlite-Cause: table-grants\r\n" : "";
}

bool Api::has_session(const Call& call) const {
  if (!call.session) return false;
  const auto known = std::make_shared<std::atomic<bool>>(false);  // at once: it was asked before
  auth::Sessions::of(*options_.authority)
      .who(call.credentials.username, call.credentials.password,
           [known](const Result<std::optional<auth::User>>& user) { *known = user && *user; });
  return *known;
}

bool Api::is_cross_site(const Request& request) const {
  if (!request.origin && request.fetch_site != "cross-site" && request.fetch_site != "same-site") return false;
  return !own_origins_.contain(request.origin.value_or(""), request.host, request.fetch_site);
}

// Whether a page of another site sends this (origin.h).
bool Api::is_foreign(const Call& call, const Route& route) {
  const Request& request = call.exchange->request;
  if (!is_cross_site(request)) return false;
  // No browser adds a token by itself: the page was given it.
  if (options_.authority != nullptr && (route.traits.web_socket || has_scheme(request.authorization, kBearer)) &&
      !permitted(options_.authority->anybody(), route))
    return false;
  // Under a name that we do not know, our page looks like one whose name was rebound to this node. But only ours has a
  // session or a password.
  if (own_origins_.is_same_origin(request.origin.value_or(""), request.host, request.fetch_site) &&
      (route.traits.logs_in || has_session(call)))
    return false;
  const SteadyTime::rep now = clock_.now().time_since_epoch().count();
  SteadyTime::rep last = told_foreign_.load();
  if ((last == 0 || now - last >= SteadyTime::duration(kTellForeignEvery).count()) &&
      told_foreign_.compare_exchange_strong(last, now)) {
    const std::string origin = header_value(request.origin.value_or("")).substr(0, kOriginShown);
    log::warn("http", "refused a cross-origin request, path=" + route.path + " origin=" + origin +
                          "; if you trust it, start the nodes with -http-allow-origin " + origin);
  }
  return true;
}

// Holds the first piece of a body back until it is known whose it is.
class Api::WaitingSink final : public BodySink, public std::enable_shared_from_this<WaitingSink> {
 public:
  void write(std::string&& piece, std::function<void()> taken) override {
    if (sink_) return sink_->write(std::move(piece), std::move(taken));
    piece_ = std::move(piece);
    taken_ = std::move(taken);
  }
  void end() override {
    if (sink_) return sink_->end();
    ended_ = true;
    self_ = shared_from_this();  // the server needs it no more
  }
  // Null: answered already, the rest of the body is of no interest.
  void go_on(std::shared_ptr<BodySink> sink) {
    self_.reset();
    sink_ = std::move(sink);
    if (taken_ && sink_)
      sink_->write(std::move(piece_), std::exchange(taken_, nullptr));
    else if (taken_)
      std::exchange(taken_, nullptr)();
    if (ended_ && sink_) sink_->end();
  }

 private:
  std::shared_ptr<BodySink> sink_;
  std::string piece_;
  std::function<void()> taken_;
  bool ended_ = false;
  std::shared_ptr<WaitingSink> self_;  // from end() to go_on()
};

// The bodies of some paths go elsewhere piece by piece. Of all others a body is collected; not for those who may not
// send it.
std::shared_ptr<BodySink> Api::open(const std::shared_ptr<Exchange>& exchange) {
  if (exchange->request.method == "GET" || exchange->request.method == "HEAD") return nullptr;
  const std::string_view text = exchange->request.target;
  const std::string_view path = text.substr(0, text.find('?'));
  const auto within = [path](const std::string& opened) { return path.find(opened) != std::string_view::npos; };
  const bool streams = path.find('%') != std::string_view::npos || std::ranges::any_of(opened_paths_, within);
  if (!streams && (options_.authority == nullptr || exchange->body_has_arrived)) return nullptr;
  const Result<Target> target = target_of(exchange->request);
  const Entry* entry = target ? find(target->path) : nullptr;
  if (entry == nullptr || target->bad_parameters) return nullptr;
  const Route& route = entry->route;
  Call call{.exchange = exchange, .target = {}, .credentials = {}};
  note_credentials(call);
  const std::optional<bool> may = permitted_now(call, route);
  if (!route.traits.opener && may != false) return nullptr;
  if (locate(exchange, call) == nullptr) return nullptr;
  if (may) return enter(call, route, *may) && route.traits.opener ? route.traits.opener(call) : nullptr;
  auto waiting = std::make_shared<WaitingSink>();
  permitted_later(call, route, [this, call, &route, weak = std::weak_ptr<WaitingSink>(waiting)](bool allowed) mutable {
    const std::shared_ptr<WaitingSink> sink = weak.lock();
    if (sink) sink->go_on(enter(call, route, allowed) ? route.traits.opener(call) : nullptr);
  });
  return waiting;
}

// A route that takes its body in pieces gets it whole if the request's database was not known when its head arrived.
// Parsing a large body would delay all other connections of the net thread. A queued write needs that thread's timers.
void Api::run(const Route& route, Call& call) {
  constexpr std::size_t kLargeBody = 256U << 10;
  const bool is_large = call.exchange->request.body.size() >= kLargeBody;
  if (is_large) call.caller.reset();  // the users can change while it waits for a worker
  if (is_large && route.traits.any_thread && !call.target.parameters.queue &&
      workers_.post([this, &route, call]() mutable { run_here(route, call); }))
    return;
  run_here(route, call);
}

void Api::run_here(const Route& route, Call& call) {
  if (const std::optional<std::size_t> cost = excessive_cost(call.exchange->request.body)) {
    if (!route.traits.packs || !backend_.supports_packed_parameters()) {
      // A node that is starting does not know the cluster's feature version yet, and clients do not retry after 413.
      if (route.traits.packs && !backend_.has_leader()) return respond_error(*call.exchange, 503, "leader not found");
      return refuse_for_memory(*call.exchange, route, process_budget().refuse(*cost));
    }
    call.packing = Packing::Parameters;
  }
  if (route.handler) {
    call.exchange->effect.reset();
    return route.handler(call);
  }
  const std::shared_ptr<Exchange> exchange = call.exchange;  // the opener may take `call`
  const std::shared_ptr<BodySink> sink = route.traits.opener(call);
  if (!sink) return;
  sink->write(std::move(exchange->request.body),
              [sink, exchange] { exchange->on_net_thread([sink] { sink->end(); }); });
}

void Api::handle(std::shared_ptr<Exchange> exchange) {
  Call call;
  const Route* route = locate(exchange, call);
  if (route == nullptr) return;
  if (route->traits.web_socket)
    return is_foreign(call, *route) ? respond_error(*exchange, 403, kForeignPage) : route->handler(call);
  if (const std::optional<bool> may = permitted_now(call, *route)) {
    if (enter(call, *route, *may)) run(*route, call);
    return;
  }
  permitted_later(call, *route, [this, call, route](bool may) mutable {
    if (enter(call, *route, may)) run(*route, call);
  });
}

void Api::reject(const std::shared_ptr<Exchange>& exchange, const Error& why) {
  Call call;
  const Route* route = locate(exchange, call);
  if (route != nullptr) refuse_for_memory(*exchange, *route, why);
}

void Api::refuse_for_memory(Exchange& exchange, const Route& route, const Error& why) const {
  const bool busy = why.code == Errc::Busy;
  if (route.traits.refuse) return route.traits.refuse(exchange, busy ? 503 : 413, why.text());
  busy ? respond_busy(exchange, why.text()) : respond_error(exchange, 413, why.text());
}

// ---- operations

void Api::nodes(Call& call) {
  const Parameters& parameters = call.target.parameters;
  backend_.nodes({.non_voters = parameters.non_voters,
                  .version = parameters.ver == "2" ? 2 : 1,
                  .pretty = parameters.pretty,
                  .timeout = parameters.timeout},
                 replier(call));
}

namespace {
// {"id":"..."}: exactly one member, a string.
std::optional<std::string> only_id(std::string& body, std::string* parse_error) {
  const JsonDocument document(body);
  if (document.error() && parse_error != nullptr)
    *parse_error = "invalid character at byte " + std::to_string(document.error()->offset);
  return document.size() == 1 ? document["id"].as<std::string>() : std::nullopt;
}
}  // namespace

void Api::leader(Call& call) {
  Exchange& exchange = *call.exchange;
  const Parameters& parameters = call.target.parameters;
  if (exchange.request.method == "GET") return backend_.leader(parameters.pretty, parameters.timeout, replier(call));
  std::string id;
  const bool has_body = exchange.request.content_type == "application/json" && exchange.request.has_content_length &&
                        !exchange.request.body.empty();
  if (has_body) {
    std::string error;
    const auto given = only_id(exchange.request.body, &error);
    if (!error.empty()) return respond_error(exchange, 400, "invalid JSON: " + error);
    id = given.value_or("");
  }
  backend_.step_down(id, parameters.wait, routing(call), replier(call));
}

void Api::remove(Call& call) {
  Exchange& exchange = *call.exchange;
  const auto id = only_id(exchange.request.body, nullptr);
  if (!id) return respond(exchange, 400, kJson, {});
  backend_.remove_node(*id, routing(call), replier(call));
}

void Api::ready(Call& call) {
  metrics_.counter("http", "num_readyz").add();
  backend_.ready(ready_query(call.target.parameters), replier(call));
}

void Api::health(Call& call) {
  backend_.ready(ready_query(call.target.parameters),
                 [this, exchange = call.exchange](TextReply&& reply) {
                   respond(*exchange, reply.status, kPlainText, reply.status == 200 ? "" : std::move(reply.body));
                 });
}

void Api::proof(Call& call) {
  Exchange& exchange = *call.exchange;
  const Parameters& parameters = call.target.parameters;
  const bool acts = parameters.scrub || parameters.trust;
  if (acts != (exchange.request.method == "POST")) return respond_empty(exchange, 405, true);
  // To say which data is right takes more than to look.
  const auto may_trust = [&] {
    if (options_.authority == nullptr) return true;
    const std::optional<auth::Caller> caller = options_.authority->identify(call.credentials.username,
                                                                            call.credentials.password);
    return caller && caller->may("load");
  };
  if (parameters.trust && !may_trust()) return respond_empty(exchange, 401, true);
  backend_.proof({.scrub = parameters.scrub, .pretty = parameters.pretty, .trust = parameters.trust}, routing(call),
                 replier(call));
}

void Api::snapshot(Call& call) {
  metrics_.counter("http", "user_snapshots").add();
  backend_.snapshot(static_cast<std::uint64_t>(std::max<std::int64_t>(call.target.parameters.trailing_logs, 0)),
                    [this, exchange = call.exchange, reply = replier(call)](TextReply&& answer) {
                      if (answer.type == TextReply::Type::None) return respond(*exchange, answer.status, {}, {});
                      reply(std::move(answer));
                    });
}

void Api::reap(Call& call) {
  metrics_.counter("http", "user_reaps").add();
  backend_.reap(replier(call));
}

void Api::status(JsonTree& tree) const {
  JsonTree& http = tree["http"];
  if (!options_.allow_origin.empty()) http["allow_origin"] = options_.allow_origin;
  http["auth"] = options_.authority == nullptr ? "disabled" : "enabled";
  http["bind_addr"] = options_.bind_addr;
  JsonTree& queue = http["queue"]["_default"];
  queue["batch_size"] = std::uint64_t{options_.queue.batch_size};
  queue["max_size"] = std::uint64_t{options_.queue.capacity};
  queue["sequence_number"] = queue_.written_sequence();
  queue["timeout"] = go_duration_text(options_.queue.timeout);
}

}  // namespace rq::http
