#include "activity/activity.h"

#include <algorithm>

#include "activity/activity_json.h"
#include "auth/authorize.h"
#include "base/contain.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/log.h"
#include "base/strings.h"
#include "cluster/peer_call.h"
#include "http/json_error.h"

namespace rq::activity {
namespace {

constexpr auto kResponseTime = std::chrono::seconds(3);  // of a member
constexpr auto kCancelTime = std::chrono::seconds(6);    // more than Replica::cancel_running() waits
constexpr std::string_view kNoStore = "Cache-Control: no-store\r\n";

pb::LookRequest request_for(pb::LookRequest::Part part) {
  pb::LookRequest request;
  request.set_statements(true);
  request.set_part(part);
  return request;
}

// The members that did not respond, and may know an ID.
std::string silent_in(const std::vector<Answer>& answers) {
  std::string names;
  for (const Answer& answer : answers)
    if (!answer.said && answer.said.error().code != Errc::Unsupported)
      names += (names.empty() ? "" : ", ") + answer.member.node_id;
  return names;
}

}  // namespace

struct Activity::Cancel {
  std::shared_ptr<http::Exchange> exchange;
  std::string id;
  http::Credentials user;
  bool of_console = false;  // every failure is 404
  bool by_key = false;      // knowing the key is the permission
};

Activity::Activity(database::Node& node, http::Api& api, Members& members, Recorder& recorder, Rng& rng)
    : node_(node), api_(api), members_(members), recorder_(recorder), local_(rng) {
  members.serve_activity(
      [this](const pb::LookRequest& request, const Members::Reply& reply) { authorize(request, reply); });
  api.add({"/activity", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
             if (!refuses(call)) show(call, request_for(pb::LookRequest::RUNNING), activity_json);
           }});
  api.add({"/activity/top", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
             const std::int64_t rows = call.target.parameters.max_rows;
             const auto render = [rows](const std::vector<Answer>& answers) {
               return top_json(answers, rows > 0 ? static_cast<std::size_t>(rows) : SIZE_MAX);
             };
             if (!refuses(call)) show(call, request_for(pb::LookRequest::TOTALS), render);
           }});
  api.add({"/activity/slow", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
             if (!refuses(call)) show_period(call);
           }});
  api.add({"/activity/slow-log", http::Match::Exact, {"POST"}, {"status", "execute"}, [this](http::Call& call) {
             if (!refuses(call)) set_slow_log(call);
           }});
  api.add({"/activity/cancel", http::Match::Exact, {"POST"}, {"status", "execute"}, [this](http::Call& call) {
             if (!refuses(call)) cancel(call, false);
           }});
  api.add({"/activity/interrupt",
           http::Match::Exact,
           {"POST"},
           {"execute", "load", "backup"},
           [this](http::Call& call) {
             if (!refuses(call)) interrupt(call);
           },
           {.any = true}});
}

void Activity::add_console_routes() {
  api_.add({"/console/api/statements", http::Match::Exact, {"GET"}, {"ui", "status"}, [this](http::Call& call) {
              show(call, request_for(pb::LookRequest::BOTH), console_json);
            }});
  api_.add({"/console/api/cancel", http::Match::Exact, {"POST"}, {"ui", "status", "execute"}, [this](http::Call& call) {
              cancel(call, true);
            }});
}

void Activity::authorize(const pb::LookRequest& request, const Members::Reply& reply) {
  auth::Authority* const users = node_.door().authority();
  if (users == nullptr || !request.has_user()) return serve(request, reply);
  auth::authorize(
      *users, request.user().username(), request.user().password(),
      [](const auth::Caller& caller) { return caller.may("status") && caller.may("execute"); },
      [=, this](const Result<>& allowed) { allowed ? serve(request, reply) : reply(fail(allowed.error())); });
}

void Activity::serve(const pb::LookRequest& request, const Members::Reply& reply) {
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return reply(fail(Errc::NotOpen));
  const bool posted = (request.cancel().empty() ? workers_ : cancels_).post([this, store, request, reply] {
    pb::LookResponse out;
    const auto work = [&] {
      out.set_has_recorder(true);
      if (request.has_period()) return recorder_.report(*store, request.period(), out);
      if (request.has_workload()) return recorder_.keep_copy(*store, request.workload());
      if (request.has_slow_log_ns())
        return store->slow_log().set_threshold(std::chrono::nanoseconds(request.slow_log_ns()));
      request.cancel().empty() ? local_.report(*store, request, out) : local_.cancel(*store, request.cancel(), out);
    };
    if (!contained("activity", work)) return reply(fail(Errc::Internal));
    reply(std::move(out));
  });
  if (!posted) reply(fail(Errc::Busy, "the node is stopping, or too many requests for its activity are waiting"));
}

// An empty list would claim that nothing runs.
bool Activity::refuses(const http::Call& call) const {
  if (node_.store_if_open() != nullptr && !node_.view().members().empty()) return false;
  respond_error(api_, *call.exchange, 503, "this node is starting or has not joined a cluster; retry, or use another");
  return true;
}

void Activity::show(const http::Call& call, const pb::LookRequest& request, Render render) {
  members_.ask_all(request, kResponseTime,
                   [this, exchange = call.exchange, pretty = call.target.parameters.pretty,
                    render = std::move(render)](const std::vector<Answer>& answers) {
                     const std::string body = render(answers);
                     api_.respond(*exchange, 200, http::kJson, (pretty ? pretty_json(body) : body) + "\n", kNoStore);
                   });
}

void Activity::show_period(http::Call& call) {
  constexpr std::int64_t kLatestMs = 9'000'000'000'000;
  std::optional<std::int64_t> from;
  std::int64_t to = unix_ms(node_.clock().wall());
  if (const Result<http::QueryPairs> pairs = http::parse_query(call.target.raw_query)) {
    for (const auto& [name, value] : *pairs) {
      if (name == "from") from = to_number<std::int64_t>(value).value_or(-1);
      if (name == "to") to = to_number<std::int64_t>(value).value_or(-1);
    }
  }
  if (!from) from = std::max(to, kHourMs) - kHourMs;
  if (*from < 0 || *from >= to || to > kLatestMs)
    return respond_error(api_, *call.exchange, 400, "from and to must be Unix milliseconds, and from must be earlier");
  pb::LookRequest request;
  request.mutable_period()->set_from_ms(minute_of(*from));
  request.mutable_period()->set_to_ms(minute_of(to + kMinuteMs - 1));
  api_.identify(call, [this, request](const http::Call& same, const http::May& may) {
    show(same, request, [period = request.period(), may_read_schema = may(auth::kRead)](const auto& answers) {
      return slow_json(answers, period, may_read_schema);
    });
  });
}

void Activity::set_slow_log(const http::Call& call) {
  const JsonDocument body(call.exchange->request.body);
  const std::optional<std::chrono::nanoseconds> threshold = parse_go_duration(body["threshold"].text());
  if (!threshold || threshold->count() < 0)
    return respond_error(api_, *call.exchange, 400, "the threshold must be a duration such as 100ms, or 0 for no log");
  pb::LookRequest request;
  request.set_slow_log_ns(threshold->count());
  cluster::fill(*request.mutable_user(), call.credentials);
  log::info("activity", "changed the slow query log, threshold=" + go_duration_text(*threshold) +
                            (call.credentials.username.empty() ? "" : " user=" + call.credentials.username));
  show(call, request, slow_log_json);
}

void Activity::cancel(const http::Call& call, bool of_console) {
  const JsonDocument body(call.exchange->request.body);
  Cancel cancel{call.exchange, body["id"].text(), call.credentials, of_console};
  if (cancel.id.empty())
    return respond_error(api_, *call.exchange, 400, R"(the body must be {"id":"ID"}, with an ID from GET /activity)");
  const bool of_earlier_release = cancel.id.find('/') != std::string::npos;
  if (of_earlier_release && !of_console) return cancel_on_earlier_release(std::move(cancel));
  send(cancel);
}

void Activity::interrupt(const http::Call& call) {
  const std::uint64_t key = call.target.parameters.options.cancel_key;
  if (key == 0) return respond_error(api_, *call.exchange, 400, "cancel_key is missing; send that of the request");
  send({.exchange = call.exchange, .id = "k" + std::to_string(key), .user = call.credentials, .by_key = true});
}

// Such a member numbers its requests from the same start after each restart, so the ID must still be in its list.
void Activity::cancel_on_earlier_release(Cancel cancel) {
  members_.ask_all(request_for(pb::LookRequest::RUNNING), kResponseTime,
                   [this, cancel = std::move(cancel)](const std::vector<Answer>& answers) mutable {
                     for (const Answer& answer : answers) {
                       if (!answer.said) continue;
                       for (const pb::Running& running : answer.said->running()) {
                         if (id_of(*answer.said, running) != cancel.id) continue;
                         cancel.id = running.id();
                         return send(cancel);
                       }
                     }
                     respond(cancel, answers);
                   });
}

void Activity::send(const Cancel& cancel) {
  pb::LookRequest request;
  request.set_cancel(cancel.id);
  if (!cancel.by_key) cluster::fill(*request.mutable_user(), cancel.user);
  members_.ask_all(
      request, kCancelTime, [this, cancel](const std::vector<Answer>& answers) { respond(cancel, answers); },
      [](const pb::LookResponse& said) { return said.owns_id() || said.canceled(); });
}

void Activity::respond(const Cancel& cancel, const std::vector<Answer>& answers) const {
  const auto owner = std::ranges::find_if(
      answers, [](const Answer& answer) { return answer.said && (answer.said->owns_id() || answer.said->canceled()); });
  const auto refuse = [&](int status, const std::string& why) {
    respond_error(api_, *cancel.exchange, cancel.of_console ? 404 : status, why);
  };
  if (owner != answers.end() && owner->said->canceled()) {
    const std::string what =
        cancel.by_key ? "a client interrupted its request," : "canceled on request, id=" + cancel.id;
    log::info("activity", what + " node=" + owner->member.node_id +
                              (cancel.user.username.empty() ? "" : " user=" + cancel.user.username));
    return api_.respond(*cancel.exchange, 200, http::kJson, "{\"canceled\":true}\n", kNoStore);
  }
  if (owner != answers.end() && !owner->said->cannot_cancel().empty())
    return refuse(owner->said->cancel_undecided() ? 503 : 409, owner->said->cannot_cancel());
  const auto refuser = std::ranges::find_if(
      answers, [](const Answer& answer) { return !answer.said && answer.said.error().code == Errc::Unauthorized; });
  if (owner == answers.end() && refuser != answers.end())
    return refuse(401,
                  "node " + refuser->member.node_id + " does not permit this; use the same -auth file on all nodes");
  if (const std::string silent = silent_in(answers); owner == answers.end() && !silent.empty())
    return refuse(503, "the ID may belong to a node that did not respond (" + silent + "); retry");
  refuse(404, "no running statement or open transaction has this ID in the database " + api_.database() +
                  "; it may have ended already, or belong to another database");
}

}  // namespace rq::activity
