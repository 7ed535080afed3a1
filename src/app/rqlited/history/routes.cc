#include "app/rqlited/history/routes.h"

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <vector>

#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/strings.h"
#include "cluster/peer_call.h"
#include "history/write_filter.h"

namespace rq::app {
namespace {

using Kind = pb::HistoryRequest::Kind;

constexpr std::chrono::nanoseconds kTimeMax = std::chrono::hours(7 * 24);  // of a restore or sync
constexpr std::size_t kSearchTextMax = 64U << 10;                          // it becomes an argument of a process
constexpr auto kResponseTime = std::chrono::seconds(5);
constexpr const char* kDisabled = "point-in-time recovery is not enabled; start every node with -history FILE";

Result<bool> parse_switch(const std::string& name, const std::string& value) {
  if (value.empty() || value == "true" || value == "1") return true;
  if (value == "false" || value == "0") return false;
  return fail(Errc::BadRequest, name + " must be true or false");
}

bool replaces_data(const pb::HistoryRequest& request) {
  return request.kind() == pb::HistoryRequest::RESTORE || request.kind() == pb::HistoryRequest::REBUILD;
}

Result<> check_rebuild(const pb::HistoryRequest& request) {
  const std::array choices{!request.at().empty(), !request.backup().empty(), request.empty()};
  if (std::ranges::count(choices, true) != 1)
    return fail(Errc::BadRequest, "a rebuild takes exactly one of: a point such as latest, a backup, and empty");
  if (request.at().empty() && (!request.timeline().empty() || request.unproven()))
    return fail(Errc::BadRequest, "timeline and unproven apply only to a point of the history archive");
  return {};
}

// Unlike on other routes an unknown parameter is an error: a misspelled dry_run would replace the database.
Result<> parse_restore(std::string_view query, pb::HistoryRequest& request) {
  const bool rebuilds = request.kind() == pb::HistoryRequest::REBUILD;
  const char* const usage = rebuilds ? "a rebuild takes at, timeline, unproven, backup and empty"
                                     : "a restore takes at, timeline, unproven, no_undo and dry_run";
  using Switches = std::map<std::string, void (pb::HistoryRequest::*)(bool)>;
  Switches switches = rebuilds ? Switches{{"empty", &pb::HistoryRequest::set_empty}}
                               : Switches{{"no_undo", &pb::HistoryRequest::set_no_undo},
                                          {"dry_run", &pb::HistoryRequest::set_dry_run}};
  switches.emplace("unproven", &pb::HistoryRequest::set_unproven);
  RQ_TRY(const http::QueryPairs pairs, http::parse_query(query));
  std::set<std::string> seen;
  for (const auto& [name, value] : pairs) {
    if (!seen.insert(name).second) return fail(Errc::BadRequest, config::go_quoted(name) + " is given twice");
    if (name == "at") {
      request.set_at(value);
    } else if (name == "timeline") {
      request.set_timeline(value);
    } else if (name == "backup" && rebuilds) {
      request.set_backup(value);
    } else if (switches.contains(name)) {
      RQ_TRY(const bool on, parse_switch(name, value));
      std::invoke(switches.at(name), request, on);
    } else if (name != "pretty" && name != "redirect" && name != "timeout") {
      return fail(Errc::BadRequest, "unknown parameter " + config::go_quoted(name) + "; " + usage);
    }
  }
  return rebuilds ? check_rebuild(request) : Result<>();
}

bool changes_data(const pb::HistoryRequest& request) {
  return (request.kind() == pb::HistoryRequest::RESTORE || request.kind() == pb::HistoryRequest::UNDO) &&
         !request.dry_run();
}

// An unknown parameter is an error here too: a misspelled filter would select the writes of other clients.
Result<> parse_writes(const http::Target& target, pb::HistoryRequest& request) {
  constexpr std::uint32_t kListedByDefault = 20, kListedMax = 1000;
  pb::HistoryRequest::Writes& writes = *request.mutable_writes();
  const bool undoes = request.kind() == pb::HistoryRequest::UNDO;
  std::map<std::string, std::string> given{{"user", ""}, {"table", ""}, {"text", ""}, {"limit", ""}};
  for (const char* const name : undoes ? std::vector{"id", "skip_tables", "skip_conflicts", "trust_keys", "unproven"}
                                       : std::vector{"from", "to"})
    given[name];
  RQ_TRY(const http::QueryPairs pairs, http::parse_query(target.raw_query));
  std::set<std::string> seen;
  for (const auto& [name, value] : pairs) {
    if (name == "pretty" || name == "redirect" || name == "cancel_key") continue;
    if (!given.contains(name))
      return fail(Errc::BadRequest, "unknown parameter " + config::go_quoted(name) + "; this route takes " +
                                        joined(given | std::views::keys));
    if (!seen.insert(name).second) return fail(Errc::BadRequest, config::go_quoted(name) + " is given twice");
    if (value.size() > kSearchTextMax || value.find('\0') != std::string::npos)
      return fail(Errc::BadRequest, name + " must not exceed 64 KiB or contain a NUL byte");
    given[name] = value;
  }
  const auto is_on = [&](const char* name) { return seen.contains(name) ? parse_switch(name, given[name]) : false; };
  RQ_TRY(const bool skip_conflicts, is_on("skip_conflicts"));
  RQ_TRY(const bool trust_keys, is_on("trust_keys"));
  RQ_TRY(const bool unproven, is_on("unproven"));
  writes.set_skip_conflicts(skip_conflicts);
  writes.set_trust_keys(trust_keys);
  request.set_unproven(unproven);
  writes.set_limit(seen.contains("limit") ? to_number<std::uint32_t>(given["limit"]).value_or(0) : kListedByDefault);
  if (writes.limit() == 0 || writes.limit() > kListedMax)
    return fail(Errc::BadRequest, "limit must be a number from 1 to 1000");
  writes.set_cancel_key(target.parameters.options.cancel_key);
  writes.set_user(given["user"]);
  writes.set_table(given["table"]);
  writes.set_text(given["text"]);
  writes.set_id(given["id"]);
  writes.set_skip_tables(given["skip_tables"]);
  writes.set_from(undoes || seen.contains("from") ? given["from"] : "-1h");
  writes.set_to(given["to"]);
  RQ_CHECK(history::WriteFilter::make({.text = writes.text()}));
  if (undoes) RQ_CHECK(history::WriteRange::parse(writes.id()));
  for (const std::string& point : {writes.from(), writes.to()})
    if (!point.empty()) RQ_CHECK(history::parse_point(point, SystemClock().wall()));
  return {};
}

pb::HistoryResponse forwarded(const Result<std::string>& reply, const pb::HistoryRequest& request) {
  auto parsed = cluster::parse_response<pb::HistoryResponse>(reply, Errc::Corrupt);
  // A leader that does not know the kind takes it for SHOW.
  if (parsed && restore::is_about_writes(request) && JsonDocument(parsed->json())["ranges"])
    return restore::history_refusal(501, "the leader's release cannot do this; finish the upgrade first");
  if (parsed) return *std::move(parsed);
  const Error& error = parsed.error();
  if (request.kind() == pb::HistoryRequest::REBUILD && error.effect != WriteEffect::None)
    return restore::rebuild_failure(error);
  if (changes_data(request) && error.effect != WriteEffect::None)
    return replaces_data(request) ? restore::unconfirmed_restore(error) : restore::unconfirmed_undo(error);
  if (error.code == Errc::Unsupported)
    return restore::history_refusal(404, kDisabled);  // the leader runs an earlier release
  if (error.code == Errc::Unauthorized) return restore::history_refusal(401, error.text());
  pb::HistoryResponse response = restore::history_refusal(503, "no response from the leader: " + error.text());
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
  Routes(const Surroundings& around, std::function<HistoryHandlers()> handlers)
      : node_(around.node), api_(around.api), handlers_(std::move(handlers)) {}

  void handle(http::Call& call, Kind kind, bool previews) const {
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
    request.set_dry_run(previews);
    const Result<> parsed = replaces_data(request)              ? parse_restore(call.target.raw_query, request)
                            : restore::is_about_writes(request) ? parse_writes(call.target, request)
                                                                : Result<>();
    if (!parsed) return respond(restore::history_refusal(400, parsed.error().text()));
    if (node_.store_if_open() == nullptr) return respond(restore::history_refusal(503, fixed_text(Errc::NotOpen)));
    cluster::fill(*request.mutable_credentials(), call.credentials);
    pending->deadline = node_.clock().now() + std::clamp(parameters.timeout, {}, kTimeMax);
    pending->respond = respond;
    if (parameters.redirect) pending->redirect = api_.replier(call);
    attempt(pending);
  }

  void serve(const pb::HistoryRequest& request, const restore::HistoryService::Respond& respond) const {
    if (!node_.view().leads()) return respond(restore::history_unavailable({Errc::NotLeader, {}}));
    const auto [service, rebuild] = handlers_();
    if (request.kind() == pb::HistoryRequest::REBUILD && rebuild != nullptr) return rebuild->serve(request, respond);
    // A rewind would bring back neither the users nor the other databases.
    if (replaces_data(request) && !request.dry_run() && rebuild != nullptr && rebuild->waits())
      return respond(restore::history_refusal(409, "the cluster waits for a rebuild; use .rebuild or POST /rebuild"));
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
        now + (replaces_data(request) || restore::is_about_writes(request) ? kTimeMax : timeout) + kResponseTime,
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
  const std::function<HistoryHandlers()> handlers_;
};

}  // namespace

void add_history_routes(const Surroundings& around, const std::function<HistoryHandlers()>& handlers) {
  const Routes routes(around, handlers);
  const auto handler = [routes](Kind kind, bool previews = false) {
    return [routes, kind, previews](http::Call& call) { routes.handle(call, kind, previews); };
  };
  around.api.add({"/db/history", http::Match::Exact, {"GET"}, {"backup"}, handler(pb::HistoryRequest::SHOW)});
  around.api.add({"/db/history/sync", http::Match::Exact, {"POST"}, {"backup"}, handler(pb::HistoryRequest::SYNC)});
  around.api.add({"/db/history/restore",
                  http::Match::Exact,
                  {"POST"},
                  {"backup", "load"},
                  handler(pb::HistoryRequest::RESTORE),
                  {.dry_run = true}});
  const http::RouteTraits shows_values{.downloads = true};
  around.api.add({"/db/history/writes",
                  http::Match::Exact,
                  {"GET"},
                  {"backup"},
                  handler(pb::HistoryRequest::WRITES),
                  shows_values});
  around.api.add({"/db/history/undo/preview",
                  http::Match::Exact,
                  {"GET"},
                  {"backup"},
                  handler(pb::HistoryRequest::UNDO, /*previews=*/true),
                  shows_values});
  around.api.add(
      {"/db/history/undo", http::Match::Exact, {"POST"}, {"backup", "load"}, handler(pb::HistoryRequest::UNDO)});
  if (around.database.is_main())
    around.api.add({"/rebuild", http::Match::Exact, {"POST"}, {"all"}, handler(pb::HistoryRequest::REBUILD)});
  around.node.door().add<pb::HistoryRequest>(
      {.type = transport::CallType::History,
       .may =
           [](const auth::Caller& caller, const pb::HistoryRequest& request) {
             if (request.kind() == pb::HistoryRequest::REBUILD) return caller.may("all");
             const bool needs_load = request.kind() == pb::HistoryRequest::RESTORE || changes_data(request);
             return caller.may("backup") && (!needs_load || caller.may("load"));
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
