#include "relay/retry_rules.h"

#include "http/request_target.h"

namespace rq::relay {
namespace {

std::string_view route_of(const http::Target& target) {
  std::string_view path = target.path;
  if (const auto name = http::database_in(path)) path.remove_prefix(http::kDatabasePrefix.size() + name->size());
  return path;
}

}  // namespace

Retry retry_of(const http::Request& request) {
  const Result<http::Target> target = http::parse_target(request.target);
  if (!target || !target->parameters.tx.empty()) return Retry::Never;  // even a read changes its transaction
  const std::string_view route = route_of(*target);
  if (request.method == "GET" || request.method == "HEAD" || request.method == "OPTIONS" ||
      route.starts_with("/db/query"))
    return Retry::Read;
  const bool deduplicated = route.starts_with("/db/execute") || route.starts_with("/db/request");
  return deduplicated && request.idempotency_key ? Retry::Idempotent : Retry::Never;
}

bool is_upload(const http::Request& request) {
  if (request.method != "POST") return false;
  const Result<http::Target> target = http::parse_target(request.target);
  return target && (route_of(*target).starts_with("/db/load") || route_of(*target) == "/boot");
}

}  // namespace rq::relay
