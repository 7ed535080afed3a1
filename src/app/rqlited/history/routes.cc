#include "app/rqlited/history/routes.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "cluster/peer_call.h"

namespace rq::app {
namespace {

using Kind = pb::HistoryRequest::Kind;

constexpr std::chrono::nanoseconds kTimeMax = std::chrono::hours(7 * 24);  // of a restore or sync
constexpr auto kResponseTime = std::chrono::seconds(5);
constexpr const char* kDisabled = "point-in-time recovery is not enabled; start every node with -history FILE";

Result<bool> parse_switch(const std::string& name, const std::string& value) {
  if (value.empty() || value == "true" || value == "1") return true;
  if (value == "false" || value == "0") return false;
  return fail(Errc::BadRequest, name + " must be true or false");
}

// Unlike on other routes an unknown parameter is an error: a misspelled dry_run would replace the database.
Result<> parse_restore(std::string_view query, pb::HistoryRequest& request) {
  RQ_TRY(const http::QueryPairs pairs, http::parse_query(query));
  std::set<std::string> seen;
  for (const auto& [name, value] : pairs) {
    if (!seen.insert(name).second) return fail(Errc::BadRequest, config::go_quoted(name) + " is given twice");
    if (name == "at") {
      request.set_at(value);
    } else if (name == "timeline") {
      request.set_timeline(value);
    } else if (name == "unproven" || name == "no_undo" || name == "dry_run") {
      RQ_TRY(const bool on, parse_switch(name, value));
      if (name == "unproven") request.set_unproven(on);
      if (name == "no_undo") request.set_no_undo(on);
      if (name == "dry_run") request.set_dry_run(on);
    } else if (name != "pretty" && name != "redirect" && name != "timeout") {
      return fail(Errc::BadRequest, "unknown parameter " + config::go_quoted(name) +
                                        "; a restore takes at, timeline, unproven, no_undo and dry_run");
    }
  }
  return {};
}

pb::HistoryResponse forwarded(const Result<std::string>& reply, const pb::HistoryRequest& request) {
  pb::HistoryResponse response;
  if (reply && response.ParseFromString(*reply)) return response;
  const Error error = reply ? Error{Errc::Corrupt, "malformed RPC response"} : reply.error();
  const bool writes = request.kind() == pb::HistoryRequest::RESTORE && !request.dry_run();
  if (writes && error.effect != WriteEffect::None) return restore::unconfirmed_restore(error);
  if (error.code == Errc::Unsupported)
    return restore::history_refusal(404, kDisabled);  // the leader runs an earlier release
  if (error.code == Errc::Unauthorized) return restore::history_refusal(401, error.text());
  response = restore::history_refusal(503, "no response from the leader: " + error.text());
  response.set_interrupted(error.code == Errc::Closed || error.code == Errc::Unreachable ||
                           history::is_interruption(error));
  return response;
}

// nullopt for a success, and for a failure on a leader of an earlier release, whose clients have their own rules.
std::optional<WriteEffect> effect_in(const pb::HistoryResponse& response) {
  if (response.status() == 200) return {};
  const JsonDocument body(response.json());
  if (!body["effect"].is_string()) return {};
  return effect_named(body["effect"].c_str());
}

// A client's request on its way to the leader. One attempt runs at a time.
struct Pending {
  ~Pending() {
    if (interruption) respond(*interruption);
  }

  pb::HistoryRequest request;
  SteadyTime deadline;
  restore::HistoryService::Respond respond;
  http::ReplyFn redirect;                           // null unless the client prefers that to forwarding
  std::optional<pb::HistoryResponse> interruption;  // the client's response if the retry is dropped
};

class Routes {
 public:
  Routes(const Surroundings& around, std::function<restore::HistoryService*()> service)
      : node_(around.node), api_(around.api), service_(std::move(service)) {}

  void handle(http::Call& call, Kind kind) const {
    const http::Parameters& parameters = call.target.parameters;
    const auto respond = [&api = api_, exchange = call.exchange,
                          pretty = parameters.pretty](const pb::HistoryResponse& response) {
      exchange->effect = effect_in(response);
      api.respond(*exchange, static_cast<int>(response.status()), http::kJson,
                  pretty ? pretty_json(response.json()) : response.json());
    };
    const auto pending = std::make_shared<Pending>();
    pb::HistoryRequest& request = pending->request;
    request.set_kind(kind);
    const bool restores = kind == pb::HistoryRequest::RESTORE;
    if (const Result<> parsed = restores ? parse_restore(call.target.raw_query, request) : Result<>(); !parsed)
      return respond(restore::history_refusal(400, parsed.error().text()));
    if (node_.store_if_open() == nullptr) return respond(restore::history_refusal(503, fixed_text(Errc::NotOpen)));
    cluster::fill(*request.mutable_credentials(), call.credentials);
    pending->deadline = node_.clock().now() + std::clamp(parameters.timeout, {}, kTimeMax);
    pending->respond = respond;
    if (parameters.redirect) pending->redirect = api_.replier(call);
    attempt(pending);
  }

  void serve(const pb::HistoryRequest& request, const restore::HistoryService::Respond& respond) const {
    if (!node_.view().leads()) return respond(restore::history_unavailable({Errc::NotLeader, {}}));
    restore::HistoryService* const service = service_();
    if (service == nullptr) return respond(restore::history_refusal(404, kDisabled));
    service->serve(request, respond);
  }

 private:
  void attempt(const std::shared_ptr<Pending>& pending) const {
    pending->interruption.reset();
    const auto done = [*this, pending](const pb::HistoryResponse& response) { respond_or_retry(pending, response); };
    const SteadyTime now = node_.clock().now();
    const std::chrono::nanoseconds timeout = std::max(pending->deadline, now) - now;
    pb::HistoryRequest request = pending->request;
    request.set_timeout_ms(std::chrono::ceil<std::chrono::milliseconds>(timeout).count());
    const std::optional<cluster::View::Leader> leader = node_.view().leader();
    if (!leader) return done(restore::history_unavailable({Errc::LeaderNotFound, {}}));
    if (leader->self) return serve(request, done);
    if (pending->redirect) return pending->redirect({.status = 301, .redirect_to = leader->member.api_url()});
    node_.transport().call(
        leader->member.raft_addr, transport::CallType::History, request.SerializeAsString(),
        now + (request.kind() == pb::HistoryRequest::RESTORE ? kTimeMax : timeout) + kResponseTime,
        [request, done](const Result<std::string>& response) { done(forwarded(response, request)); });
  }

  // A sync is idempotent and can take hours, during which leadership also moves in a healthy cluster.
  void respond_or_retry(const std::shared_ptr<Pending>& pending, const pb::HistoryResponse& response) const {
    const bool retries = pending->request.kind() == pb::HistoryRequest::SYNC && response.interrupted() &&
                         node_.clock().now() < pending->deadline;
    if (!retries) return pending->respond(response);
    pending->interruption = response;
    node_.park([*this, pending] { attempt(pending); });
  }

  database::Node& node_;
  http::Api& api_;
  const std::function<restore::HistoryService*()> service_;
};

}  // namespace

void add_history_routes(const Surroundings& around, const std::function<restore::HistoryService*()>& service) {
  const Routes routes(around, service);
  const auto handler = [routes](Kind kind) { return [routes, kind](http::Call& call) { routes.handle(call, kind); }; };
  around.api.add({"/db/history", http::Match::Exact, {"GET"}, {"backup"}, handler(pb::HistoryRequest::SHOW)});
  around.api.add({"/db/history/sync", http::Match::Exact, {"POST"}, {"backup"}, handler(pb::HistoryRequest::SYNC)});
  around.api.add({"/db/history/restore",
                  http::Match::Exact,
                  {"POST"},
                  {"backup", "load"},
                  handler(pb::HistoryRequest::RESTORE),
                  {.dry_run = true}});
  around.node.door().add<pb::HistoryRequest>(
      {.type = transport::CallType::History,
       .may =
           [](const auth::Caller& caller, const pb::HistoryRequest& request) {
             return caller.may("backup") && (request.kind() != pb::HistoryRequest::RESTORE || caller.may("load"));
           },
       .serve =
           [routes](pb::HistoryRequest& request, const cluster::PeerDoor::Responder& responder) {
             const std::int64_t most = std::chrono::floor<std::chrono::milliseconds>(kTimeMax).count();
             request.set_timeout_ms(std::clamp<std::int64_t>(request.timeout_ms(), 0, most));
             routes.serve(request, [responder](const pb::HistoryResponse& response) {
               responder->reply(response.SerializeAsString());
             });
           }});
}

}  // namespace rq::app
