#include "relay/retry_rules.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "hrana/protocol.h"
#include "hrana/steps.h"
#include "http/body_parser.h"
#include "http/request_target.h"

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

bool body_only_reads(const http::Request& request, const http::Target& target) {
  if (request.body.size() > kParsedBytesMax) return false;
  const std::string_view route = route_of(target);
  std::string body = request.body;  // parsing changes it
  if (const std::optional<hrana::Form> form = libsql_form_of(route)) {
    const Result<hrana::Body> parsed = hrana::parse(body, *form);
    return parsed && hrana::only_reads(*parsed);
  }
  const bool of_session = route == "/db/session", mixed = route.starts_with("/db/request");
  if (!of_session && !mixed && !route.starts_with("/db/query")) return false;
  const session::Scope scope = !of_session                 ? session::Scope::Request
                               : target.parameters.session ? session::Scope::Session
                                                           : session::Scope::NewSession;
  if (request.method == "GET") return session::only_reads(target.parameters.q.value_or(""), scope);
  if (body.empty() || (!mixed && request.content_type.starts_with("text/plain")))
    return session::only_reads(body, scope);
  pb::Request parsed;
  return http::parse_all_statements(body, parsed) &&
         std::ranges::all_of(parsed.statements(),
                             [scope](const pb::Statement& one) { return session::only_reads(one.sql(), scope); });
}

}  // namespace

Resend resend_of(const http::Request& request) {
  const Result<http::Target> target = http::parse_target(request.target);
  if (!target) return Resend::Unsafe;
  const std::string_view route = route_of(*target);
  const bool cannot_write = request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS" ||
                            route.starts_with("/db/query");
  const bool in_transaction = !target->parameters.tx.empty();  // where even /db/query can COMMIT
  if ((cannot_write && !in_transaction) || body_only_reads(request, *target)) return Resend::Read;
  const bool deduplicated = route.starts_with("/db/execute") || route.starts_with("/db/request");
  return deduplicated && request.idempotency_key && !in_transaction ? Resend::Idempotent : Resend::Unsafe;
}

bool is_upload(const http::Request& request) {
  if (request.method != "POST") return false;
  const Result<http::Target> target = http::parse_target(request.target);
  return target && (route_of(*target).starts_with("/db/load") || route_of(*target) == "/boot");
}

}  // namespace rq::relay
