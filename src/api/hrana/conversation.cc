// Invariants
//   1. outcomes() has one entry for each step that was dealt with; the next step follows them.
//   2. Between start() and done_ either one thread runs the conversation, or the session is waiting for the node.
#include "hrana/conversation.h"

#include <algorithm>
#include <utility>

#include "command/render.h"
#include "hrana/results.h"
#include "sql/edition.h"

namespace rq::hrana {
namespace {

using session::OnError;
using Went = Outcome::Went;

constexpr std::string_view kNotStored =
    R"({"message":"no SQL text is stored under this sql_id","code":"SQL_NOT_FOUND"})";

constexpr std::string_view kAbandonedSavepoint =
    R"({"message":"SAVEPOINT cannot begin a transaction with this client, because it closes its stream in the same )"
    R"(request; send BEGIN first","code":"SQLITE_ERROR"})";

// How the Rust client, and Python's on top of it, sends every statement but BEGIN outside of a transaction. After a
// SAVEPOINT it would believe in a transaction that `close` has ended, and its next writes could not be rolled back.
bool asks_state_and_closes(const std::vector<Request>& requests) {
  return requests.size() == 3 && requests[1].type == Request::Type::GetAutocommit &&
         requests[2].type == Request::Type::Close;
}

bool has_steps(Request::Type type) { return type == Request::Type::Execute || type == Request::Type::Batch; }

Outcome outcome_of(session::Outcome&& executed, bool want_rows) {
  if (executed.failure) return {.went = Went::Failed, .json = json_of(*executed.failure)};
  if (executed.result.error) return {.went = Went::Failed, .json = error_json(*executed.result.error)};
  return {.went = Went::Well, .executed = std::move(executed), .rows = want_rows ? WantRows::Yes : WantRows::No};
}

void append_statement_result(Rope& out, const Outcome& outcome) {
  if (outcome.executed.bytes)
    append_result(out, *outcome.executed.bytes, outcome.executed.result, outcome.rows);
  else
    out.append(kNoResult);
}

session::Client client_of(Caller&& caller) {
  return {.permission = caller.kind,
          .routing = {.timeout = kPatience,
                      .credentials = std::move(caller.credentials),
                      .relay = caller.relay,
                      .relayed = caller.relayed},
          .sees_autocommit = caller.version >= 3,
          .may_resend = caller.may_resend,
          .ends_later = caller.ends_later,
          .net_thread = caller.net_thread,
          .on_net_thread = std::move(caller.on_net_thread),
          .gone = std::move(caller.gone),
          .read_legacy = read_legacy_reply};
}

}  // namespace

std::string json_of(const Error& error) { return error_json(error.text(), session::code_name(error), error.effect); }

std::optional<std::string> reserve_for_stored_sql(MemoryBudget::Reservation& memory, std::size_t bytes) {
  if (bytes <= kUnreservedBytes) return std::nullopt;
  if (memory.bytes() == 0) memory = {process_budget(), MemoryBudget::Use::Work};
  if (memory.try_resize(std::max(memory.bytes(), request_cost(bytes)))) return std::nullopt;
  const Error error = process_budget().refuse(request_cost(bytes));
  return error_json(error.text(), error.code == Errc::Busy ? "SQLITE_BUSY" : "SQLITE_TOOBIG");
}

// ---- responses

const std::string* error_of(const Answer& answer) {
  const bool failed = answer.type != Request::Type::Batch && answer.outcomes.front().went == Went::Failed;
  return failed ? &answer.outcomes.front().json : nullptr;
}

void append_result(Rope& out, const Answer& answer) {
  if (answer.type != Request::Type::Batch) return append_statement_result(out, answer.outcomes.front());
  out.append("{\"step_results\":[");
  for (const Outcome& step : answer.outcomes) {
    if (&step != &answer.outcomes.front()) out.append(",");
    if (step.went == Went::Well)
      append_statement_result(out, step);
    else
      out.append("null");
  }
  out.append("],\"step_errors\":[");
  for (const Outcome& step : answer.outcomes) {
    if (&step != &answer.outcomes.front()) out.append(",");
    out.append(step.went == Went::Failed ? std::string_view(step.json) : "null");
  }
  out.append("]}");
}

void append_response(Rope& out, const Answer& answer) {
  out.append("{\"type\":\"");
  out.append(kRequestNames[static_cast<std::size_t>(answer.type)]);
  out.append("\"");
  if (has_steps(answer.type) || answer.type == Request::Type::Describe) {
    out.append(",\"result\":");
    append_result(out, answer);
  } else if (answer.type == Request::Type::GetAutocommit) {
    out.append(",\"is_autocommit\":");
    out.append(answer.outcomes.front().json);
  }
  out.append("}");
}

// ---- from request to request

Conversation::Conversation(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                           Done done)
    : takes_pieces_(caller.takes_pieces), resent_by_relay_(caller.relayed.resent),
      session_(backend, client_of(std::move(caller)), std::move(stream.session)), requests_(std::move(requests)),
      done_(std::move(done)) {
  ended_.stream.texts = std::move(stream.texts);
}

void Conversation::start(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                         Done done) {
  const std::shared_ptr<Conversation> conversation(
      new Conversation(backend, std::move(caller), std::move(stream), std::move(requests), std::move(done)));
  conversation->go_on();
}

void Conversation::go_on() {
  while (at_ < requests_.size() && !ended_.lost)
    if (advance() == Progress::Waiting) return;
  if (session_.lost_results()) report_lost_results();
  ended_.stream.session = std::move(session_.state());
  std::exchange(done_, nullptr)(std::move(ended_));
}

void Conversation::report_lost_results() {
  for (Answer& answer : ended_.answers) {
    if (answer.type == Request::Type::Sequence) continue;  // its response has no results
    for (Outcome& outcome : answer.outcomes) {
      session::report_if_lost(outcome.executed);
      if (outcome.executed.failed()) outcome = outcome_of(std::move(outcome.executed), /*want_rows=*/false);
    }
  }
}

session::Session::Resume Conversation::resume() {
  return [self = shared_from_this()] {
    self->take_report();
    self->go_on();
  };
}

Conversation::Progress Conversation::called(Progress progress) {
  if (progress == Progress::Finished) take_report();
  return progress;
}

void Conversation::begin_request() {
  begun_ = true;
  ended_.answers.push_back({.type = current().type, .outcomes = {}});
  texts_.clear();
  if (const auto refusal = reserve_for_stored_sql(memory_, stream().texts.bytes_used_by(current()))) {
    outcomes().resize(has_steps(current().type) ? current().steps.size() : 1, {.went = Went::Failed, .json = *refusal});
    return;
  }
  for (Step& step : current().steps) {
    Text& text = texts_.emplace_back(examined(step.statement.sql));
    if (current().steps.size() > 1 && sql::sets_edition(text.statement.facts))
      text.refusal = error_json(sql::kEditionNotAlone, "SQLITE_ERROR");
    if (!text.refusal.empty()) continue;
    auto arguments = arguments_of(text, step.statement);
    if (arguments)
      step.statement.parameters = *std::move(arguments);
    else
      text.refusal = error_json(arguments.error().text(), "ARGS_INVALID");
    text.statement.parameters = &step.statement.parameters;
  }
  if (texts_.size() == 1 && texts_.front().statement.kind == session::Kind::Savepoint &&
      !session_.state().nesting.open() && asks_state_and_closes(requests_))
    texts_.front().refusal = kAbandonedSavepoint;
}

Conversation::Progress Conversation::advance() {
  if (!begun_) begin_request();
  const Request& request = current();
  if (outcomes().size() >= (has_steps(request.type) ? request.steps.size() : 1)) {
    begun_ = false;
    ++at_;
    return Progress::Finished;
  }
  if (ended_.closed) return failed(error_json("the stream was closed", "STREAM_CLOSED"));
  switch (request.type) {
    case Request::Type::Execute:
    case Request::Type::Batch:
      return run_steps();
    case Request::Type::Sequence:
      return run_script();
    case Request::Type::Describe:
      return describe();
    case Request::Type::StoreSql:
      return store_sql();
    case Request::Type::CloseSql:
      stream().texts.erase(*request.sql.id);
      return well();
    case Request::Type::GetAutocommit:
      return well(session_.state().nesting.open() ? "false" : "true");
    case Request::Type::Close:
      ended_.closed = true;
      return called(session_.close(resume()));
  }
  return Progress::Finished;
}

Conversation::Progress Conversation::well(std::string json) {
  outcomes().push_back({.went = Went::Well, .json = std::move(json)});
  return Progress::Finished;
}

Conversation::Progress Conversation::failed(std::string error) {
  outcomes().push_back({.went = Went::Failed, .json = std::move(error)});
  return Progress::Finished;
}

// ---- stored texts

Text Conversation::examined(const Sql& sql) const {
  const std::string* const text = stream().texts.text_of(sql);
  return text != nullptr ? examine(*text) : Text{.refusal = std::string(kNotStored)};
}

Conversation::Progress Conversation::store_sql() {
  Sql& sql = current().sql;
  if (!stream().texts.has_room(*sql.id, *sql.text))
    return failed(error_json("too much stored SQL: a stream can store at most " + std::to_string(kTextsMax) +
                                 " SQL texts of " + std::to_string(kTextBytesMax) + " bytes",
                             "SQL_STORE_TOO_LARGE"));
  stream().texts.put(*sql.id, *std::move(sql.text));
  return well();
}

// ---- statements

Conversation::Progress Conversation::run_steps() {
  const std::vector<Step>& steps = current().steps;
  const std::size_t first = outcomes().size();
  const session::Nesting& nesting = session_.state().nesting;
  if (!holds(steps[first].condition, outcomes(), !nesting.open())) {
    outcomes().push_back({});
    return Progress::Finished;
  }
  if (!texts_[first].refusal.empty()) return failed(texts_[first].refusal);
  chain_ = chain_at(steps, texts_, first, nesting);
  statements_.clear();
  for (std::size_t i = first; i < first + chain_.count; ++i) statements_.push_back(texts_[i].statement);
  const bool in_pieces = takes_pieces_ && steps.size() == 1 && steps.front().statement.want_rows &&
                         session_.streamable(statements_.front(), command::kHrana);
  return called(session_.run(statements_, in_pieces ? kInPieces : command::kHrana,
                             chain_.guarded ? OnError::Rollback : OnError::Stop, resume()));
}

Conversation::Progress Conversation::run_script() {
  const std::string* const script = stream().texts.text_of(current().sql);
  if (script == nullptr) return failed(std::string(kNotStored));
  const bool closes = at_ + 1 < requests_.size() && requests_[at_ + 1].type == Request::Type::Close;
  if (const Result<> room = closes ? Result<>() : session::reserve_for_script(*script, script_memory_); !room)
    return failed(room.error().text());
  session::Nesting nesting;
  statements_ = closes ? session::split_merging_inserts(*script, nesting) : session::split(*script);
  return called(session_.run(statements_, command::kHrana, closes ? OnError::Rollback : OnError::Stop, resume()));
}

Conversation::Progress Conversation::describe() {
  const Text text = examined(current().sql);
  if (!text.refusal.empty()) return failed(text.refusal);
  statements_.assign(1, text.statement);
  return called(session_.describe(statements_.front(), command::kHrana, resume()));
}

void Conversation::take_report() {
  session::Report report = session_.take_report();
  ended_.lost = std::move(report.lost);
  // The first attempt may have got further, so the later statements must neither run nor be reported as failed.
  if (resent_by_relay_ && !report.outcomes.empty() && report.outcomes.back().effect() == WriteEffect::Unknown)
    ended_.lost = report.outcomes.back().failure;
  if (!has_steps(current().type)) {  // one outcome: that of the last statement
    outcomes().push_back(outcome_of(report.outcomes.empty() ? session::Outcome() : std::move(report.outcomes.back()),
                                    /*want_rows=*/true));
    return;
  }
  const std::size_t end = outcomes().size() + chain_.count;
  for (session::Outcome& executed : report.outcomes)
    outcomes().push_back(outcome_of(std::move(executed), current().steps[outcomes().size()].statement.want_rows));
  if (outcomes().back().executed.result.more) ended_.rest = session_.streamable(statements_.front(), command::kHrana);
  outcomes().resize(end);
  // The session has done what the client's ROLLBACK is for.
  if (chain_.guarded && report.rolled_back) well();
}

}  // namespace rq::hrana
