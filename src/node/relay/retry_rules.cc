#include "relay/retry_rules.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command/transaction.h"
#include "hrana/protocol.h"
#include "hrana/steps.h"
#include "http/body_parser.h"
#include "http/idempotency_key.h"
#include "http/request_target.h"
#include "session/script.h"
#include "session/state.h"

namespace rq::relay {
namespace {

constexpr std::size_t kParsedBytesMax = 1U << 20;
constexpr std::size_t kExpandedBytesMax = 4U << 20;  // with each use of a stored SQL text

std::string_view route_of(const http::Target& target) { return http::without_database(target.path); }

// The SQL strings of a request, in order.
struct Scripts {
  std::vector<std::string> texts;
  session::Scope scope = session::Scope::Request;
  bool only_reads = false;
};

std::optional<Scripts> libsql_scripts(std::string_view body, hrana::Form form) {
  Result<hrana::Body> parsed = hrana::parse(body, form);
  if (!parsed) return std::nullopt;
  Scripts scripts{.scope = parsed->baton.empty() ? session::Scope::NewSession : session::Scope::Session,
                  .only_reads = hrana::only_reads(*parsed)};
  std::map<std::int32_t, std::string> stored;
  std::size_t bytes = 0;
  const auto add = [&](const hrana::Sql& sql) {
    if (bytes <= kExpandedBytesMax)
      bytes += scripts.texts.emplace_back(sql.text ? *sql.text : stored[sql.id.value_or(0)]).size();
  };
  for (const hrana::Request& one : parsed->requests) {
    if (one.type == hrana::Request::Type::StoreSql) stored[one.sql.id.value_or(0)] = one.sql.text.value_or("");
    if (one.type == hrana::Request::Type::Sequence) add(one.sql);
    for (const hrana::Step& step : one.steps) add(step.statement.sql);
  }
  if (bytes > kExpandedBytesMax) return std::nullopt;
  return scripts;
}

// nullopt: it is not a SQL request, is malformed, or is too large to parse here.
std::optional<Scripts> scripts_of(const http::Request& request, const http::Target& target) {
  if (request.body.size() > kParsedBytesMax) return std::nullopt;
  const std::string_view route = route_of(target);
  for (const hrana::Path& libsql : hrana::kPaths)
    if (route == libsql.path) return libsql_scripts(request.body, libsql.form);
  const bool of_session = route == "/db/session", mixed = route.starts_with("/db/request");
  if (!of_session && !mixed && !route.starts_with("/db/query") && !route.starts_with("/db/execute"))
    return std::nullopt;
  Scripts scripts;
  if (of_session) scripts.scope = target.parameters.session ? session::Scope::Session : session::Scope::NewSession;
  std::string body = request.body;  // parsing changes it
  if (request.method == "GET") {
    scripts.texts.push_back(target.parameters.q.value_or(""));
  } else if (body.empty() || (!mixed && request.content_type.starts_with("text/plain"))) {
    scripts.texts.push_back(std::move(body));
  } else {
    pb::Request parsed;
    if (!http::parse_all_statements(body, parsed)) return std::nullopt;
    for (const pb::Statement& statement : parsed.statements()) scripts.texts.push_back(statement.sql());
  }
  scripts.only_reads = std::ranges::all_of(
      scripts.texts, [&scripts](const std::string& text) { return session::only_reads(text, scripts.scope); });
  return scripts;
}

bool ends_before_it_begins(const std::vector<std::string>& texts) {
  for (const std::string& text : texts) {
    const std::vector<session::Statement> statements = session::split(text);
    const auto begin = std::ranges::find(statements, session::Kind::Begin, &session::Statement::kind);
    if (session::may_end_transaction({statements.begin(), begin})) return true;
    if (begin != statements.end()) return false;
  }
  return false;
}

// Whether a session can send these to the log as one request, before it reads anything that they could change. If it
// needs an interactive transaction after all, a second attempt fails with an unknown outcome.
bool is_one_write(const std::vector<std::string>& texts) {
  using session::Kind;
  enum class Place : std::uint8_t { Before, Inside, After } place = Place::Before;
  for (const std::string& text : texts) {
    for (const session::Statement& statement : session::split(text)) {
      const Kind kind = statement.kind;
      if (kind == Kind::Setting || kind == Kind::Tuning) continue;
      if (place == Place::Before && (kind == Kind::Begin || kind == Kind::Write))
        place = kind == Kind::Begin ? Place::Inside : Place::After;
      else if (place == Place::Inside && kind != Kind::Rollback)
        place = kind == Kind::Commit ? Place::After : Place::Inside;
      else if (place != Place::After || (kind != Kind::Read && kind != Kind::Rollback))
        return false;
    }
  }
  return place == Place::After;
}

// A libSQL stream has state on one node, and a transaction on the leader.
bool is_self_contained(const Scripts& scripts, const http::Parameters& parameters) {
  if (scripts.scope != session::Scope::Session) return true;
  const std::optional<session::State> state = session::state_of(parameters.session.value_or(""));
  return state && !state->nesting.open();
}

}  // namespace

routing::Kind kind_of(const http::Request& request, bool identified) {
  using routing::Kind;
  const Result<http::Target> target = http::parse_target(request.target);
  if (!target) return Kind::Write;
  const http::Parameters& parameters = target->parameters;
  const std::string_view route = route_of(*target);
  const bool cannot_write = request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS" ||
                            route.starts_with("/db/query");
  const bool in_transaction = !parameters.tx.empty();  // where even /db/query can COMMIT
  if (cannot_write && !in_transaction) return Kind::Read;
  if (parameters.transaction_id) return Kind::Write;  // a second leader must not open the same one
  const std::optional<Scripts> scripts = scripts_of(request, *target);
  if (scripts && scripts->only_reads) return Kind::Read;
  if (in_transaction || parameters.queue) return Kind::Write;
  if (route.starts_with("/db/execute") || route.starts_with("/db/request"))
    return identified || request.idempotency_key ? Kind::IdempotentWrite : Kind::Write;
  const bool recognized = identified && !request.idempotency_key && scripts &&
                          is_self_contained(*scripts, parameters) && is_one_write(scripts->texts);
  return recognized ? Kind::IdempotentWrite : Kind::Write;
}

bool needs_write_id(const http::Request& request) {
  return !request.idempotency_key && kind_of(request, /*identified=*/true) == routing::Kind::IdempotentWrite;
}

WriteEffect effect_of_refusal(const http::Request& request) {
  const Result<http::Target> target = http::parse_target(request.target);
  const bool of_session = target && route_of(*target) == "/db/session";
  const bool has_key = target && http::may_be_resend(request.idempotency_key, target->parameters) &&
                       kind_of(request) == (of_session ? routing::Kind::Write : routing::Kind::IdempotentWrite);
  const std::optional<Scripts> scripts = target ? scripts_of(request, *target) : std::nullopt;
  const bool continues = scripts && (scripts->scope == session::Scope::Session ||
                                     command::Ticket::parse(target->parameters.tx).has_value());
  const bool may_be_resent = has_key || (continues && ends_before_it_begins(scripts->texts));
  return routing::effect_of_refusal(Errc::NotReady, {.may_be_resent = may_be_resent});
}

bool is_upload(const http::Request& request) {
  if (request.method != "POST") return false;
  std::string decoded;
  const std::string_view route = http::without_database(http::path_of(request.target, decoded));
  return route.starts_with("/db/load") || route == "/boot";
}

}  // namespace rq::relay
