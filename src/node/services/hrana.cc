// Hrana over HTTP and WebSocket: the protocol of libSQL clients (docs/develop/libsql.md), in JSON. GET /v3-protobuf has
// no route on purpose: its 404 tells clients to use JSON.
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "auth/revocation.h"
#include "base/memory_budget.h"
#include "base/spill.h"
#include "base/uptime.h"
#include "cluster/peer_call.h"
#include "database/result_relay.h"
#include "database/sql_permission.h"
#include "hrana/connection.h"
#include "hrana/service.h"
#include "hrana/warnings.h"
#include "relay/retry_rules.h"
#include "services/services.h"
#include "session/permission.h"
#include "transport/frames.h"

namespace rq::services {
namespace {

using hrana::Form;
using hrana::Path;
using transport::CallType;

// Exactly this: with a charset the client for TypeScript doesn't read errors.
constexpr std::string_view kJson = "Content-Type: application/json\r\n";
constexpr std::string_view kLines = "Content-Type: text/plain\r\n";
constexpr std::string_view kEverywhere = "Access-Control-Allow-Origin: *\r\n";
constexpr std::string_view kPreflight =
    "Access-Control-Allow-Methods: GET, POST\r\n"
    "Access-Control-Allow-Headers: authorization, content-type, x-libsql-client-version, x-turso-encryption-key\r\n"
    "Access-Control-Max-Age: 86400\r\n";
constexpr std::string_view kNotYet =
    "libSQL clients are not supported until all nodes of the cluster are upgraded; nothing was executed";

hrana::BatonKeys baton_keys(const cluster::View& view) {
  const replica::ClusterSecret keys = view.keys();
  return {.current = keys.baton_key,
          .previous = view.cluster_id(),
          .changed = WallTime(std::chrono::milliseconds(keys.created_ms))};
}

bool may_use_sql(const auth::Caller& caller) { return caller.may(auth::kRead) || caller.may("execute"); }

// Responds to another node with the body in the message. Blocks unless the body is small.
void reply_inline(const cluster::PeerDoor::Responder& responder, pb::HranaResponse response,
                  const hrana::Reply& reply) {
  constexpr std::size_t kCopies = 4;  // the body, its lines, the message, its frames
  const std::size_t size = reply.body.size();
  MemoryBudget::Reservation memory(process_budget(), MemoryBudget::Use::Work);
  if (size > transport::kMessageMax || (size > Rope::kPieceBytes && !memory.try_resize(kCopies * size)))
    return responder->reply(fail(Errc::TooLarge, "the response is too large for a node of an earlier release"));
  Result<std::string> body = reply.body.read(0, size);
  if (!body) return responder->reply(std::move(body));
  response.set_body(reply.lines ? hrana::rows_to_lines(*body) : *std::move(body));
  responder->reply(response.SerializeAsString());
}

class Hrana final : public Part {
 public:
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    auto part = std::make_unique<Hrana>();
    part->of_main_ = this;
    return part;
  }
  void start(const Surroundings& around) override {
    around_.emplace(around);
    warnings_.emplace(around.node, around.clock);
    service_.emplace(
        hrana::Service::Around{.backend = *warnings_,
                               .clock = around.clock,
                               .rng = rng_,
                               .self = around.node.identity().raft_id,
                               .keys = [this] { return baton_keys(around_->node.view()); },
                               .pass_on = [this](RaftId node, const hrana::Question& question,
                                                 auto done) { pass_on(node, question, std::move(done)); }});
    const auto refuse = [this](http::Exchange& exchange, int status, std::string_view why) {
      const bool busy = status == 503;
      const std::string_view code = busy ? "SQLITE_BUSY" : status == 401 ? "UNAUTHORIZED" : "REFUSED";
      around_->api.respond(exchange, status, kJson, hrana::refusal(status, why, code).body.to_string(),
                           busy ? http::kRetryAfter : "");
    };
    for (const Path& path : hrana::kPaths)
      around.api.add({std::string(path.path),
                      http::Match::Exact,
                      {"POST"},
                      {auth::kRead, "execute"},
                      [this, &path](http::Call& call) { ask(call, path); },
                      {.any_thread = path.form != Form::Cursor,
                       .any = true,
                       .refuse = refuse,
                       .cross_origin = kEverywhere,
                       .preflight = kPreflight}});
    for (const std::string_view version : {"/v2", "/v3"})
      around.api.add({std::string(version),
                      http::Match::Exact,
                      {"GET"},
                      {},
                      [this](http::Call& call) {
                        around_->api.respond(*call.exchange, 200, kLines, "Hrana over HTTP, in JSON\n");
                      },
                      {.cross_origin = kEverywhere, .preflight = kPreflight}});
    around.api.add({"/",
                    http::Match::Exact,
                    {"GET"},
                    {auth::kRead, "execute"},
                    [this](http::Call& call) { upgrade(*call.exchange); },
                    {.any = true, .web_socket = true}});
    around.api.add({"/version", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
                      around_->api.respond(*call.exchange, 200, http::kPlainText, around_->program.version_line);
                    }});
    around.node.door().add<pb::HranaRequest>(
        {.type = CallType::Hrana,
         .counter = nullptr,
         .may =
             [](const auth::Caller& caller, const pb::HranaRequest& message) {
               return database::may_run(caller, static_cast<pb::Request::Kind>(message.kind()));
             },
         .serve = [this](pb::HranaRequest& message, auto responder) { serve(message, std::move(responder)); }});
  }
  void process_status(JsonTree& tree) const override {
    tree["hrana"]["streams"] = service_->streams().count() + sockets_.streams.load();
    tree["hrana"]["websockets"] = sockets_.connections.load();
  }

 private:
  void respond(const std::shared_ptr<http::Exchange>& exchange, hrana::Reply&& reply) const;
  bool admit(http::Exchange& exchange);
  void upgrade(http::Exchange& exchange);
  void authenticate(const session::Credentials& credentials, bool cross_site,
                    std::function<void(Result<hrana::Identity>)> done) const;
  void ask(http::Call& call, const Path& path);
  void ask_as(const http::Call& call, const Path& path, pb::Request::Kind kind);
  void pass_on(RaftId node, const hrana::Question& question, std::function<void(hrana::PassedOn&&)> done);
  void serve(pb::HranaRequest& message, const cluster::PeerDoor::Responder& responder);
  void reply_to_peer(const cluster::PeerDoor::Responder& responder, bool fetches, hrana::Reply&& reply);

  const Hrana* of_main_ = this;
  std::optional<Surroundings> around_;
  SystemRng rng_;
  std::optional<hrana::Warnings> warnings_;  // the node, as both transports see it
  std::optional<hrana::Service> service_;
  hrana::SocketBudget sockets_;
  std::atomic<unsigned> next_thread_{0};  // for what other nodes pass on
};

void Hrana::respond(const std::shared_ptr<http::Exchange>& exchange, hrana::Reply&& reply) const {
  const http::Api& api = around_->api;
  if (!reply.lines) return api.respond(exchange, reply.status, kJson, std::move(reply.body), http::Indent::No);
  if (reply.more)
    return api.respond_in_pieces(*exchange, kLines, std::move(reply.body).to_string(), std::move(reply.more));
  if (!reply.body.is_small())
    return api.respond_in_pieces(*exchange, kLines, {}, reply.body.source(hrana::RowsToLines()));
  api.respond(*exchange, reply.status, kLines, hrana::rows_to_lines(std::move(reply.body).to_string()));
}

// False: the node cannot serve libSQL clients yet, and has responded.
bool Hrana::admit(http::Exchange& exchange) {
  if (!around_->options.libsql_namespaces) warnings_->note_namespace(exchange.request.rare().libsql_namespace);
  const store::Store* const store = around_->node.store_if_open();
  if (store != nullptr && store->does_transactions()) return true;
  const std::string_view why = store != nullptr ? kNotYet : "store not open";
  const Error error{Errc::NotOpen, {}, relay::effect_of_refusal(exchange.request)};
  around_->api.respond(exchange, 503, kJson,
                       hrana::refusal(503, why, session::code_name(error), error.effect).body.to_string());
  return false;
}

void Hrana::upgrade(http::Exchange& exchange) {
  const std::optional<hrana::Subprotocol> protocol =
      hrana::choose_subprotocol(exchange.request.rare().websocket_protocols);
  if (!protocol)
    return around_->api.respond_error(exchange, 400, "unsupported WebSocket subprotocol; use hrana3, hrana2 or hrana1");
  if (!admit(exchange)) return;
  const hrana::Connection::Context context{
      .backend = *warnings_,
      .budget = sockets_,
      .version = protocol->version,
      .net_thread = exchange.net_thread,
      .relay = exchange.request.rare().relay,
      .authenticate = [this, cross_site = around_->api.is_cross_site(exchange.request),
                       address = exchange.request.address()](const std::string& token, auto done) {
        session::Credentials credentials = http::credentials_of_token(token);
        credentials.address = address;
        authenticate(credentials, cross_site, std::move(done));
      }};
  around_->api.accept_web_socket(exchange, {.subprotocol = std::string(protocol->name), .open = [context](auto socket) {
                                              return std::make_shared<hrana::Connection>(context, std::move(socket));
                                            }});
}

void Hrana::authenticate(const session::Credentials& credentials, bool cross_site,
                         std::function<void(Result<hrana::Identity>)> done) const {
  auth::Authority* const authority = around_->api.authority();
  if (authority == nullptr) return done(hrana::Identity{});
  const auto identified = [=, &metrics = around_->metrics, &api = around_->api,
                           done = std::move(done)](const Result<auth::Caller>& caller) {
    if (!caller) return done(std::unexpected(caller.error()));
    // Another site's page was let in because it would need a token; the users file may have changed since.
    const bool permitted = may_use_sql(*caller) && !(cross_site && may_use_sql(authority->anybody()));
    metrics.counter("http", permitted ? "auth_ok" : "auth_fail").add();
    log::audit_login({caller->name(), caller->token_id(), credentials.address});
    if (!permitted) api.audit_refusal(credentials, "/");
    if (!permitted) return done(fail(Errc::Unauthorized));
    const pb::Request::Kind kind = session::widest_kind([&](std::string_view name) { return caller->may(name); });
    const auto keeps_permissions = [kind](const auth::Caller& now) { return database::may_run(now, kind); };
    done(hrana::Identity{
        .credentials = credentials,
        .kind = kind,
        .revoked = auth::revocation_check(*authority, credentials.username, credentials.password, keeps_permissions)});
  };
  authority->identify(credentials.username, credentials.password, identified);
}

void Hrana::ask(http::Call& call, const Path& path) {
  if (!admit(*call.exchange)) return;
  around_->api.identify(
      call, [this, &path](http::Call& known, const http::May& may) { ask_as(known, path, session::widest_kind(may)); });
}

void Hrana::ask_as(const http::Call& call, const Path& path, pb::Request::Kind kind) {
  const std::shared_ptr<http::Exchange> exchange = call.exchange;
  // Not the exchange's own: what is left to do may come behind its answer.
  const auto on_net_thread = [this, thread = exchange->net_thread](std::function<void()> work) {
    around_->server.on_net_thread(thread, std::move(work));
  };
  const http::RareHeaders& rare = exchange->request.rare();
  const RaftId node = rare.relay ? rare.relay : of_main_->around_->node.identity().raft_id;
  const hrana::EntryNode entry{exchange->request.proxied ? node : RaftId{},
                               rare.relay_uptime.count() != 0 ? rare.relay_uptime : uptime()};
  hrana::Caller caller{.credentials = call.credentials,
                       .kind = kind,
                       .net_thread = exchange->net_thread,
                       .on_net_thread = on_net_thread,
                       .gone = [exchange] { return exchange->client_gone(); },
                       .version = path.version,
                       .takes_pieces = path.form == Form::Cursor,
                       .entry = entry,
                       .relay = rare.relay,
                       .relayed = rare.relayed};
  service_->answer({.form = path.form, .body = std::move(exchange->request.body), .caller = std::move(caller)},
                   [this, exchange](hrana::Reply&& reply) { respond(exchange, std::move(reply)); });
}

void Hrana::pass_on(RaftId node, const hrana::Question& question, std::function<void(hrana::PassedOn&&)> done) {
  std::string address;
  for (const replica::Member& member : around_->node.view().members())
    if (member.raft_id == node) address = member.raft_addr;
  if (address.empty()) return done({});
  pb::HranaRequest message;
  cluster::fill(*message.mutable_credentials(), question.caller.credentials);
  message.mutable_credentials()->set_address(question.caller.credentials.address);
  message.set_form(static_cast<std::uint32_t>(question.form));
  message.set_version(static_cast<std::uint32_t>(question.caller.version));
  message.set_kind(static_cast<std::uint32_t>(question.caller.kind));
  message.set_body(question.body);
  message.set_fetches(true);
  message.set_uptime_ms(static_cast<std::uint64_t>(question.caller.entry.uptime.count()));
  message.set_entry_node(question.caller.entry.id.value);
  message.set_relay(question.caller.relay.value);
  around_->node.transport().call(
      address, CallType::Hrana, message.SerializeAsString(),
      {.deadline = around_->clock.now() + hrana::kPatience, .canceled = question.caller.gone},
      [this, address, gone = question.caller.gone, done = std::move(done)](const Result<std::string>& answer) {
        const bool untouched = !answer && answer.error().effect == WriteEffect::None;
        pb::HranaResponse response;
        if (!answer || !response.ParseFromString(*answer)) return done({.reply = {}, .open = !untouched});
        const auto with_body = [status = response.status(), lines = response.lines(), done](Result<Rope> body) {
          if (body) return done({.reply = hrana::Reply{static_cast<int>(status), lines, *std::move(body)}});
          done({.reply = {}, .open = true, .why = body.error().text()});
        };
        if (!response.has_held()) return with_body(Rope(std::move(*response.mutable_body())));
        around_->node.relay().fetch(address, response.held(), gone, with_body);
      });
}

void Hrana::serve(pb::HranaRequest& message, const cluster::PeerDoor::Responder& responder) {
  // The streams of the last process are gone, so the sender can continue this one itself.
  if (around_->node.store_if_open() == nullptr) return responder->reply(fail_without_effect(Errc::NotOpen));
  const unsigned thread = next_thread_++ % around_->server.net_threads();
  const auto on_net_thread = [this, thread](std::function<void()> work) {
    around_->server.on_net_thread(thread, std::move(work));
  };
  if (message.form() > static_cast<std::uint32_t>(Form::Batch) ||
      !pb::Request::Kind_IsValid(static_cast<int>(message.kind())))
    return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
  hrana::Question question{.form = static_cast<Form>(message.form()),
                           .body = std::move(*message.mutable_body()),
                           .caller = {.credentials = {.username = message.credentials().username(),
                                                      .password = message.credentials().password(),
                                                      .address = message.credentials().address()},
                                      .kind = static_cast<pb::Request::Kind>(message.kind()),
                                      .net_thread = thread,
                                      .on_net_thread = on_net_thread,
                                      .gone = [responder] { return responder->canceled(); },
                                      .version = static_cast<int>(message.version()),
                                      .entry = {RaftId{message.entry_node()},
                                                std::chrono::milliseconds(message.uptime_ms())},
                                      .relay = RaftId{message.relay()}}};
  on_net_thread([this, question = std::move(question), responder, fetches = message.fetches()]() mutable {
    service_->answer_here(std::move(question), [this, responder, fetches](hrana::Reply&& reply) {
      reply_to_peer(responder, fetches, std::move(reply));
    });
  });
}

void Hrana::reply_to_peer(const cluster::PeerDoor::Responder& responder, bool fetches, hrana::Reply&& reply) {
  pb::HranaResponse response;
  response.set_status(static_cast<std::uint32_t>(reply.status));
  response.set_lines(reply.lines);
  if (reply.body.is_small()) return reply_inline(responder, std::move(response), reply);
  if (!fetches)
    return post_spill_io([responder, response, reply = std::move(reply)] { reply_inline(responder, response, reply); });
  *response.mutable_held() = around_->node.relay().hold(std::move(reply.body));
  responder->reply(response.SerializeAsString());
}

}  // namespace

std::unique_ptr<Part> make_hrana() { return std::make_unique<Hrana>(); }

}  // namespace rq::services
