#include "console/activity.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <charconv>

#include "base/go_text.h"
#include "console/sign_in.h"

namespace rq::console {
namespace {

constexpr std::size_t kStatements = 200, kRunning = 200;  // of each node

std::uint64_t microseconds(std::chrono::nanoseconds time) { return static_cast<std::uint64_t>(time.count() / 1000); }

std::string_view kind_of(pb::Request::Kind kind) {
  switch (kind) {
    case pb::Request::EXECUTE:
      return "execute";
    case pb::Request::QUERY:
      return "query";
    default:
      return "request";
  }
}

void append_text(std::string& out, std::string_view name, std::string_view text) {
  out.append(out.back() == '{' ? "\"" : ",\"").append(name).append("\":");
  append_json_string(out, text);
}
void append_number(std::string& out, std::string_view name, std::uint64_t number) {
  out.append(out.back() == '{' ? "\"" : ",\"").append(name).append("\":").append(std::to_string(number));
}

void append_statement(std::string& out, const std::string& node, const pb::StatementTimes& statement) {
  out += out.back() == '[' ? "{" : ",{";
  append_text(out, "text", statement.text());
  append_text(out, "kind", statement.kind());
  append_text(out, "node", node);
  append_number(out, "calls", statement.calls());
  append_number(out, "errors", statement.errors());
  append_number(out, "rows", statement.rows());
  append_number(out, "mean_us", statement.mean_us());
  append_number(out, "p95_us", statement.p95_us());
  append_number(out, "max_us", statement.max_us());
  out += '}';
}

void append_running(std::string& out, const std::string& node, const pb::Running& running) {
  out += out.back() == '[' ? "{" : ",{";
  append_text(out, "id", running.id());
  append_text(out, "node", node);
  append_text(out, "text", running.text());
  if (!running.user().empty()) append_text(out, "user", running.user());
  append_number(out, "since_ms", running.since_ms());
  out += running.can_cancel() ? ",\"can_cancel\":true}" : ",\"can_cancel\":false}";
}

}  // namespace

Activity::Activity(cluster::Node& node, http::Api& api, Live& live) : node_(node), api_(api), live_(live) {
  live.tell_also([this](const pb::LookRequest& request, pb::LookResponse& out) { tell(request, out); });
  api.add({"/console/api/statements", http::Match::Exact, {"GET"}, {"ui", "status"}, [this](http::Call& call) {
             show(call);
           }});
  api.add({"/console/api/cancel", http::Match::Exact, {"POST"}, {"ui", "status", "execute"}, [this](http::Call& call) {
             cancel(call);
           }});
}

// The id of a running request is NODE/NUMBER.
void Activity::tell(const pb::LookRequest& request, pb::LookResponse& out) const {
  store::Store* const store = node_.store_if_open();
  if (store == nullptr) return;
  sql::Statements& statements = store->statements();
  const std::string prefix = node_.identity().node_id + "/";
  if (request.cancel().starts_with(prefix)) {
    std::uint64_t number = 0;
    const std::string_view text = std::string_view(request.cancel()).substr(prefix.size());
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    out.set_canceled(error == std::errc() && end == text.data() + text.size() && statements.cancel({number, 0}));
  }
  if (!request.statements()) return;
  out.set_statements_since_ms(unix_ms(statements.since()));
  for (const sql::Statements::Use& use : statements.uses(store->redactor())) {
    if (static_cast<std::size_t>(out.statements_size()) >= kStatements) break;
    pb::StatementTimes& told = *out.add_statements();
    told.set_text(use.text);
    told.set_kind(std::string(kind_of(use.kind)));
    told.set_calls(use.calls);
    told.set_errors(use.errors);
    told.set_rows(use.rows);
    told.set_mean_us(microseconds(use.sum) / std::max<std::uint64_t>(use.calls, 1));
    told.set_max_us(microseconds(use.longest));
    // A bucket's upper bound may lie beyond what was seen.
    told.set_p95_us(std::min(use.times.quantile(0.95) / 1000, told.max_us()));
  }
  for (const sql::Statements::Seen& seen : statements.running(kRunning, store->redactor()).seen) {
    if (static_cast<std::size_t>(out.running_size()) >= kRunning) break;
    pb::Running& told = *out.add_running();
    told.set_id(prefix + std::to_string(seen.id.request));
    told.set_text(seen.text);
    told.set_user(seen.user);
    told.set_since_ms(microseconds(seen.time) / 1000);
    told.set_can_cancel(seen.can_cancel);
  }
}

void Activity::show(http::Call& call) {
  pb::LookRequest request;
  request.set_statements(true);
  live_.ask_all_for(call, request, [this](http::Exchange& exchange, std::vector<Answer> answers) {
    std::int64_t since = 0;
    std::string statements = "[", running = "[";
    for (const Answer& answer : answers) {
      if (!answer.said) continue;
      const std::int64_t own = answer.said->statements_since_ms();
      if (own > 0) since = since == 0 ? own : std::min(since, own);
      for (const auto& one : answer.said->statements()) append_statement(statements, answer.member.node_id, one);
      for (const auto& one : answer.said->running()) append_running(running, answer.member.node_id, one);
    }
    api_.respond(
        exchange, 200, http::kJson,
        "{\"since\":" + std::to_string(since) + ",\"statements\":" + statements + "],\"running\":" + running + "]}\n",
        "Cache-Control: no-store\r\n");
  });
}

void Activity::cancel(http::Call& call) {
  rapidjson::Document document;
  const std::string& body = call.exchange->request.body;
  document.Parse<rapidjson::kParseIterativeFlag>(body.data(), body.size());
  const bool named = !document.HasParseError() && document.IsObject() && document.HasMember("id") &&
                     document["id"].IsString();
  if (!named) return respond_error(api_, *call.exchange, 400, "which one? {\"id\":\"...\"}");
  pb::LookRequest request;
  request.set_cancel(document["id"].GetString(), document["id"].GetStringLength());
  live_.ask_all_for(call, request, [this](http::Exchange& exchange, std::vector<Answer> answers) {
    const bool done = std::ranges::any_of(answers,
                                          [](const Answer& answer) { return answer.said && answer.said->canceled(); });
    if (!done) return respond_error(api_, exchange, 404, "it has ended already, or can't be stopped");
    api_.respond(exchange, 200, http::kJson, "{\"canceled\":true}\n", "Cache-Control: no-store\r\n");
  });
}

}  // namespace rq::console
