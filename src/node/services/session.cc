// POST /db/session: a SQL session in the JSON of the HTTP API (docs/develop/transactions.md). The shell and the console
// use it.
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
#include "base/strings.h"
#include "command/packed_parameters.h"
#include "command/unit.h"
#include "executor/settings.h"
#include "http/body_parser.h"
#include "http/idempotency_key.h"
#include "http/replay_context.h"
#include "relay/retry_rules.h"
#include "services/required_edition.h"
#include "session/permission.h"
#include "session/refusal_rules.h"
#include "session/resend.h"
#include "sql/code_names.h"
#include "sql/edition.h"

namespace rq::services {
namespace {

using session::OnError;
using Progress = session::Session::Progress;

constexpr std::string_view kNotYet =
    "sessions are not available until all nodes of the cluster are upgraded; nothing was executed";

constexpr std::string_view kNoKeysYet =
    "/db/session does not accept Idempotency-Key until all nodes of the cluster are upgraded; use /db/request";
constexpr std::string_view kKeyNeedsOneStatement =
    "/db/session accepts Idempotency-Key only for one statement outside of a transaction; use /db/request";
constexpr std::string_view kNoReplay = "the database was replaced after the token was issued; nothing was executed";
constexpr std::string_view kNoReplayInOtherEdition =
    "the edition of the database changed after the token was issued; nothing was executed";

constexpr std::size_t kUsualTailBytes = 512;  // of a response to a driver, after its results

// What the client has chosen so that it can recover from a lost response.
struct Recovery {
  std::optional<command::Ticket> transaction;
  Term transaction_term;
  std::optional<std::string> idempotency_key;
  std::optional<std::uint64_t> request_number;
  std::optional<std::uint64_t> read_committed;  // the generation that its queries have seen, or 0
  std::uint32_t feature_version = 0;
  std::uint32_t edition = 0;  // that it requires; 0: any
};

using Origin = session::State::Origin;

Origin origin_of(const database::Node& node, const store::Store& store) {
  const ledger::Registers registers = store.settings();
  if (executor::apply_rules(registers) < executor::kCountedLoads) return {};
  return {replica::history_of_cluster(node.view().cluster_id()), executor::load_count(registers), store.applied(),
          executor::edition(registers)};
}

// pb::Session::load_count. For a token of another Raft group, it is one that no database has.
std::optional<std::uint32_t> load_count_of(const Origin& token, const Origin& here) {
  if (token.group == 0 || here.group == 0) return std::nullopt;
  return token.group == here.group ? token.load_count : executor::kLoadCounts;
}

// An Origin without its index, as one number that JSON can carry.
std::uint64_t generation_of(const Origin& origin) {
  return (std::uint64_t{origin.group} * executor::kLoadCounts) + origin.load_count;
}

Origin origin_of(std::uint64_t generation) {
  return {.group = static_cast<std::uint32_t>(generation / executor::kLoadCounts),
          .load_count = static_cast<std::uint32_t>(generation % executor::kLoadCounts)};
}

// Tells the leader that a driver has closed its connection in the middle of a transaction.
class Disconnection final : public session::SqlCall {
 public:
  void done(session::SqlReply&& /*reply*/) override {}
  [[nodiscard]] bool canceled() const override { return false; }
};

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
  MemoryBudget::Reservation memory{process_budget(), MemoryBudget::Use::Transaction};

  void add(std::string_view sql, int text) {
    const pb::Statement& source = text < 0 ? pb::Statement::default_instance() : texts.statements(text);
    const bool merging = merges && !command::has_parameters(source);
    for (session::Statement& statement : merging ? session::split_merging_inserts(sql, nesting) : session::split(sql)) {
      statement.parameters = &source.parameters();
      statement.packed_parameters = source.packed_parameters();
      origins.push_back({.text = text, .offset = static_cast<std::size_t>(statement.facts.text.data() - sql.data())});
      statements.push_back(std::move(statement));
    }
  }
};

Result<> read_script(http::Request& request, bool transaction, http::Packing packing, Script& script) {
  if (request.content_type.starts_with("text/plain")) {
    script.texts.add_statements()->set_sql(std::move(request.body));
  } else if (!request.body.empty()) {
    RQ_CHECK(http::parse_all_statements(request.body, script.texts, packing));
  }
  if (transaction) script.add("BEGIN", -1);
  for (int i = 0; i < script.texts.statements_size(); ++i) {
    const pb::Statement& text = script.texts.statements(i);
    if (!script.merges) RQ_CHECK(session::reserve_for_script(text.sql(), script.memory));
    const std::size_t before = script.statements.size();
    script.add(text.sql(), i);
    if (command::has_parameters(text) && script.statements.size() - before > 1)
      return fail(Errc::BadRequest, "element " + std::to_string(i) +
                                        " has parameters and several statements: send each with its own parameters");
  }
  if (transaction) script.add("COMMIT", -1);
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

Result<std::optional<std::uint64_t>> read_number(const std::string& name, const std::optional<std::string>& text) {
  const std::optional<std::uint64_t> number = text ? to_number<std::uint64_t>(*text) : std::nullopt;
  if (text && !number) return fail(Errc::BadRequest, name + " must be an unsigned integer of at most 64 bits");
  return number;
}

Result<Recovery> read_recovery(const http::Call& call, const store::Store& store) {
  Recovery recovery{.feature_version = executor::apply_rules(store.settings())};
  RQ_TRY(recovery.request_number, read_number("request_number", call.target.parameters.request_number));
  RQ_TRY(recovery.read_committed, read_number("read_committed", call.target.parameters.read_committed));
  RQ_TRY(const auto term, read_number("transaction_term", call.target.parameters.transaction_term));
  recovery.transaction_term = Term{term.value_or(0)};
  if (const std::optional<std::string>& text = call.target.parameters.edition) {
    recovery.edition = sql::parse_edition(*text).value_or(0);
    if (recovery.edition == 0) return fail(Errc::BadRequest, "edition must be 1 or 2");
  }
  if (const std::optional<std::string>& id = call.target.parameters.transaction_id) {
    recovery.transaction = command::Ticket::parse(*id + "-" + std::to_string(store.applied().value));
    if (!recovery.transaction) return fail(Errc::BadRequest, "transaction_id must be 32 random hexadecimal digits");
  }
  if (const std::optional<std::string>& header = call.exchange->request.idempotency_key) {
    if (recovery.feature_version < executor::kIdempotentSessions)
      return fail(Errc::BadRequest, std::string(kNoKeysYet));
    RQ_TRY(recovery.idempotency_key, http::parse_idempotency_key(*header));
  }
  return recovery;
}

std::string_view code_of(const session::Outcome& outcome, const Recovery& recovery) {
  if (!outcome.failure) {
    const int code = outcome.result.error.value_or(command::StatementError()).code;
    if (code == SQLITE_ABORT && !outcome.bytes) return "TRANSACTION_ABORTED";
    if (code == command::kResultTooLarge && recovery.idempotency_key) return "RESPONSE_TOO_LARGE";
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
  SessionCall(const Surroundings& around, const http::Call& call, pb::Request::Kind permission, session::State state,
              Recovery recovery, Origin origin)
      : around_(around), exchange_(call.exchange), parameters_(call.target.parameters), recovery_(std::move(recovery)),
        first_ticket_(state.ticket), first_origin_(state.origin), origin_(origin),
        was_pending_(state.pending.has_value()), begun_(around.clock.now()),
        session_(around.node, client_of(call, permission), std::move(state)) {
    add_options(session_.state().options);
  }

  void start() {
    const Result<OnError> on_error = read_on_error(parameters_);
    script_.merges = parameters_.brief && on_error && *on_error == OnError::Rollback;
    const auto packing = around_.node.supports_packed_parameters() ? http::Packing::Parameters : http::Packing::None;
    const Result<> read = on_error ? read_script(exchange_->request, parameters_.transaction, packing, script_)
                                   : fail(on_error.error());
    if (!read && read.error().code == Errc::Busy) return around_.api.respond_busy(*exchange_, read.error().text());
    if (!read)
      return around_.api.respond_error(*exchange_, read.error().code == Errc::TooLarge ? 413 : 400,
                                       read.error().text());
    session::State& state = session_.state();
    const auto is_one_request = [&] {
      return script_.statements.size() == 1 ||
             (recovery_.request_number && *on_error == OnError::Stop && session::is_one_batch(script_.statements));
    };
    if (recovery_.idempotency_key && (!is_one_request() || state.nesting.open()))
      return around_.api.respond_error(*exchange_, 400, kKeyNeedsOneStatement);
    const bool was_replaced = load_count_of(first_origin_, origin_).value_or(origin_.load_count) != origin_.load_count;
    if (begins_replay() && was_replaced) return around_.api.respond_error(*exchange_, 409, kNoReplay);
    if (begins_replay() && first_origin_.group != 0 && first_origin_.edition != origin_.edition)
      return around_.api.respond_error(*exchange_, 409, kNoReplayInOtherEdition);
    if (was_pending_ && was_replaced) {
      state.pending.reset();
      state.aborted = command::kReplacedAfterBegin;
    }
    if (parameters_.replayable) set_replay_context();
    // The client has not seen the response to its BEGIN, and the leader may not have seen the BEGIN yet.
    if (recovery_.transaction && parameters_.close && script_.statements.empty() && !state.nesting.open()) {
      state.ticket = recovery_.transaction->text();
      state.nesting = session::Nesting(std::vector<std::string>());
    }
    const auto ran = [self = shared_from_this()] { self->ran(); };
    const OnError action = parameters_.close && *on_error == OnError::Stop ? OnError::Rollback : *on_error;
    const std::uint32_t render = http::render_of(parameters_, recovery_.idempotency_key.has_value());
    const Progress progress = script_.statements.empty() && !parameters_.close
                                  ? session_.check(ran)
                                  : session_.run(script_.statements, render, action, ran);
    if (progress == Progress::Finished) ran();
  }

 private:
  [[nodiscard]] bool begins_replay() const { return parameters_.repeat && recovery_.transaction && !parameters_.close; }

  // The leader checks it again, because this node may not have applied a change yet.
  [[nodiscard]] std::uint32_t required_edition() const {
    return recovery_.edition == 0 && begins_replay() && first_origin_.group != 0 ? first_origin_.edition
                                                                                 : recovery_.edition;
  }

  // Other clients cannot renew their token, so an idle one would fail after a load.
  [[nodiscard]] bool checks_age() const { return recovery_.request_number && recovery_.idempotency_key; }

  void add_options(pb::Session& options) const {
    options.set_replay(parameters_.repeat);
    options.set_may_yield(parameters_.replayable);
    options.set_read_committed(recovery_.read_committed.has_value());  // the Python driver of Release 5 sends these two
    options.set_locks(parameters_.lock);
    const bool may_be_resent = checks_age() || parameters_.repeat || !first_ticket_.empty() || was_pending_;
    const Origin seen = may_be_resent ? first_origin_ : origin_of(recovery_.read_committed.value_or(0));
    if (const std::optional<std::uint32_t> count = load_count_of(seen, origin_)) options.set_load_count(*count);
  }

  [[nodiscard]] session::Client client_of(const http::Call& call, pb::Request::Kind permission) const {
    const unsigned thread = exchange_->net_thread;
    command::Options options = parameters_.options;
    options.term = recovery_.transaction_term;
    options.numbered = recovery_.request_number.has_value();
    options.request_number = recovery_.request_number.value_or(0);
    return {.permission = permission,
            .routing = {.timeout = parameters_.timeout,
                        .credentials = call.credentials,
                        .relay = exchange_->request.rare().relay,
                        .relayed = exchange_->request.rare().relayed},
            .level = parameters_.level,
            .options = options,
            .db_timeout = std::max(parameters_.db_timeout, std::chrono::nanoseconds(0)),
            .may_resend = true,
            .transaction_secret = recovery_.transaction ? recovery_.transaction->secret : "",
            .edition = required_edition(),
            .since = checks_age() ? first_origin_.index : Index{},
            .once_of = once_of(call),
            .net_thread = thread,
            .on_net_thread = [&server = around_.server,
                              thread](std::function<void()> work) { server.on_net_thread(thread, std::move(work)); },
            .gone = [exchange = exchange_] { return exchange->client_gone(); }};
  }

  [[nodiscard]] decltype(session::Client::once_of) once_of(const http::Call& call) const {
    if (!recovery_.idempotency_key) return nullptr;
    return [user = call.credentials.username, key = *recovery_.idempotency_key](const pb::Request& request) {
      return http::once_of(user, key, request);
    };
  }

  void set_replay_context() {
    http::ReplayContext& context = replay_context_.emplace(around_.node.view().keys().baton_key,
                                                           session_.client().routing.credentials.username,
                                                           script_.texts, SystemRng().next());
    if (!parameters_.replay_context.empty()) context.adopt(parameters_.replay_context, around_.clock.wall());
    session_.set_context(context.seed(), context.wall_ms());
    session_.repeat_row_choices(context.row_choices());
  }

  void ran() {
    report_ = session_.take_report();
    // A client that has gone never learns the ticket of a transaction that this request began.
    const bool orphaned = exchange_->client_gone() && session_.state().ticket != first_ticket_;
    if (!parameters_.close && !orphaned) return respond();
    const auto closed = [self = shared_from_this()] {
      const session::Report report = self->session_.take_report();
      self->report_.rolled_back |= report.rolled_back;
      if (report.before_rollback) self->report_.before_rollback = report.before_rollback;
      self->respond();
    };
    if (session_.close(closed) == Progress::Finished) closed();
  }

  [[nodiscard]] session::Attempt attempt() const {
    return {.statements = script_.statements,
            .only_pending = session_.state().pending && first_ticket_.empty(),
            .is_repeat = parameters_.repeat,
            .may_be_resent = http::may_be_resend(recovery_.idempotency_key, parameters_),
            .resent_by_relay = exchange_->request.rare().relayed.resent};
  }

  // Clients retry after Retry-After by themselves. That must not prolong a wait for a lock, or a doomed transaction.
  [[nodiscard]] bool may_lack_memory(const Error& failure) const {
    const MemoryBudget::Reservation& memory = exchange_->memory;
    const bool is_large = memory.use() == MemoryBudget::Use::Work && memory.bytes() != 0;
    return failure.code == Errc::Busy && is_large && first_ticket_.empty();
  }

  void respond_with(const session::Refusal& refusal) {
    using Kind = session::Refusal::Kind;
    const std::string text = refusal.error.text();
    exchange_->effect = refusal.effect;
    switch (refusal.kind) {
      case Kind::InDoubt:
        return around_.api.respond_error(*exchange_, 500, text);
      case Kind::Unauthorized:
        return around_.api.respond_error(*exchange_, 401, text);
      case Kind::Stale:
        return around_.api.respond(*exchange_, 409, http::kText, text + "\n", "X-Rqlite-Cause: stale\r\n");
      case Kind::Unavailable:
        std::string headers = "X-Rqlite-Cause: " + std::string(command::cause_name(refusal.error)) + "\r\n";
        if (refusal.error.cause == Cause::Overloaded) headers += "X-Rqlite-Overloaded: true\r\n";
        if (may_lack_memory(refusal.error)) headers += http::kRetryAfter;
        return around_.api.respond(*exchange_, 503, http::kText, text + "\n", headers);
    }
  }

  void respond() {
    if (const auto refusal = session::refusal_of(report_, attempt())) return respond_with(*refusal);
    if (session_.lost_results()) std::ranges::for_each(report_.outcomes, session::report_if_lost);
    Rope body;
    body.append(R"({"results":[)");
    std::string statements;
    statements.reserve(kUsualTailBytes);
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
    roll_back_on_disconnect();
    around_.api.respond(exchange_, 200, http::kJson, std::move(body),
                        parameters_.pretty ? http::Indent::Json : http::Indent::No);
  }

  void roll_back_on_disconnect() {
    const session::State& state = session_.state();
    if (!exchange_->request.owns_connection || exchange_->request.proxied || state.next_step == 0 ||
        state.ticket.empty())
      return;
    exchange_->on_disconnect = [&node = around_.node, bound = exchange_->bound, service = exchange_->service,
                                thread = exchange_->net_thread, kind = session_.client().permission,
                                credentials = session_.client().routing.credentials, ticket = state.ticket,
                                step = state.next_step] {
      const std::shared_ptr<http::Service> database = service.lock();
      if (bound && !database) return;
      const auto call = std::make_shared<Disconnection>();
      call->request.set_kind(kind);
      call->request.mutable_session()->set_disconnected_at(step);
      call->routing.credentials = credentials;
      call->transaction.ticket = ticket;
      call->net_thread = thread;
      node.sql(call);
    };
  }

  void append_origin(std::string& out, std::size_t i) const {
    const Script::Origin& origin = script_.origins[i];
    out.append(R"({"text":)").append(std::to_string(origin.text));
    out.append(R"(,"offset":)").append(std::to_string(origin.offset));
    out.append(R"(,"length":)").append(std::to_string(script_.statements[i].facts.text.size()));
    if (const session::Outcome& outcome = report_.outcomes[i]; outcome.failed()) {
      out.append(R"(,"code":")").append(code_of(outcome, recovery_));
      out.append(R"(","effect":")").append(effect_name(session::effect_of(report_, attempt(), i))).append("\"");
    } else if (outcome.result.columns.size != 0) {  // RETURNING: the result has only the rows
      if (outcome.result.affected != 0)
        out.append(R"(,"rows_affected":)").append(std::to_string(outcome.result.affected));
      if (outcome.result.rowid) out.append(R"(,"last_insert_id":)").append(std::to_string(*outcome.result.rowid));
    }
    out += '}';
  }

  // Of a transaction that has ended or could not begin, other than by the client's own statement.
  [[nodiscard]] std::optional<Error> cause() const {
    if (report_.lost) return report_.lost->effect == WriteEffect::None ? report_.lost : std::nullopt;
    if (report_.before_rollback || report_.outcomes.empty()) return report_.before_rollback;
    const std::optional<Error>& failure = report_.outcomes.back().failure;
    return failure && command::ends_transaction(failure->code) && failure->effect == WriteEffect::None ? failure
                                                                                                       : std::nullopt;
  }

  void append_state(std::string& out) {
    session::State& state = session_.state();
    // A transaction keeps its origin, because the client may already have sent its COMMIT.
    const bool continues = state.pending ? was_pending_ : !state.ticket.empty() && state.ticket == first_ticket_;
    if (!continues) state.origin = origin_;
    // Only numbered requests are checked against it, and other tokens change no more often than their state.
    state.origin.index = recovery_.request_number ? std::max(origin_.index, Index{report_.raft_index}) : Index{};
    out.append(R"(,"session":")").append(session::token_of(state)).append(R"(","transaction":)");
    if (state.aborted.empty()) {
      out += state.nesting.open() ? R"("open")" : R"("none")";
    } else {
      out += R"("aborted","reason":)";
      append_json_string(out, state.aborted);
    }
    if (state.pending) {
      session::State after = state;
      after.end_transaction();
      out.append(R"(,"session_after":")").append(session::token_of(after)).append("\"");
    }
    if (replay_context_ && session_.wall_ms() != 0 && !state.ticket.empty())
      out.append(R"(,"replay_context":")")
          .append(replay_context_->text(session_.wall_ms(), session_.row_choices()))
          .append("\"");
    if (report_.rolled_back) out += R"(,"rolled_back":true)";
    if (const std::optional<Error> why = cause())
      out.append(R"(,"cause":")").append(command::cause_name(*why)).append("\"");
    if (recovery_.request_number) {
      const store::Store* const store = around_.node.store_if_open();
      out.append(R"(,"request_number":)").append(std::to_string(*recovery_.request_number));
      out.append(R"(,"feature_version":)").append(std::to_string(recovery_.feature_version));
      out.append(R"(,"generation":)").append(std::to_string(generation_of(origin_)));
      out.append(R"(,"term":)").append(std::to_string(store != nullptr ? store->term().value : 0));
    }
    if (recovery_.edition != 0) out.append(R"(,"edition":)").append(std::to_string(recovery_.edition));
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
  const Recovery recovery_;
  const std::string first_ticket_;
  const Origin first_origin_, origin_;  // of the request's token, and of this node when the request arrived
  const bool was_pending_;
  const SteadyTime begun_;
  session::Session session_;
  Script script_;
  session::Report report_;
  std::optional<http::ReplayContext> replay_context_;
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
                    {auth::kRead, "execute"},
                    [&kept](http::Call& call) { handle(kept, call); },
                    {.any_thread = true, .any = true}});
  }

 private:
  static void handle(const Surroundings& around, http::Call& call) {
    call.exchange->effect = WriteEffect::None;
    const store::Store* const store = around.node.store_if_open();
    if (store == nullptr) {
      call.exchange->effect = relay::effect_of_refusal(call.exchange->request);
      return around.api.respond_error(*call.exchange, 503, "store not open");
    }
    if (!around.node.supports_sessions()) return around.api.respond_error(*call.exchange, 501, kNotYet);
    if (const std::optional<std::string>& header = call.exchange->request.min_index) {
      const Result<Index> index = http::parse_index(http::kMinIndex, *header);
      if (!index) return around.api.respond_error(*call.exchange, 400, index.error().text());
      call.target.parameters.options.min_index = std::max(*index, call.target.parameters.options.min_index);
    }
    const Result<Recovery> recovery = read_recovery(call, *store);
    if (!recovery) return around.api.respond_error(*call.exchange, 400, recovery.error().text());
    const Origin origin = origin_of(around.node, *store);
    around.api.identify(call, [&around, recovery = *recovery, origin](http::Call& known, const http::May& may) {
      Result<session::State> state = read_state(known.target.parameters);
      if (!state) return around.api.respond_error(*known.exchange, 400, state.error().text());
      // A refusal could not say what has become of an open transaction, or of an earlier attempt.
      const bool may_refuse = state->ticket.empty() && !known.target.parameters.close &&
                              !http::may_be_resend(recovery.idempotency_key, known.target.parameters);
      const auto session = std::make_shared<SessionCall>(around, known, session::widest_kind(may), *std::move(state),
                                                         recovery, origin);
      if (recovery.edition == 0 || recovery.edition == origin.edition || !may_refuse) return session->start();
      require_edition(around, known, may, recovery.edition, [session] { session->start(); });
    });
  }

  std::optional<Surroundings> around_;
};

}  // namespace

std::unique_ptr<Part> make_session() { return std::make_unique<SessionRoute>(); }

}  // namespace rq::services
