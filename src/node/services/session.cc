// POST /db/session: a SQL session in the JSON of the HTTP API (docs/sessions.md). The shell and the console use it.
// The client holds the session's state in a token, so the node keeps nothing between requests.
#include "services/services.h"
#include "session/session.h"

#include <sqlite3.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/go_text.h"
#include "http/body_parser.h"
#include "relay/retry_rules.h"
#include "session/permission.h"
#include "sql/code_names.h"

namespace rq::services {
namespace {

using session::OnError;
using Progress = session::Session::Progress;

constexpr std::string_view kNotYet =
    "sessions are not available until all nodes of the cluster are upgraded; nothing was executed";

// The statements of a request, with where each came from.
struct Script {
  struct Origin {
    int text = -1;  // -1: the BEGIN or COMMIT that `transaction` adds
    std::size_t offset = 0;
  };
  pb::Request texts;
  std::vector<session::Statement> statements;
  std::vector<Origin> origins;
  bool merges = false;  // session::split_merging_inserts()
  session::Nesting nesting;

  void add(std::string_view sql, int text, const session::Parameters* parameters) {
    const bool merging = merges && (parameters == nullptr || parameters->empty());
    for (session::Statement& statement : merging ? session::split_merging_inserts(sql, nesting) : session::split(sql)) {
      statement.parameters = parameters;
      origins.push_back({.text = text, .offset = static_cast<std::size_t>(statement.facts.text.data() - sql.data())});
      statements.push_back(std::move(statement));
    }
  }
};

Result<> read_script(http::Request& request, bool transaction, Script& script) {
  if (request.content_type.starts_with("text/plain")) {
    script.texts.add_statements()->set_sql(std::move(request.body));
  } else if (!request.body.empty()) {
    RQ_CHECK(http::parse_all_statements(request.body, script.texts));
  }
  if (transaction) script.add("BEGIN", -1, nullptr);
  for (int i = 0; i < script.texts.statements_size(); ++i) {
    const pb::Statement& text = script.texts.statements(i);
    const std::size_t before = script.statements.size();
    script.add(text.sql(), i, &text.parameters());
    if (!text.parameters().empty() && script.statements.size() - before > 1)
      return fail(Errc::BadRequest, "element " + std::to_string(i) +
                                        " has parameters and several statements: send each with its own parameters");
  }
  if (transaction) script.add("COMMIT", -1, nullptr);
  return {};
}

Result<OnError> read_on_error(const http::Parameters& parameters) {
  const std::string action = parameters.on_error.value_or(parameters.transaction ? "rollback" : "stop");
  if (action == "rollback") return OnError::Rollback;
  if (parameters.transaction) return fail(Errc::BadRequest, "transaction implies on_error=rollback");
  if (action == "stop") return OnError::Stop;
  if (action == "continue") return OnError::Continue;
  return fail(Errc::BadRequest, "on_error must be stop, rollback or continue");
}

Result<session::State> read_state(const http::Parameters& parameters) {
  if (!parameters.tx.empty() || parameters.queue)
    return fail(Errc::BadRequest, "/db/session does not accept tx or queue; send BEGIN and COMMIT as statements");
  if (!parameters.session) return session::State();
  std::optional<session::State> state = session::state_of(*parameters.session);
  if (!state) return fail(Errc::BadRequest, "session is not valid: send the token of the last response unchanged");
  return *std::move(state);
}

std::string_view code_of(const session::Outcome& outcome) {
  if (!outcome.failure) {
    const int code = outcome.result.error.value_or(command::StatementError()).code;
    if (code == SQLITE_ABORT && !outcome.bytes) return "TRANSACTION_ABORTED";
    return code == 0 ? "SQLITE_ERROR" : sql::code_name(code);
  }
  const Error& failure = *outcome.failure;
  if (command::ends_transaction(failure.code) && failure.effect == WriteEffect::None) return "TRANSACTION_ABORTED";
  return failure.code == Errc::DisallowedPragma ? "SQLITE_AUTH" : session::code_name(failure);
}

void append_result(Rope& out, const session::Outcome& outcome) {
  const command::Span encoded = outcome.result.encoded;
  if (encoded.size != 0) return out.append(*outcome.bytes, encoded.begin, encoded.size);
  if (!outcome.failed()) return out.append("{}");
  std::string error = R"({"error":)";
  append_json_string(error, outcome.failure ? outcome.failure->text()
                                            : outcome.result.error.value_or(command::StatementError()).message);
  out.append(error += '}');
}

// One HTTP request: runs its statements, closes the session if asked to, and responds.
class SessionCall : public std::enable_shared_from_this<SessionCall> {
 public:
  SessionCall(const Surroundings& around, const http::Call& call, pb::Request::Kind permission, session::State state)
      : around_(around), exchange_(call.exchange), parameters_(call.target.parameters), first_ticket_(state.ticket),
        begun_(around.clock.now()), session_(around.node, client_of(call, permission), std::move(state)) {}

  void start() {
    const Result<OnError> on_error = read_on_error(parameters_);
    script_.merges = parameters_.brief && on_error && *on_error == OnError::Rollback;
    const Result<> read = on_error ? read_script(exchange_->request, parameters_.transaction, script_)
                                   : fail(on_error.error());
    if (!read) return around_.api.respond_error(*exchange_, 400, read.error().text());
    const auto ran = [self = shared_from_this()] { self->ran(); };
    const OnError action = parameters_.close && *on_error == OnError::Stop ? OnError::Rollback : *on_error;
    const Progress progress = script_.statements.empty() && !parameters_.close
                                  ? session_.check(ran)
                                  : session_.run(script_.statements, http::render_of(parameters_), action, ran);
    if (progress == Progress::Finished) ran();
  }

 private:
  [[nodiscard]] session::Client client_of(const http::Call& call, pb::Request::Kind permission) const {
    const unsigned thread = exchange_->net_thread;
    return {.permission = permission,
            .routing = {.timeout = parameters_.timeout, .credentials = call.credentials},
            .level = parameters_.level,
            .freshness = {parameters_.freshness, parameters_.freshness_strict},
            .min_index = parameters_.min_index,
            .linearizable_timeout = parameters_.linearizable_timeout,
            .db_timeout = std::max(parameters_.db_timeout, std::chrono::nanoseconds(0)),
            .may_resend = true,
            .net_thread = thread,
            .on_net_thread = [&server = around_.server,
                              thread](std::function<void()> work) { server.on_net_thread(thread, std::move(work)); },
            .gone = [exchange = exchange_] { return exchange->client_gone(); }};
  }

  void ran() {
    report_ = session_.take_report();
    // A client that has gone never learns the ticket of a transaction that this request began.
    const bool orphaned = exchange_->client_gone() && session_.state().ticket != first_ticket_;
    if (!parameters_.close && !orphaned) return respond();
    const auto closed = [self = shared_from_this()] {
      self->report_.rolled_back |= self->session_.take_report().rolled_back;
      self->respond();
    };
    if (session_.close(closed) == Progress::Finished) closed();
  }

  // 0 unless the node turned the first statement away, so that the client can send the same request elsewhere.
  [[nodiscard]] int refusal_status(const Error& failure) const {
    if (report_.outcomes.size() > 1 || command::ends_transaction(failure.code)) return 0;
    // A COMMIT that was turned away has an unknown outcome too, because the client may have sent it before.
    const bool in_doubt = failure.effect != WriteEffect::None;
    if (in_doubt && (!report_.lost || failure.code == Errc::LeadershipLost)) return 0;
    if (failure.code == Errc::Unauthorized) return 401;
    return session::code_name(without_effect(failure)) == "SQLITE_BUSY" ? 503 : 0;
  }

  // Clients retry after Retry-After by themselves. That must not prolong a wait for a lock, or a doomed transaction.
  [[nodiscard]] bool may_lack_memory(const Error& failure) const {
    const MemoryBudget::Reservation& memory = exchange_->memory;
    const bool is_large = memory.use() == MemoryBudget::Use::Work && memory.bytes() != 0;
    return failure.code == Errc::Busy && is_large && first_ticket_.empty();
  }

  void respond() {
    if (!report_.outcomes.empty()) {
      const std::optional<Error>& failure = report_.outcomes.front().failure;
      if (const int status = failure ? refusal_status(*failure) : 0; status != 0) {
        exchange_->effect = failure->effect;
        if (may_lack_memory(*failure)) return around_.api.respond_busy(*exchange_, failure->text());
        return around_.api.respond_error(*exchange_, status, failure->text());
      }
    }
    if (session_.lost_results()) std::ranges::for_each(report_.outcomes, session::report_if_lost);
    Rope body;
    body.append(R"({"results":[)");
    std::string statements;
    for (std::size_t i = 0; i < report_.outcomes.size(); ++i) {
      const session::Outcome& outcome = report_.outcomes[i];
      const bool added = script_.origins[i].text < 0;
      if (!outcome.failed() && (added || (parameters_.brief && outcome.result.columns.size == 0))) continue;
      if (!statements.empty()) {
        body.append(",");
        statements += ',';
      }
      append_result(body, outcome);
      append_origin(statements, i);
    }
    body.append(R"(],"statements":[)");
    append_state(statements += ']');
    body.append(statements);
    around_.api.respond(exchange_, 200, http::kJson, std::move(body),
                        parameters_.pretty ? http::Indent::Json : http::Indent::No);
  }

  void append_origin(std::string& out, std::size_t i) const {
    const Script::Origin& origin = script_.origins[i];
    out.append(R"({"text":)").append(std::to_string(origin.text));
    out.append(R"(,"offset":)").append(std::to_string(origin.offset));
    out.append(R"(,"length":)").append(std::to_string(script_.statements[i].facts.text.size()));
    if (const session::Outcome& outcome = report_.outcomes[i]; outcome.failed()) {
      out.append(R"(,"code":")").append(code_of(outcome));
      out.append(R"(","effect":")").append(effect_name(outcome.effect())).append("\"");
    }
    out += '}';
  }

  void append_state(std::string& out) {
    const session::State& state = session_.state();
    out.append(R"(,"session":")").append(session::token_of(state)).append(R"(","transaction":)");
    if (state.aborted.empty()) {
      out += state.nesting.open() ? R"("open")" : R"("none")";
    } else {
      out += R"("aborted","reason":)";
      append_json_string(out, state.aborted);
    }
    if (report_.rolled_back) out += R"(,"rolled_back":true)";
    if (parameters_.timings) {
      out += R"(,"time":)";
      append_json_double(out, std::chrono::duration<double>(around_.clock.now() - begun_).count());
    }
    if (parameters_.raft_index && report_.raft_index != 0)
      out.append(R"(,"raft_index":)").append(std::to_string(report_.raft_index));
    out += '}';
  }

  const Surroundings& around_;
  const std::shared_ptr<http::Exchange> exchange_;
  const http::Parameters parameters_;
  const std::string first_ticket_;
  const SteadyTime begun_;
  session::Session session_;
  Script script_;
  session::Report report_;
};

class SessionRoute final : public Part {
 public:
  [[nodiscard]] std::unique_ptr<Part> for_database(const DatabaseInfo& /*database*/) const override {
    return std::make_unique<SessionRoute>();
  }
  void start(const Surroundings& around) override {
    const Surroundings& kept = around_.emplace(around);
    around.api.add({"/db/session",
                    http::Match::Exact,
                    {"POST"},
                    {"query", "execute"},
                    [&kept](http::Call& call) { handle(kept, call); },
                    {.any = true}});
  }

 private:
  static void handle(const Surroundings& around, http::Call& call) {
    call.exchange->effect = WriteEffect::None;
    if (around.node.store_if_open() == nullptr) {
      call.exchange->effect = relay::effect_of_refusal(call.exchange->request);
      return around.api.respond_error(*call.exchange, 503, "store not open");
    }
    if (!around.node.supports_sessions()) return around.api.respond_error(*call.exchange, 501, kNotYet);
    if (call.exchange->request.idempotency_key)
      return around.api.respond_error(*call.exchange, 400,
                                      "/db/session does not accept Idempotency-Key; use /db/request");
    if (const std::optional<std::string>& header = call.exchange->request.min_index) {
      const Result<Index> index = http::parse_index(http::kMinIndex, *header);
      if (!index) return around.api.respond_error(*call.exchange, 400, index.error().text());
      call.target.parameters.min_index = std::max(*index, call.target.parameters.min_index);
    }
    around.api.identify(call, [&around, call](const http::May& may) {
      call.exchange->on_net_thread([&around, call, permission = session::widest_kind(may)] {
        Result<session::State> state = read_state(call.target.parameters);
        if (!state) return around.api.respond_error(*call.exchange, 400, state.error().text());
        std::make_shared<SessionCall>(around, call, permission, *std::move(state))->start();
      });
    });
  }

  std::optional<Surroundings> around_;
};

}  // namespace

std::unique_ptr<Part> make_session() { return std::make_unique<SessionRoute>(); }

}  // namespace rq::services
