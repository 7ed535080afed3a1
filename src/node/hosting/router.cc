#include "hosting/router.h"

#include <algorithm>
#include <array>
#include <functional>

#include "base/uptime.h"
#include "executor/settings.h"
#include "hosting/login_socket.h"
#include "relay/relay.h"
#include "relay/retry_rules.h"

namespace rq::hosting {
namespace {

std::string_view route_of(const http::Request& request, std::string& decoded) {
  return http::without_database(http::path_of(request.target, decoded));
}

// A load balancer asks about this node's copy, so another node must not respond.
bool asks_readiness(const http::Request& request) {
  std::string decoded;
  const std::string_view path = route_of(request, decoded);
  return path.starts_with("/readyz") || path == "/health";
}

bool asks_to_stop(const http::Request& request) {
  if (request.target.find('?') == std::string::npos || !asks_readiness(request)) return false;
  const Result<http::Target> target = http::parse_target(request.target);
  return target && target->parameters.stop;
}

// The console's files and its login belong to no database: users must be able to log out when theirs is gone.
bool is_console_shell(std::string_view path, const http::Request& request) {
  if (!path.starts_with("/console")) return path == "/" && !request.websocket;
  return !path.starts_with("/console/api/") || path == "/console/api/me" || path == "/console/api/login" ||
         path == "/console/api/logout";
}

// Operators need these to find out why a node has no leader.
bool only_monitors(const http::Request& request) {
  std::string decoded;
  const std::string_view path = route_of(request, decoded);
  constexpr std::array kPages = {"/status", "/nodes", "/leader", "/findings", "/metrics", "/debug/vars", "/db/proof"};
  return asks_readiness(request) || is_console_shell(path, request) ||
         (request.method == "GET" && std::ranges::find(kPages, path) != kPages.end());
}

// A node that is not a member has no data to protect.
auth::Freshness freshness_for(const http::Request& request, Database& main) {
  auth::Authority* const users = main.api().authority();
  const auth::Freshness freshness = users == nullptr ? auth::Freshness::Current : users->replicated().freshness();
  const bool matters = freshness != auth::Freshness::Current && !only_monitors(request) &&
                       !main.node().view().members().empty();
  return matters ? freshness : auth::Freshness::Current;
}

constexpr auto kStartWait = std::chrono::seconds(3);
constexpr auto kStartPoll = std::chrono::milliseconds(10);

// A proxy without health checks sends SQL as soon as a restarted node listens, and must not retry it elsewhere.
bool waits_for_start(const http::Request& request) {
  const bool may_have_sql = request.method == "POST" || request.websocket ||
                            request.target.find("/db/query") != std::string::npos;
  return may_have_sql && uptime() < kStartWait;
}

Result<std::string> checked(std::string_view name) {
  if (name == kMainDatabase) return std::string();
  if (name.starts_with('v') && is_reserved_database_name(name))
    return fail(Errc::NotFound, "no such database: " + std::string(name) +
                                    ". A libSQL URL must end with a slash, as in http://HOST/d/NAME/");
  RQ_CHECK(catalog::check_name(name));
  return std::string(name);
}

// relay::Copy::applied.
Index index_for_relay(Database& database) {
  const store::Store* const store = database.node().store_if_open();
  return store != nullptr && store->has_feature_version(executor::kRelayedWrites) ? store->applied() : Index{};
}

// It may release the last reference to a database, which the peer thread must not do.
std::size_t count_in_copies(const Manager& manager, RaftId node, std::chrono::nanoseconds min_age,
                            database::Draining::Leftovers leftovers) {
  std::size_t open = 0;
  for (const std::shared_ptr<Database>& copy : manager.open_here())
    if (store::Store* const store = copy->node().store_if_open())
      open += store->transactions().count_via(node, min_age, leftovers);
  return open;
}

}  // namespace

Router::Router(Database& main, Manager& manager, const Monitor& monitor, http::Server& server, const Clock& clock,
               Rng& rng)
    : main_(main), api_(main.api()), manager_(manager), monitor_(monitor),
      relay_(std::make_unique<relay::Relay>(
          relay::Relay::Peers{main.node().door(), main.node().view(), main.transport()}, server, rng,
          [this](std::uint64_t id, bool last_resort) {
            const std::shared_ptr<const Manager::Published> state = manager_.published();
            relay::Copy copy{.service = copy_here(*state, catalog::DatabaseId{id}, last_resort)};
            if (copy.service) copy.applied = index_for_relay(*state->find(catalog::DatabaseId{id}));
            return copy;
          })),
      draining_(
          main.node().view(), main.transport(), main.node().door(), clock, transport::CallType::DrainRelayed,
          std::bind_front(count_in_copies, std::cref(manager)), [this] { return relay_receivers(); },
          [this](std::function<void()> work) { relay_->thread(0).post(std::move(work)); }),
      lost_requests_(main, server.request_numbers(), clock) {}

Router::~Router() = default;

void Router::wind_down() { relay_->wind_down(); }

void Router::stop() { relay_->stop(); }

// ---- which database

bool Router::is_plainly_for_main(const http::Request& request) const {
  return request.target.starts_with("/db/") && !main_.options().libsql_namespaces && !has_default_databases();
}

Result<std::optional<std::string>> Router::named_by(const http::Request& request) const {
  std::string decoded;
  const std::string_view path = http::path_of(request.target, decoded);
  const std::optional<std::string_view> prefix = http::database_in(path);
  std::string_view header = main_.options().libsql_namespaces ? std::string_view(request.rare().libsql_namespace) : "";
  if (header == "default") header = kMainDatabase;
  if (prefix && !header.empty() && *prefix != header)
    return fail(Errc::BadRequest, "the path and the x-namespace header name different databases");
  if (prefix && asks_to_stop(request))
    return fail(Errc::BadRequest, "stopping a node concerns all of its databases: use /readyz?stop without /d/NAME");
  if (!prefix && (path.starts_with("/databases") || path.starts_with("/access") || asks_to_stop(request)))
    return std::optional(std::string());
  if (!prefix && header.empty()) return is_console_shell(path, request) ? std::optional(std::string()) : std::nullopt;
  RQ_TRY(std::string name, checked(prefix.value_or(header)));
  return std::optional(std::move(name));
}

bool Router::has_default_databases() const {
  return !monitor_.default_databases().only_main() ||
         (api_.authority() != nullptr && api_.authority()->anybody().users().has_default_databases());
}

std::string Router::default_database_of(const std::string& username) const {
  if (api_.authority() == nullptr) return {};
  const auth::Caller anybody = api_.authority()->anybody();
  const auth::User* const user = anybody.users().find(username);
  return user != nullptr && user->database != kMainDatabase ? user->database : std::string();
}

Result<std::string> Router::agreed_database_of(const std::string& username) const {
  std::string name = default_database_of(username);
  if (api_.authority() != nullptr) {
    const auth::Caller anybody = api_.authority()->anybody();
    const auth::User* const user = anybody.users().find(username);
    // A user who is not known here gets status 401. The files do not matter for a replicated one.
    if (user == nullptr ? anybody.users().everybody() == nullptr : user->replicated) return name;
  }
  if (const std::string node = monitor_.default_databases().dissenter(username, name); !node.empty())
    return fail(Errc::Busy,
                "node " + node +
                    " has another default database for this user; retry when all nodes have the same -auth file, or "
                    "name the database with /d/NAME/");
  return name;
}

Result<std::string> Router::name_of(const http::Request& request) const {
  RQ_TRY(std::optional<std::string> name, named_by(request));
  if (name) return *std::move(name);
  if (!has_default_databases()) return std::string();
  const std::string user = api_.claimed_credentials(request).username;
  const bool monitors = request.method == "GET" && !request.target.starts_with("/db/");
  return monitors ? default_database_of(user) : agreed_database_of(user);
}

// ---- which node

std::shared_ptr<http::Service> Router::copy_here(const Manager::Published& state, catalog::DatabaseId id,
                                                 bool last_resort) const {
  const std::shared_ptr<Database> here = state.find(id);
  const catalog::Entry* const entry = here ? state.catalog->find(id) : nullptr;
  const catalog::NodeFacts facts{*state.catalog, state.status.get(), main_.options().node_id};
  return entry != nullptr && serves(facts, *entry, state.copies.at(id), last_resort) ? here->service() : nullptr;
}

// A node that was removed would not notice that the database has been dropped or recovered elsewhere.
bool Router::refuses_as_removed(const http::Request& request) const {
  return monitor_.is_removed() &&
         (request.websocket || asks_readiness(request) || relay::kind_of(request) != routing::Kind::Read);
}

Router::Found Router::find(const std::string& name, const http::Request& request) const {
  const std::shared_ptr<const Manager::Published> state = manager_.published();
  const catalog::Entry* const entry = state->catalog->find(name);
  if (entry == nullptr || entry->state != catalog::State::Ready || refuses_as_removed(request)) return {};
  const catalog::NodeFacts facts{*state->catalog, state->status.get(), main_.options().node_id};
  if (const std::shared_ptr<Database> here = state->find(entry->id);
      here && serves(facts, *entry, state->copies.at(entry->id), /*last_resort=*/false))
    return {entry->id, here->service()};
  if (entry->wants(facts.self) && asks_readiness(request)) return {};
  const auto is_live = [&](const catalog::NodeId& node) { return state->status && state->status->live.contains(node); };
  if (std::shared_ptr<http::Service> here = copy_here(*state, entry->id, /*last_resort=*/true);
      here && std::ranges::none_of(nodes_to_ask(facts, *entry), is_live))
    return {entry->id, std::move(here)};
  return {entry->id, nullptr};
}

std::optional<std::vector<std::string>> Router::addresses_of(catalog::DatabaseId id) const {
  const std::shared_ptr<const Manager::Published> state = manager_.published();
  const catalog::Entry* const entry = state->catalog->find(id);
  if (entry == nullptr || entry->state != catalog::State::Ready) return std::nullopt;
  const std::vector<replica::Member> members = main_.node().view().members();
  std::vector<std::string> out;
  for (const catalog::NodeId& node :
       nodes_to_ask({*state->catalog, state->status.get(), main_.options().node_id}, *entry))
    if (const auto member = std::ranges::find(members, node, &replica::Member::node_id); member != members.end())
      out.push_back(member->raft_addr);
  if (state->open.contains(id)) out.emplace_back();  // this node's copy may begin to serve while the request waits
  return out;
}

// Any node may lead a database whose requests were relayed to another.
std::vector<std::string> Router::relay_receivers() const {
  std::vector<std::string> addresses;
  if (!has_relayed_) return addresses;
  for (const replica::Member& member : main_.node().view().members())
    if (member.node_id != main_.options().node_id) addresses.push_back(member.raft_addr);
  return addresses;
}

relay::Destination Router::prepare_relay(http::Request& request, const std::string& name,
                                         catalog::DatabaseId id) const {
  // The other node does not know this node's addresses, and would take a page that was loaded here for a foreign one.
  if (!api_.is_cross_site(request)) {
    request.origin.reset();
    request.fetch_site.clear();
  }
  const auto failed = [this, name](http::Exchange& exchange, const relay::Failure& failure) {
    if (!failure.outcome_unknown) return respond_unavailable(exchange, name, {}, failure.cause);
    exchange.effect = WriteEffect::Unknown;
    api_.respond_error(exchange, 500,
                       "the outcome of the request is unknown: the node that serves database " + name +
                           " did not respond (" + failure.cause +
                           "). Check whether it took effect before you send it again, or use an Idempotency-Key");
  };
  return {.database = id.value, .nodes = [this, id] { return addresses_of(id); }, .fail = failed};
}

// ---- requests

std::shared_ptr<http::BodySink> Router::open(const std::shared_ptr<http::Exchange>& exchange) {
  http::Request& request = exchange->request;
  if (request.method == "GET") return nullptr;
  if (is_plainly_for_main(request)) return api_.open(exchange);
  const Result<std::string> name = name_of(request);
  if (!name) return nullptr;
  if (name->empty()) return api_.open(exchange);
  const Found found = find(*name, request);
  if (found.id && !found.here && relay::is_upload(request))
    return relay_->upload(exchange, prepare_relay(request, *name, found.id));
  if (!found.here) return nullptr;
  exchange->bind(found.here);
  std::shared_ptr<http::BodySink> sink = found.here->open(exchange);
  // The copy has taken no notice of the request, and may close while its body arrives. handle() chooses again.
  if (!sink && exchange->stats == nullptr) {
    exchange->bound = false;
    exchange->service.reset();
  }
  return sink;
}

void Router::handle(std::shared_ptr<http::Exchange> exchange) {
  if (lost_requests_.handle(exchange)) return;
  const http::Request& request = exchange->request;
  const auth::Freshness users = freshness_for(request, main_);
  if (users == auth::Freshness::Starting || (main_.node().store_if_open() == nullptr && waits_for_start(request)))
    return exchange->after(kStartPoll, [this, exchange] { handle(exchange); });
  if (users == auth::Freshness::Refused) {
    exchange->effect = relay::effect_of_refusal(request);
    return api_.respond_busy(*exchange,
                             "this node cannot confirm with the leader that its users are current; use another node");
  }
  if (is_plainly_for_main(request)) return api_.handle(std::move(exchange));
  if (request.websocket && request.method == "GET" && has_default_databases())
    if (const auto named = named_by(request); named && !*named) {
      const relay::NetThread thread = relay_->thread(exchange->net_thread);
      return accept_login_socket(
          thread, std::move(exchange),
          {.database_of =
               [this](const std::string& token) {
                 return agreed_database_of(http::credentials_of_token(token).username);
               },
           .handle = [this](const std::string& name, auto handshake) { handle_in(name, std::move(handshake)); }});
    }
  const Result<std::string> name = name_of(request);
  if (!name && name.error().code == Errc::Busy) {
    exchange->effect = relay::effect_of_refusal(request);
    return api_.respond_busy(*exchange, name.error().text());
  }
  if (!name) return api_.respond_error(*exchange, name.error().code == Errc::NotFound ? 404 : 400, name.error().text());
  handle_in(*name, std::move(exchange));
}

void Router::handle_in(const std::string& name, std::shared_ptr<http::Exchange> exchange) {
  if (name.empty()) return api_.handle(std::move(exchange));
  if (pass_on(name, exchange)) return;
  // The database may have been created a moment ago through another node.
  manager_.refresh([this, exchange = std::move(exchange), name](const Result<>& refreshed) {
    exchange->on_net_thread([this, exchange, name, refreshed] {
      if (!pass_on(name, exchange)) respond_unavailable(*exchange, name, refreshed, {});
    });
  });
}

bool Router::pass_on(const std::string& name, const std::shared_ptr<http::Exchange>& exchange) {
  const Found found = find(name, exchange->request);
  if (!found.id) return false;
  // An upload gets here only if it could not be opened when its head arrived. The relay streams it, also to this node.
  if (found.here && !relay::is_upload(exchange->request)) {
    exchange->bind(found.here);
    found.here->handle(exchange);
  } else {
    has_relayed_ = true;
    relay_->send(exchange, prepare_relay(exchange->request, name, found.id));
  }
  return true;
}

// `cause`: why relaying has failed; empty if it was not tried.
void Router::respond_unavailable(http::Exchange& exchange, const std::string& name, const Result<>& refreshed,
                                 const std::string& cause) const {
  const std::shared_ptr<const Manager::Published> state = manager_.published();
  const catalog::Entry* const entry = state->catalog->find(name);
  const bool gone = entry == nullptr || entry->state == catalog::State::Dropping;
  if (gone && refreshed) return api_.respond_error(exchange, 404, "no such database: " + name);
  exchange.effect = relay::effect_of_refusal(exchange.request);
  if (refuses_as_removed(exchange.request))
    return api_.respond_busy(exchange,
                             "this node was removed from the cluster; write to database " + name + " through another");
  if (gone) return api_.respond_busy(exchange, "cannot look up database " + name + ": " + refreshed.error().text());
  if (entry->state == catalog::State::Lost)
    return api_.respond_error(
        exchange, 503, "database " + name + " is lost: no node has a copy. Drop it, create it again and load a backup");
  if (entry->state != catalog::State::Ready)
    return api_.respond_busy(
        exchange, "database " + name + " is not ready: its state is " + std::string(catalog::name_of(entry->state)));
  const auto copy = state->copies.find(entry->id);
  if (copy != state->copies.end() && !copy->second.error.empty())
    return api_.respond_busy(exchange, "database " + name + " cannot be opened on this node; see its log");
  if (cause.empty()) return api_.respond_busy(exchange, "database " + name + " is not on this node yet");
  api_.respond_busy(exchange, "no node can serve database " + name + " (" + cause + "); nothing was executed");
}

// The response must be given before this returns, so it cannot come from another node.
void Router::reject(const std::shared_ptr<http::Exchange>& exchange, const Error& why) {
  const Result<std::string> name = name_of(exchange->request);
  if (name && name->empty()) return api_.reject(exchange, why);
  if (const std::shared_ptr<http::Service> here = name ? find(*name, exchange->request).here : nullptr) {
    exchange->bind(here);
    return here->reject(exchange, why);
  }
  why.code == Errc::Busy ? api_.respond_busy(*exchange, why.text()) : api_.respond_error(*exchange, 413, why.text());
}

}  // namespace rq::hosting
