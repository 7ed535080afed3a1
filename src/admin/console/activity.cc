#include "console/activity.h"

#include <algorithm>

#include "auth/authorize.h"
#include "base/contain.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/log.h"
#include "cluster/peer_call.h"
#include "console/activity_json.h"
#include "console/sign_in.h"

namespace rq::console {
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
};

Activity::Activity(database::Node& node, http::Api& api, Members& members, Rng& rng)
    : node_(node), api_(api), members_(members), local_(rng) {
  members.serve_activity(
      [this](const pb::LookRequest& request, const Members::Reply& reply) { authorize(request, reply); });
  api.add({"/activity", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
             if (!refuses(call)) show(call, pb::LookRequest::RUNNING, activity_json);
           }});
  api.add({"/activity/top", http::Match::Exact, {"GET"}, {"status"}, [this](http::Call& call) {
             const std::int64_t rows = call.target.parameters.max_rows;
             const auto render = [rows](const std::vector<Answer>& answers) {
               return top_json(answers, rows > 0 ? static_cast<std::size_t>(rows) : SIZE_MAX);
             };
             if (!refuses(call)) show(call, pb::LookRequest::TOTALS, render);
           }});
  api.add({"/activity/cancel", http::Match::Exact, {"POST"}, {"status", "execute"}, [this](http::Call& call) {
             if (!refuses(call)) cancel(call, false);
           }});
}

void Activity::add_console_routes() {
  api_.add({"/console/api/statements", http::Match::Exact, {"GET"}, {"ui", "status"}, [this](http::Call& call) {
              show(call, pb::LookRequest::BOTH, console_json);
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

void Activity::show(const http::Call& call, pb::LookRequest::Part part, Render render) {
  members_.ask_all(request_for(part), kResponseTime,
                   [this, exchange = call.exchange, pretty = call.target.parameters.pretty,
                    render = std::move(render)](const std::vector<Answer>& answers) {
                     const std::string body = render(answers);
                     api_.respond(*exchange, 200, http::kJson, (pretty ? pretty_json(body) : body) + "\n", kNoStore);
                   });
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
  cluster::fill(*request.mutable_user(), cancel.user);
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
    log::info("activity", "canceled on request, id=" + cancel.id + " node=" + owner->member.node_id +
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
  refuse(404, "no running statement or open transaction has this ID; it may have ended already");
}

}  // namespace rq::console
