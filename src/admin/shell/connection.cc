#include "shell/connection.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <utility>

#include "base/assert.h"
#include "base/clock.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "session/plan.h"
#include "shell/effect.h"
#include "sql/tuning.h"

namespace rq::shell {
namespace {

// The outcome of a COMMIT whose response was lost is known as soon as there is a leader.
constexpr std::chrono::seconds kCommitRetryTime{15};
constexpr std::chrono::milliseconds kCommitRetryPause{200};

// Well below the five minutes for which the cluster keeps an idempotency key.
constexpr std::chrono::seconds kFailoverTime{60};

constexpr std::size_t kGroupSize = 1000;  // statements

std::string json_elements(std::span<const std::string> texts) {
  std::string out;
  for (const std::string& text : texts) append_json_string(out += out.empty() ? "" : ",", text);
  return out;
}

std::string_view separator_after(const std::string& text) {
  return text.ends_with(';') && text.find("--") == std::string::npos ? "\n" : "\n;";  // a comment may end so
}

// One text, in which each of `texts` begins a line.
std::string joined(std::span<const std::string> texts) {
  std::string out;
  std::string_view separator;
  for (const std::string& text : texts) {
    out.append(separator).append(text);
    separator = separator_after(text);
  }
  return out;
}

// The index of the text that contains this offset of joined(texts).
std::size_t text_at(std::span<const std::string> texts, std::size_t offset) {
  std::size_t index = 0;
  for (std::size_t end = 0; index + 1 < texts.size(); ++index) {
    end += texts[index].size() + separator_after(texts[index]).size();
    if (end > offset) break;
  }
  return index;
}

std::uint64_t number_of(const Json& value) {
  std::uint64_t number = 0;
  std::from_chars(value.text().data(), value.text().data() + value.text().size(), number);
  return number;
}

std::string target_of(std::string_view route, const std::string& parameters) {
  return std::string(route) + (parameters.empty() ? "" : "?" + parameters.substr(1));
}

std::string_view parameter_of(Connection::OnError on_error) {
  switch (on_error) {
    case Connection::OnError::Stop:
      break;
    case Connection::OnError::Rollback:
      return "&on_error=rollback";
    case Connection::OnError::Continue:
      return "&on_error=continue";
  }
  return "";
}

bool has_error(const Connection::Reply& reply) {
  return std::ranges::any_of(reply.elements, [](const auto& element) { return element.result.has("error"); });
}

// `statement` has failed. An older server has no field for this, and reports a forwarding timeout as an interruption.
WriteEffect statement_effect(const Json& statement, const Json& response) {
  if (statement.has("effect")) return effect_named(statement["effect"].text());
  const std::string& code = statement["code"].text();
  const bool unknown = code == "OUTCOME_UNKNOWN" || (code == "SQLITE_INTERRUPT" && !response["rolled_back"].truth());
  return unknown ? WriteEffect::Unknown : WriteEffect::None;
}

bool is_pragma(const session::Statement& statement, std::string_view name) {
  return sql::same_name(statement.facts.pragma_name, name);
}

}  // namespace

bool is_cluster_setting(const session::Statement& statement) {
  return statement.kind == session::Kind::Setting && !is_pragma(statement, "query_only") &&
         !is_pragma(statement, "defer_foreign_keys");
}

Result<Connection::Reply> Connection::run(std::span<const std::string> texts, const Options& options) {
  Result<Reply> reply = run_texts(texts, options);
  if (!reply) return fail(options.may_commit ? with_cancel_advice(reply.error()) : as_harmless(reply.error()));
  if (!options.may_commit) reply->effect = WriteEffect::None;
  return reply;
}

Result<Connection::Reply> Connection::run_texts(std::span<const std::string> texts, const Options& options) {
  if (options.complete && options.edits_schema && !query_only_) return load(texts);
  Result<Reply> reply = fail(Errc::Unsupported);
  if (has_sessions_ && !needs_stateless(texts, options))
    reply = options.brief && texts.size() > kGroupSize
                ? run_in_groups(texts, options)
                : run_in_session(json_elements(texts), std::string(parameter_of(options.on_error)), options);
  if (!reply && reply.error().code == Errc::Unsupported && options.complete) reply = run_stateless(texts, options);
  if (reply && options.complete && texts.size() == 1 && !has_error(*reply)) remember_settings(texts[0]);
  return reply;
}

// A session sends no query through the log, and continues after an error only in a short transaction.
bool Connection::needs_stateless(std::span<const std::string> texts, const Options& options) const {
  const bool continues = options.on_error == OnError::Continue && texts.size() > session::kStatementsPerRequest;
  return options.complete && !query_only_ && (continues || (options.force_writes && options.repeatable));
}

Result<Connection::Reply> Connection::run_atomically(const std::string& statements, Options options) {
  const bool may_commit = !in_transaction() && !options.repeatable;
  options.may_commit = may_commit;
  Result<Reply> reply = try_atomically(statements, std::move(options));
  if (reply && !reply->stopped && reply->effect == WriteEffect::None) return reply;
  Error error = reply ? Error{Errc::Sql, reply->elements.back().result["error"].text(), reply->effect} : reply.error();
  error = may_commit ? with_cancel_advice(std::move(error)) : as_harmless(std::move(error));
  // The exit code for an unknown outcome is that of a lost connection.
  if (error.effect == WriteEffect::Unknown && error.code != Errc::Canceled) return fail(Errc::Closed, error.text());
  return fail(std::move(error));
}

Result<Connection::Reply> Connection::try_atomically(const std::string& statements, Options options) {
  if (!in_transaction()) {
    Result<Reply> reply = fail(Errc::Unsupported);
    // What can be repeated only fills a staging table. It needs nothing of the session, and is cheaper without it.
    if (has_sessions_ && (!options.repeatable || query_only_))
      reply = run_in_session(statements, "&transaction", options);
    if (reply || reply.error().code != Errc::Unsupported) return reply;
    options.parameters += "&transaction";
    reply = post_stateless("db/execute", settings_, statements, options);
    if (reply || reply.error().code != Errc::Sql || reply.error().effect != WriteEffect::None) return reply;
    return Reply{.elements = {{kNoText, Json::object({{"error", Json::string(reply.error().text())}})}}};
  }
  options.repeatable = false;
  RQ_TRY(Reply reply, run_in_session(R"("SAVEPOINT shell",)" + statements + R"(,"RELEASE shell")", "", options));
  if (has_error(reply) && in_transaction()) {
    const Result<Reply> undone = run_in_session(R"("ROLLBACK TO shell","RELEASE shell")", "", options);
    if (!undone || has_error(*undone)) roll_back();
  }
  if (!options.brief && !has_error(reply) && reply.elements.size() >= 2) {  // the results of the savepoint
    reply.elements.pop_back();
    reply.elements.erase(reply.elements.begin());
  }
  for (Element& element : reply.elements) element.text -= std::min<std::size_t>(element.text, 1);
  return reply;
}

Result<Connection::Reply> Connection::run_with_retries(const std::string& statement, Access access) {
  RQ_ASSERT(!in_transaction());
  const bool writes = access == Access::Write;
  if (writes && query_only_) return fail_without_effect(Errc::Sql, "attempt to write a readonly database");
  SystemRng random;
  const Options options{.parameters = writes ? "&transaction&raft_index" : "&level=linearizable",
                        .repeatable = true,
                        .may_commit = writes,
                        .idempotency_key = writes ? hex_text(random.next()) + hex_text(random.next()) : ""};
  const SystemClock clock;
  const WallTime deadline = clock.wall() + kFailoverTime;  // the steady clock stops while the machine is suspended
  WriteEffect effect = WriteEffect::None;                  // of all attempts
  for (int interrupts = 0;;) {
    if (!has_sessions_)  // such a server may ignore the key
      return fail_without_effect(Errc::Unsupported, "the server is too old for this command; upgrade all nodes");
    Result<Reply> reply = writes ? post_stateless("db/execute", settings_, statement, options)
                                 : run_in_session(statement, "", options);
    if (reply && reply->elements.size() != 1) return fail(Errc::Sql, "unexpected results length");
    if (reply && !has_error(*reply)) return reply;
    if (reply) return fail_without_effect(Errc::Sql, reply->elements[0].result["error"].text());
    Error& error = reply.error();
    if (writes && status_ == 200) return fail(error);  // the stored response
    if (writes && error.effect != WriteEffect::None) effect = error.effect;
    error.effect = effect;
    // After the first Ctrl-C, one more attempt finds out what became of the write.
    const bool again = !has_sessions_ || (error.code == Errc::Canceled
                                              ? effect != WriteEffect::None && ++interrupts == 1
                                              : (status_ == 0 || status_ >= 500) && client_.pause(kCommitRetryPause));
    if (!again || clock.wall() > deadline) return fail(error);
  }
}

void Connection::roll_back() {
  if (!in_transaction()) return;
  static_cast<void>(post_in_session("", "&close", {.repeatable = true, .may_commit = false}));
  token_ = idle_token_;
}

void Connection::reset() {
  RQ_ASSERT(!in_transaction());
  has_sessions_ = true;
  token_.clear();
  idle_token_.clear();
  settings_.clear();
  query_only_ = false;
}

Result<Json> Connection::post(web::Request request, const Options& options) {
  request.method = "POST";
  status_ = 0;
  refused_ = false;
  RQ_TRY(const web::Response response, options.may_commit ? client_.send_write(std::move(request), options.patience)
                                                          : client_.send(std::move(request), options.patience));
  status_ = response.status;
  refused_ = stated_effect(response) == WriteEffect::None;
  if (status_ != 200)
    return fail(Error{Errc::Unreachable, "server responded with " + response.status_text() + ": " + response.body,
                      effect_of(response)});
  RQ_TRY(Json body, Json::parse(response.body));
  if (const std::string& error = body["error"].text(); !error.empty())
    return fail(Error{Errc::Sql, error, effect_of(response, error)});
  return body;
}

// ---- in the session

Result<Json> Connection::post_in_session(const std::string& statements, const std::string& parameters,
                                         const Options& options) {
  const std::string session = token_.empty() ? "" : "&session=" + token_;
  web::Request request{.target = target_of("db/session", options.parameters + parameters + session),
                       .body = "[" + statements + "]",
                       .repeatable = options.repeatable || options.commits};
  RQ_TRY(Json body, post(std::move(request), options));
  token_ = body["session"].text();
  if (body["transaction"].text() == "none") idle_token_ = token_;
  return body;
}

Result<Json> Connection::learn_outcome_of_commit(Result<Json> response, const Options& options) {
  const auto is_undecided = [&] {
    if (!response) {
      const Error& error = response.error();
      if (error.code == Errc::Canceled || error.effect == WriteEffect::Committed) return false;
      return status_ == 0 || status_ == 503 || error.effect == WriteEffect::Unknown;
    }
    const std::vector<Json>& statements = (*response)["statements"].elements();
    if (statements.empty() || !in_transaction()) return false;
    return statement_effect(statements.back(), *response) == WriteEffect::Unknown ||
           statements.back()["code"].text() == "SQLITE_BUSY";
  };
  // A refused retry says nothing about an earlier attempt. An older server's 503 does not count as a refusal.
  const auto was_refused = [&] {
    return !response && response.error().effect == WriteEffect::None && (status_ != 503 || refused_);
  };
  bool all_refused = was_refused();
  const auto deadline = std::chrono::steady_clock::now() + kCommitRetryTime;
  while (is_undecided() && std::chrono::steady_clock::now() < deadline && client_.pause(kCommitRetryPause)) {
    response = post_in_session(R"("COMMIT")", "", options);
    all_refused = all_refused && was_refused();
  }
  if (response && !is_undecided()) return response;
  const Error cause = response ? Error{Errc::Timeout, "no leader has confirmed it"} : response.error();
  roll_back();
  if (cause.effect == WriteEffect::Committed) return fail(cause);
  if (all_refused) return fail_without_effect(cause.code, "the transaction was not committed: " + cause.text());
  return fail(cause.code, "the outcome of COMMIT is unknown, check the data before you retry: " + cause.text());
}

Result<Connection::Reply> Connection::run_in_session(const std::string& statements, const std::string& parameters,
                                                     const Options& options) {
  Result<Json> response = post_in_session(statements, parameters + (options.brief ? "&brief" : ""), options);
  if (options.commits) response = learn_outcome_of_commit(std::move(response), options);
  if (!response) {
    const bool no_effect = response.error().effect == WriteEffect::None;
    const bool lacks_route = status_ == 501 || (status_ == 404 && !lacks_database(response.error().text()));
    if (lacks_route && no_effect && !in_transaction() && !options.commits) {
      has_sessions_ = false;
      return fail_without_effect(Errc::Unsupported);
    }
    if (status_ == 0 || status_ == 200 || !no_effect) roll_back();
    return fail(response.error());
  }
  const Json& body = *response;
  Reply reply{.time = body["time"],
              .raft_index = number_of(body["raft_index"]),
              .rolled_back = body["rolled_back"].truth(),
              .aborted = body["transaction"].text() == "aborted"};
  const std::vector<Json>& places = body["statements"].elements();
  for (Json& result : response->take("results")) {
    const Json place = reply.elements.size() < places.size() ? places[reply.elements.size()] : Json();
    if (result.has("error") && reply.effect != WriteEffect::Unknown) reply.effect = statement_effect(place, body);
    reply.stopped = reply.stopped || place["code"].text() == "SQLITE_INTERRUPT";
    reply.elements.push_back({place["text"].text() == "-1" ? kNoText : number_of(place["text"]), std::move(result),
                              number_of(place["offset"])});
  }
  if (reply.aborted) roll_back();
  return reply;
}

// A long transaction is sent as texts of many statements, which cost the server far less than a text for each. After an
// error nothing is left of it. The server may have merged the failed statement with others, so the transaction is sent
// again with that one group divided, unless it was stopped or failed as a whole, which is reported at its COMMIT.
Result<Connection::Reply> Connection::run_in_groups(std::span<const std::string> texts, const Options& options) {
  RQ_ASSERT(options.complete && options.on_error == OnError::Rollback);
  const auto attempt = [&](std::size_t divided) -> Result<Reply> {
    std::string statements;
    std::vector<std::size_t> starts;
    for (std::size_t at = 0; at < texts.size();) {
      const std::size_t count = at / kGroupSize == divided ? 1 : std::min(kGroupSize, texts.size() - at);
      append_json_string(statements += at == 0 ? "" : ",", joined(texts.subspan(at, count)));
      starts.push_back(std::exchange(at, at + count));
    }
    RQ_TRY(Reply reply, run_in_session(statements, std::string(parameter_of(options.on_error)), options));
    starts.push_back(texts.size());
    for (Element& element : reply.elements) {
      const std::size_t group = std::min(element.text, starts.size() - 2);
      const std::size_t first = starts[group];
      element.text = first + text_at(texts.subspan(first, starts[group + 1] - first), element.offset);
    }
    return reply;
  };
  RQ_TRY(Reply reply, attempt(kNoText));
  if (!has_error(reply) || !reply.rolled_back || reply.aborted) return reply;
  const std::size_t failed = reply.elements.back().text;
  if (reply.effect != WriteEffect::None || reply.stopped || failed + 1 == texts.size()) return reply;
  return attempt(failed / kGroupSize);
}

// ---- without a session

void Connection::remember_settings(std::string_view text) {
  for (const session::Statement& statement : session::split(text)) {
    if (is_cluster_setting(statement))
      settings_[lower_case(statement.facts.pragma_name)] = std::string(statement.facts.text) + ";";
    if (statement.kind == session::Kind::Setting && is_pragma(statement, "query_only"))
      query_only_ = sql::pragma_truth(statement.facts.pragma_value);
  }
}

Result<> Connection::share_settings() {
  for (const auto& [name, text] : settings_) {
    RQ_TRY(const Json body, post({.target = "db/execute", .body = "[" + json_string(text) + "]"}, {}));
    for (const Json& result : body["results"].elements())
      if (result.has("error")) return fail(Errc::Sql, result["error"].text());
  }
  return {};
}

Result<Connection::Reply> Connection::post_stateless(std::string_view route, const Settings& settings,
                                                     const std::string& statements, const Options& options) {
  web::Request request{.target = target_of(route, options.parameters), .body = "[", .repeatable = options.repeatable};
  for (const auto& [name, text] : settings) request.body += json_string(text) + ",";
  request.body.append(statements) += ']';
  if (!options.idempotency_key.empty()) request.headers.emplace_back("Idempotency-Key", options.idempotency_key);
  RQ_TRY(Json body, post(std::move(request), options));
  Reply reply{.time = body["time"], .raft_index = number_of(body["raft_index"])};
  std::size_t index = 0;
  for (Json& result : body.take("results")) {
    if (index >= settings.size()) {
      reply.elements.push_back({index - settings.size(), std::move(result)});
    } else if (result.has("error")) {
      return fail(Errc::Sql, result["error"].text());
    }
    ++index;
  }
  return reply;
}

Result<Connection::Reply> Connection::run_stateless(std::span<const std::string> texts, const Options& options) {
  // The server continues with the next text after an error, but not with the next statement of the same text.
  const bool as_list = options.on_error == OnError::Continue;
  std::string statements = as_list ? json_elements(texts) : json_string(joined(texts));
  const std::size_t shown = as_list ? texts.size() : 1;
  std::size_t hidden = 0;
  Settings settings = settings_;
  if (const auto parts = session::split(texts[0]); texts.size() == 1 && parts.size() == 1) {
    if (parts[0].facts.verb == sql::Verb::Vacuum) settings.clear();  // it must be alone in its request
    // Alone in its request a setting would become the cluster's, and alone in its text journal_mode= is refused.
    if (is_cluster_setting(parts[0])) {
      statements += R"(,"SELECT 1")";
      hidden = 1;
    } else if (parts[0].kind == session::Kind::Tuning && (sql::examine(texts[0]) & sql::kPragmaDisallowed) != 0) {
      statements = json_string("SELECT 1; " + texts[0]);
    }
  }
  RQ_TRY(Reply reply,
         post_stateless(options.force_writes ? "db/execute" : "db/request", settings, statements, options));
  if (reply.elements.size() != shown + hidden && !has_error(reply))
    return fail(Errc::Sql, "unexpected results length: " + std::to_string(reply.elements.size()));
  reply.elements.resize(std::min(reply.elements.size(), shown));
  reply.merged = shown < texts.size();
  return reply;
}

Result<Connection::Reply> Connection::load(std::span<const std::string> texts) {
  web::Request request{.target = "db/load?exact", .headers = {{"Content-Type", "text/plain"}}};
  for (const auto& [name, text] : settings_) request.body += text;
  auto line = static_cast<std::uint64_t>(std::ranges::count(request.body, '\n')) + 1;
  request.body += joined(texts);
  Result<Json> body = post(std::move(request), {.patience = Client::Patience::Endless});
  if (status_ == 401)
    return fail(Error{Errc::Unreachable, "unauthorized: a dump with virtual tables requires the permission 'load'",
                      body.error().effect});
  if (!body) return fail(body.error());
  Reply reply{.merged = true};
  for (Json& result : body->take("results")) {
    if (!result.has("error")) continue;
    std::size_t text = 0;
    for (; text + 1 < texts.size(); ++text) {
      line += static_cast<std::uint64_t>(std::ranges::count(texts[text], '\n')) + 1;
      if (line > number_of(result["line"])) break;
    }
    reply.elements.push_back({text, std::move(result)});
  }
  return reply;
}

}  // namespace rq::shell
