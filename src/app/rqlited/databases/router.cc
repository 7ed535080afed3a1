#include "app/rqlited/databases/router.h"

namespace rq::app {
namespace {

// Without the query. Most targets need no parsing.
std::string_view path_of(const http::Request& request, std::string& decoded) {
  const std::string_view path = std::string_view(request.target).substr(0, request.target.find('?'));
  if (path.starts_with('/') && path.find('%') == std::string_view::npos) return path;
  Result<http::Target> target = http::parse_target(path);
  return decoded = target ? std::move(target->path) : std::string();
}

// A load balancer asks about this node's copy, so another node must not respond.
bool asks_readiness(const http::Request& request) {
  std::string decoded;
  std::string_view path = path_of(request, decoded);
  if (const auto name = http::database_in(path)) path.remove_prefix(http::kDatabasePrefix.size() + name->size());
  return path.starts_with("/readyz") || path == "/health";
}

Result<std::string> checked(std::string_view name) {
  if (name == kMainDatabase) return std::string();
  if (name.starts_with('v') && is_reserved_database_name(name))
    return fail(Errc::NotFound, "no such database: " + std::string(name) +
                                    ". A libSQL URL must end with a slash, as in http://HOST/d/NAME/");
  RQ_CHECK(catalog::check_name(name));
  return std::string(name);
}

}  // namespace

Result<std::string> Router::name_of(const http::Request& request) const {
  std::string decoded;
  const std::string_view path = path_of(request, decoded);
  const std::optional<std::string_view> prefix = http::database_in(path);
  std::string_view header = main_.options().libsql_namespaces ? std::string_view(request.rare().libsql_namespace) : "";
  if (header == "default") header = kMainDatabase;
  if (prefix && !header.empty() && *prefix != header)
    return fail(Errc::BadRequest, "the path and the x-namespace header name different databases");
  if (prefix) return checked(*prefix);
  if (path.starts_with("/databases")) return std::string();
  if (!header.empty()) return checked(header);
  if (api_.authority() == nullptr) return std::string();
  const auth::Caller anybody = api_.authority()->anybody();
  if (!anybody.users().has_default_databases()) return std::string();
  const auth::User* const user = anybody.users().find(api_.claimed_credentials(request).username);
  return user != nullptr ? user->database : std::string();
}

std::shared_ptr<http::Service> Router::find(const std::string& name, const http::Request& request) const {
  const std::shared_ptr<const Manager::Published> state = manager_.published();
  const catalog::Entry* const entry = state->catalog->find(name);
  if (entry == nullptr || entry->state != catalog::State::Ready) return nullptr;
  const catalog::NodeFacts facts{*state->catalog, state->status.get(), main_.options().node_id};
  const std::shared_ptr<Database> here = state->find(entry->id);
  const auto serves_here = [&](bool last_resort) {
    return here && serves(facts, *entry, state->copies.at(entry->id), last_resort);
  };
  if (serves_here(false)) return here->service();
  if (entry->wants(facts.self) && asks_readiness(request)) return nullptr;
  return serves_here(true) ? here->service() : nullptr;
}

std::shared_ptr<http::BodySink> Router::open(const std::shared_ptr<http::Exchange>& exchange) {
  const Result<std::string> name = name_of(exchange->request);
  if (name && name->empty()) return api_.open(exchange);
  const std::shared_ptr<http::Service> service = name ? find(*name, exchange->request) : nullptr;
  if (!service) return nullptr;
  exchange->bind(service);
  return service->open(exchange);
}

void Router::handle(std::shared_ptr<http::Exchange> exchange) {
  if (const std::shared_ptr<http::Service> service = exchange->service.lock())
    return service->handle(std::move(exchange));
  const Result<std::string> name = name_of(exchange->request);
  if (!name) return api_.respond_error(*exchange, name.error().code == Errc::NotFound ? 404 : 400, name.error().text());
  if (name->empty()) return api_.handle(std::move(exchange));
  // The database may have been created a moment ago through another node.
  manager_.refresh([this, exchange = std::move(exchange), name = *name](const Result<>& refreshed) {
    exchange->on_net_thread([this, exchange, name, refreshed] { handle_after_refresh(exchange, name, refreshed); });
  });
}

void Router::handle_after_refresh(const std::shared_ptr<http::Exchange>& exchange, const std::string& name,
                                  const Result<>& refreshed) {
  if (const std::shared_ptr<http::Service> service = find(name, exchange->request)) {
    exchange->bind(service);
    return service->handle(exchange);
  }
  const std::shared_ptr<const Manager::Published> state = manager_.published();
  const catalog::Entry* const entry = state->catalog->find(name);
  const bool gone = entry == nullptr || entry->state == catalog::State::Dropping;
  if (gone && refreshed) return api_.respond_error(*exchange, 404, "no such database: " + name);
  if (gone) return api_.respond_busy(*exchange, "cannot look up database " + name + ": " + refreshed.error().text());
  if (entry->state == catalog::State::Lost)
    return api_.respond_error(
        *exchange, 503,
        "database " + name + " is lost: no node has a copy. Drop it, create it again and load a backup");
  if (entry->state != catalog::State::Ready)
    return api_.respond_busy(
        *exchange, "database " + name + " is not ready: its state is " + std::string(catalog::name_of(entry->state)));
  const auto copy = state->copies.find(entry->id);
  const bool failed = copy != state->copies.end() && !copy->second.error.empty();
  api_.respond_busy(
      *exchange,
      "database " + name + (failed ? " cannot be opened on this node; see its log" : " is not on this node yet"));
}

void Router::reject(const std::shared_ptr<http::Exchange>& exchange, const Error& why) {
  if (const std::shared_ptr<http::Service> service = exchange->service.lock()) return service->reject(exchange, why);
  if (const Result<std::string> name = name_of(exchange->request); name && name->empty())
    return api_.reject(exchange, why);
  Service::reject(exchange, why);
}

}  // namespace rq::app
