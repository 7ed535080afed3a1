#include "relay/retry_rules.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command/transaction.h"
#include "hrana/protocol.h"
#include "hrana/steps.h"
#include "http/body_parser.h"
#include "http/request_target.h"
#include "session/script.h"

namespace rq::relay {
namespace {

using session::Resend;

constexpr std::size_t kParsedBytesMax = 1U << 20;

std::string_view route_of(const http::Target& target) {
  std::string_view path = target.path;
  if (const auto name = http::database_in(path)) path.remove_prefix(http::kDatabasePrefix.size() + name->size());
  return path;
}

std::optional<hrana::Form> libsql_form_of(std::string_view route) {
  if (route == "/v2/pipeline" || route == "/v3/pipeline") return hrana::Form::Pipeline;
  if (route == "/v3/cursor") return hrana::Form::Cursor;
  if (route == "/v1/execute") return hrana::Form::Execute;
  if (route == "/v1/batch") return hrana::Form::Batch;
  return std::nullopt;
}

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
  for (hrana::Request& one : parsed->requests) {
    scripts.texts.push_back(std::move(one.sql.text).value_or(""));
    for (hrana::Step& step : one.steps) scripts.texts.push_back(std::move(step.statement.sql.text).value_or(""));
  }
  return scripts;
}

// nullopt: it is not a SQL request, is malformed, or is too large to parse here.
std::optional<Scripts> scripts_of(const http::Request& request, const http::Target& target) {
  if (request.body.size() > kParsedBytesMax) return std::nullopt;
  const std::string_view route = route_of(target);
  if (const std::optional<hrana::Form> form = libsql_form_of(route)) return libsql_scripts(request.body, *form);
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

}  // namespace

Resend resend_of(const http::Request& request) {
  const Result<http::Target> target = http::parse_target(request.target);
  if (!target) return Resend::Unsafe;
  const std::string_view route = route_of(*target);
  const bool cannot_write = request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS" ||
                            route.starts_with("/db/query");
  const bool in_transaction = !target->parameters.tx.empty();  // where even /db/query can COMMIT
  if (cannot_write && !in_transaction) return Resend::Read;
  if (const std::optional<Scripts> scripts = scripts_of(request, *target); scripts && scripts->only_reads)
    return Resend::Read;
  const bool deduplicated = route.starts_with("/db/execute") || route.starts_with("/db/request");
  return deduplicated && request.idempotency_key && !in_transaction ? Resend::Idempotent : Resend::Unsafe;
}

WriteEffect effect_of_refusal(const http::Request& request) {
  if (request.idempotency_key && resend_of(request) == Resend::Idempotent) return WriteEffect::Unknown;
  const Result<http::Target> target = http::parse_target(request.target);
  const std::optional<Scripts> scripts = target ? scripts_of(request, *target) : std::nullopt;
  const bool continues = scripts && (scripts->scope == session::Scope::Session ||
                                     command::Ticket::parse(target->parameters.tx).has_value());
  return continues && ends_before_it_begins(scripts->texts) ? WriteEffect::Unknown : WriteEffect::None;
}

bool is_upload(const http::Request& request) {
  if (request.method != "POST") return false;
  const Result<http::Target> target = http::parse_target(request.target);
  return target && (route_of(*target).starts_with("/db/load") || route_of(*target) == "/boot");
}

}  // namespace rq::relay
