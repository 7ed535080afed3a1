// Invariants
//   1. report_.outcomes has one entry for each statement that was attempted; the next statement follows them.
//   2. From the start of a call to its end, either one thread runs the session or one request is in progress.
//   3. A statement that was meant for a transaction never runs outside of it: whatever ends a transaction without the
//      client's knowledge sets State::aborted.
#include "session/session.h"

#include <sqlite3.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/spill.h"
#include "command/counters.h"
#include "session/resend.h"
#include "sql/edition.h"

namespace rq::session {
namespace {

using Mode = Step::Mode;
using sql::Verb;

constexpr std::string_view kCommitted = "the transaction has already been committed";
constexpr std::string_view kInDoubt = "the outcome of COMMIT is unknown; retry COMMIT to find out";
constexpr std::size_t kTinyResult = 256;  // bytes: less than the Outcome that refers to it

Outcome error_outcome(int code, std::string message) {
  return {.result = {.error = command::StatementError{.code = code, .message = std::move(message)}}};
}

// A statement can also take effect and fail only to deliver its result.
bool stops(const command::StatementResult& result) { return result.error && !result.error->took_effect; }

// The outcomes of a step's own statements, up to the first error. An error in a setting, or of the request as a whole,
// becomes the error of the statement that was due.
std::vector<Outcome> outcomes_of(command::Outcome reply, const std::shared_ptr<Rope>& bytes, std::size_t settings) {
  std::vector<Outcome> outcomes;
  outcomes.reserve(reply.statements.size() + 2);  // take_whole() adds BEGIN and COMMIT
  for (std::size_t i = 0; i < reply.statements.size(); ++i) {
    const bool failed = stops(reply.statements[i]);
    if (i >= settings || failed) outcomes.push_back({.result = std::move(reply.statements[i]), .bytes = bytes});
    if (failed) return outcomes;
  }
  if (!reply.error.empty()) outcomes.push_back(error_outcome(reply.error_code, std::move(reply.error)));
  return outcomes;
}

bool tried_to_write(const command::StatementResult& result) {
  return result.error && (result.error->code & 0xff) == SQLITE_READONLY;
}

// Someone has stopped it on purpose, so it must not run again.
bool was_stopped(const command::StatementResult& result) {
  return result.error && (result.error->code & 0xff) == SQLITE_INTERRUPT;
}

bool sets_changes(const Statement& statement) {
  const Verb verb = statement.facts.verb;
  return statement.kind == Kind::Write && (verb == Verb::Insert || verb == Verb::Replace || verb == Verb::Update ||
                                           verb == Verb::Delete || verb == Verb::With);
}

}  // namespace

std::string_view code_name(const Error& failure) {
  if (failure.effect == WriteEffect::Unknown) return "OUTCOME_UNKNOWN";
  if (failure.effect == WriteEffect::Committed) return "TRANSACTION_COMMITTED";
  switch (failure.code) {
    case Errc::Busy:
    case Errc::Closed:
    case Errc::LeadershipLost:
    case Errc::LeaderNotFound:
    case Errc::NotLeader:
    case Errc::NotOpen:
    case Errc::NotReady:
    case Errc::TransferInProgress:
    case Errc::Unreachable:
    case Errc::TransactionLost:
    case Errc::TransactionTimeout:
    case Errc::StaleRead:
      return "SQLITE_BUSY";
    case Errc::Unauthorized:
      return "SQLITE_AUTH";
    case Errc::DisallowedPragma:
      return "BLOCKED";
    case Errc::TooLarge:
      return "RESPONSE_TOO_LARGE";
    case Errc::Timeout:
    case Errc::DeadlineExceeded:
    case Errc::Canceled:
      return "SQLITE_INTERRUPT";
    case Errc::NoSpace:
      return "SQLITE_FULL";
    default:
      return "SQLITE_ERROR";
  }
}

void report_if_lost(Outcome& outcome) {
  if (!outcome.bytes) return;
  command::Outcome own{.statements = {outcome.result}};
  own.spilled.append(*outcome.bytes, outcome.result.encoded.begin, outcome.result.encoded.size);
  command::report_lost_results(own);
  outcome.result = std::move(own.statements.front());
}

class Session::Call final : public SqlCall {
 public:
  explicit Call(Session& session) : session_(session), owner_(session.resume_) {}
  void done(SqlReply&& reply) override { session_.received(std::move(reply)); }
  [[nodiscard]] bool canceled() const override { return session_.client_.gone && session_.client_.gone(); }

 private:
  Session& session_;
  const Resume owner_;  // keeps the session alive
};

Session::Session(Backend& backend, Client client, State state)
    : backend_(backend), client_(std::move(client)), state_(std::move(state)),
      unused_secret_(client_.transaction_secret), resent_ticket_(client_.may_resend ? state_.ticket : std::string()) {}

// ---- from step to step

Session::Progress Session::run(std::span<const Statement> statements, std::uint32_t format, OnError on_error,
                               Resume resume) {
  return start(Task::Run, statements, format, on_error, std::move(resume));
}

Session::Progress Session::describe(const Statement& statement, std::uint32_t format, Resume resume) {
  return start(Task::Describe, {&statement, 1}, format, OnError::Stop, std::move(resume));
}

Session::Progress Session::check(Resume resume) { return start(Task::Check, {}, 0, OnError::Stop, std::move(resume)); }

Session::Progress Session::close(Resume resume) { return start(Task::Close, {}, 0, OnError::Stop, std::move(resume)); }

Session::Progress Session::start(Task task, std::span<const Statement> statements, std::uint32_t format,
                                 OnError on_error, Resume resume) {
  RQ_ASSERT(!resume_);
  task_ = task;
  statements_ = statements;
  format_ = format;
  on_error_ = on_error;
  resume_ = std::move(resume);
  report_ = {};
  report_.outcomes.reserve(statements.size());
  stopped_ = began_ = false;
  rolls_back_ = task == Task::Close;
  const Progress progress = proceed();
  if (progress == Progress::Finished) resume_ = nullptr;
  return progress;
}

Session::Progress Session::proceed() {
  while (std::optional<Step> step = next_step()) {
    step_ = *std::move(step);
    if (step_.mode == Mode::Local)
      answer_locally();
    else if (send() == Progress::Waiting)
      return Progress::Waiting;
  }
  return Progress::Finished;
}

Situation Session::situation() const {
  return {.state = state_,
          .permission = client_.permission,
          .supports_sessions = backend_.supports_sessions(),
          .retry = retry_,
          .is_driver = client_.options.numbered,
          .has_row_locks = state_.pending && backend_.has_row_locks(),
          .has_grants = client_.permission == pb::Request::EXECUTE && backend_.may_read(client_.routing.credentials)};
}

std::optional<Step> Session::next_step() {
  if (!state_.nesting.open() && !state_.ticket.empty()) return plan_rollback(situation());  // its SAVEPOINT failed
  if (task_ == Task::Check && !std::exchange(stopped_, true) && !state_.ticket.empty() && state_.aborted.empty())
    return plan_check(situation());
  if (!stopped_ && !rest().empty()) {
    if (task_ == Task::Describe) return plan_description(situation(), rest().front());
    if (statements_.size() > 1 && sql::sets_edition(rest().front().facts))
      return Step{.error = command::StatementError{.code = SQLITE_ERROR, .message = sql::kEditionNotAlone}};
    if (rest().front().kind == Kind::Begin && !state_.aborted.empty()) {
      if (!state_.ticket.empty() && state_.aborted == kCommitted) {
        Step question = plan(situation(), rest());  // only for its final rowid
        question.count = 0;
        return question;
      }
      if (!state_.ticket.empty()) return plan_rollback(situation());  // it may still hold the write lock
      state_.end_transaction();
    }
    return plan(situation(), rest());
  }
  if (!std::exchange(rolls_back_, false) || !state_.nesting.open()) return std::nullopt;
  report_.rolled_back = report_.rolled_back || state_.aborted.empty();
  if (!state_.ticket.empty() && (state_.aborted.empty() || task_ == Task::Close)) return plan_rollback(situation());
  state_.end_transaction();
  return std::nullopt;
}

pb::Request Session::request_of(Step& step, std::uint32_t format) const {
  pb::Request request = std::move(step.request);
  request.set_render(format);
  request.set_level(state_.pending ? pb::Request::LINEARIZABLE : client_.level);
  request.set_db_timeout_ns(client_.db_timeout.count());
  pb::Session& session = *request.mutable_session();
  command::put(state_.counters, *session.mutable_counters());
  session.MergeFrom(state_.options);
  return request;
}

std::optional<pb::Request> Session::streamable(const Statement& statement, std::uint32_t format) const {
  if (statement.kind != Kind::Read) return std::nullopt;
  Step step = plan(situation(), {&statement, 1});
  if (step.mode != Mode::Autocommit || step.settings != 0) return std::nullopt;
  return request_of(step, format);
}

bool Session::may_have_ended_before() const {
  if (step_.asks) return true;
  if (resent_ticket_.empty() || step_.ticket != resent_ticket_) return false;
  return step_.mode == Mode::End || may_end_transaction(rest(), &state_.nesting);
}

// Adds what the leader needs to recognize a duplicate, or a request that is too old.
void Session::identify(SqlCall& call) {
  if (step_.mode == Mode::Begin) {
    call.transaction.secret = std::exchange(unused_secret_, {});
    state_.next_step = 1;
  }
  if (call.transaction.secret.empty()) call.options.term = {};
  if (!client_.options.numbered) state_.next_step = 0;
  if (step_.count != 0) call.options.step = state_.next_step;
  pb::Session& session = *call.request.mutable_session();
  session.set_replayable(!call.transaction.secret.empty());
  if (!seed_.empty() && (step_.mode == Mode::Begin || step_.mode == Mode::Inside)) {
    session.set_seed(seed_ + std::to_string(report_.outcomes.size()));
    session.set_wall_ms(wall_ms_);
    if (!replayed_choices_.empty()) session.set_row_choices(replayed_choices_);
  }
  const bool may_be_stale = call.request.level() == pb::Request::NONE || call.request.level() == pb::Request::AUTO;
  if (step_.mode != Mode::End && (session.writes() || !may_be_stale || step_.mode != Mode::Autocommit))
    session.set_edition(client_.edition);
  // A second VACUUM does no harm, and it cannot share a transaction with its record.
  if (client_.once_of && session.writes() && step_.mode == Mode::Autocommit &&
      rest().front().facts.verb != Verb::Vacuum) {
    *call.request.mutable_once() = client_.once_of(call.request);
    session.set_since(client_.since.value);
  }
  if (call.request.kind() != pb::Request::QUERY && std::exchange(used_relay_id_, true)) call.routing.relayed.id = 0;
}

Session::Progress Session::send() {
  const auto call = std::make_shared<Call>(*this);
  call->request = request_of(step_, format_);
  call->routing = client_.routing;
  call->options = client_.options;
  call->net_thread = client_.net_thread;
  call->transaction = {.ticket = step_.ticket, .counters = state_.counters};
  call->may_be_resent = may_have_ended_before();
  call->asks = step_.asks;
  identify(*call);
  meeting_.arrange();
  backend_.sql(call);
  if (!meeting_.is_second()) return Progress::Waiting;
  take_reply();
  return Progress::Finished;
}

void Session::received(SqlReply&& reply) {
  reply_ = std::move(reply);
  const command::Outcome& outcome = reply_.outcome;
  const std::size_t size = outcome.results.size() + reply_.rendered.size();
  const bool first = !results_ && reply_.rendered.empty();
  const bool small = size <= kTinyResult || (!lost_results_ && appended_ + size < spill_options().chunk_bytes);
  if (first || (small && outcome.spilled.empty())) {
    keep_results(Keep::InMemory);
    return reply_ready();
  }
  post_spill_io([this, owner = resume_] {
    keep_results(Keep::MayBlock);
    reply_ready();
  });
}

// Moves the bytes of reply_ to the end of results_.
void Session::keep_results(Keep keep) {
  command::Outcome& outcome = reply_.outcome;
  if (!reply_.rendered.empty() && client_.read_legacy)
    outcome = client_.read_legacy(std::exchange(reply_.rendered, {}));
  Rope bytes = command::take_results(outcome);
  if (!results_) {
    results_ = std::make_shared<Rope>(std::move(bytes));
    return;
  }
  for (command::StatementResult& statement : outcome.statements)
    for (command::Span* span : {&statement.encoded, &statement.columns, &statement.all_rows})
      span->begin += results_->size();
  if (keep == Keep::InMemory) {
    appended_ += bytes.size();
    results_->append(bytes);
  } else {
    appended_ = 0;
    lost_results_ = !results_->store(bytes);
  }
}

void Session::reply_ready() {
  if (!meeting_.is_second()) return;
  client_.on_net_thread([this, resume = resume_] {
    take_reply();
    if (proceed() == Progress::Waiting) return;
    resume_ = nullptr;
    resume();
  });
}

// ---- what a step did

// Appends the outcome of the next statement, and follows its effect on the connection.
void Session::record(Outcome&& outcome) {
  const Statement& statement = rest().front();
  const bool was_open = state_.nesting.open();
  if (task_ == Task::Run) state_.conflicted = false;
  if (task_ == Task::Run && !outcome.failure && !stops(outcome.result)) {
    // In a transaction SQLite ignores foreign_keys, and the transaction itself keeps defer_foreign_keys.
    const bool of_transaction = sql::same_name(statement.facts.pragma_name, "foreign_keys") ||
                                sql::same_name(statement.facts.pragma_name, "defer_foreign_keys");
    if (statement.kind == Kind::Tuning || (statement.kind == Kind::Setting && !(was_open && of_transaction)))
      state_.set(statement);
    state_.follow(statement);
    if (was_open != state_.nesting.open()) began_ = !was_open;
  }
  if (outcome.failed()) {
    const bool unavailable = outcome.failure && outcome.failure->code != Errc::DisallowedPragma &&
                             state_.aborted.empty();
    stopped_ = stopped_ || on_error_ != OnError::Continue || unavailable;
    rolls_back_ = on_error_ == OnError::Rollback && began_;
  }
  report_.outcomes.push_back(std::move(outcome));
}

void Session::abort(std::string reason) {
  state_.ticket.clear();
  state_.pending.reset();
  state_.aborted = std::move(reason);
}

void Session::answer_locally() {
  const bool ends_aborted = !state_.aborted.empty() && state_.nesting.commits(rest().front());
  record({.result = {.error = std::move(step_.error)}});
  if (ends_aborted) state_.end_transaction();
}

void Session::take_reply() {
  retry_ = Retry::None;
  SqlReply reply = std::exchange(reply_, {});
  if (task_ == Task::Check) {
    if (!reply.failure || !command::ends_transaction(reply.failure->code)) return;
    if (reply.failure->effect == WriteEffect::None) return lose(*reply.failure);
    state_.aborted = reply.failure->text();
    return;
  }
  if (step_.count == 0) {  // nobody else has the ticket: at worst it times out
    if (reply.failure && reply.failure->effect != WriteEffect::None) report_.rolled_back = false;
    if (!reply.failure) state_.counters = reply.transaction.counters;  // a concurrent one withholds the rowid until now
    report_.before_rollback = std::move(reply.failure);
    return state_.end_transaction();
  }
  if (reply.failure) return take_failure(*reply.failure);
  if (step_.asks) state_.counters = reply.transaction.counters;
  if (step_.asks && !state_.nesting.commits(rest().front())) return take_earlier_commit();
  if (!reply.rendered.empty()) return take_failure({Errc::Internal, "the leader's response has no statement results"});
  resent_ticket_.clear();
  if (state_.next_step != 0) ++state_.next_step;
  if (reply.outcome.wall_ms != 0) wall_ms_ = reply.outcome.wall_ms;
  row_choices_ += reply.outcome.row_choices;
  report_.raft_index = std::max(report_.raft_index, reply.outcome.raft_index);
  const std::optional<command::Counters> counters = reply.outcome.counters;
  std::vector<Outcome> outcomes = outcomes_of(std::move(reply.outcome), results_, step_.settings);
  if (step_.may_write && !outcomes.empty() && tried_to_write(outcomes.back().result)) {
    retry_ = Retry::AsWrite;
    return;
  }
  if (step_.mode == Mode::Whole) return take_whole(std::move(outcomes), counters);
  if (rest().front().kind == Kind::Begin && step_.mode == Mode::Begin) outcomes.insert(outcomes.begin(), Outcome());
  if (outcomes.empty()) outcomes.push_back(error_outcome(SQLITE_ERROR, "the node returned no result"));
  if (step_.mode == Mode::Autocommit) return take_autocommit(std::move(outcomes), counters);
  state_.counters = reply.transaction.counters;
  if (step_.mode != Mode::Wrapped) return take_interactive(std::move(outcomes), std::move(reply.transaction.ticket));
  const bool commit_failed = outcomes.size() > 1 && stops(outcomes[1].result);
  record(std::move(outcomes[commit_failed ? 1 : 0]));
}

void Session::take_failure(const Error& error) {
  if (state_.pending && step_.mode == Mode::Begin) {  // after a mere refusal it is still pending
    state_.next_step = 0;
    if (error.effect != WriteEffect::None)
      abort(error.text());
    else if (command::ends_transaction(error.code))
      lose(error);
  }
  if (step_.mode != Mode::Inside && step_.mode != Mode::End) {
    // Each write of the request may have been committed, not only the first.
    const bool all = step_.mode == Mode::Autocommit && error.effect != WriteEffect::None;
    for (std::size_t i = all ? step_.count : 1; i > 0; --i) record({.failure = error});
    return;
  }
  if (error.effect != WriteEffect::None) return take_doubt(error);
  // Even if it has not reached the leader, nobody will commit the transaction. After Busy another request still may.
  if (step_.mode == Mode::End && rest().front().kind == Kind::Rollback && error.code != Errc::Busy) {
    report_.before_rollback = error;
    return record({});
  }
  if (!command::ends_transaction(error.code)) return record({.failure = error});
  if (error.code == Errc::TransactionConflict) return take_conflict(error);
  lose(step_.asks && state_.aborted != kInDoubt ? without_effect(error.code, state_.aborted) : error);
  record({.failure = report_.lost});
}

// A request that does not end the transaction cannot be a resend of the one that committed it.
void Session::take_earlier_commit() {
  if (client_.ends_later || may_end_transaction(rest(), &state_.nesting))
    return take_failure({Errc::TransactionLost, std::string(kCommitted), WriteEffect::Committed});
  state_.aborted = kCommitted;
  record(error_outcome(SQLITE_ABORT, state_.aborted + ": this statement was not executed"));
}

// The transaction may have been committed. The state keeps its ticket, so that the next statement asks again.
void Session::take_doubt(const Error& error) {
  const bool settled = command::ends_transaction(error.code) && state_.nesting.ends(rest().front());
  record({.failure = error});
  stopped_ = true;
  if (settled) return state_.end_transaction();
  report_.lost = error;
  state_.aborted = error.effect == WriteEffect::Committed ? kCommitted : kInDoubt;
}

// Clients expect it, so it is an ordinary error of the statement, and their connection stays usable.
void Session::take_conflict(const Error& error) {
  report_.rolled_back = true;
  record(error_outcome(SQLITE_BUSY_SNAPSHOT, error.text()));
  if (step_.mode != Mode::End) return abort("the transaction was rolled back after a conflict");
  state_.end_transaction();
  state_.conflicted = true;
}

void Session::lose(const Error& error) {
  RQ_ASSERT(error.effect == WriteEffect::None);
  report_.lost = error;
  report_.rolled_back = true;
  abort(error.text());
}

void Session::take_autocommit(std::vector<Outcome>&& outcomes, const std::optional<command::Counters>& counters) {
  if (rest().front().facts.verb != Verb::Pragma && task_ == Task::Run && !state_.pending) state_.end_deferral();
  const std::size_t from = report_.outcomes.size();
  outcomes.resize(std::min(outcomes.size(), step_.count));
  for (Outcome& outcome : outcomes) record(std::move(outcome));
  if (task_ == Task::Run) count(counters, from);
}

// The node ran the body of the transaction; its first statement and its last have no result of their own.
void Session::take_whole(std::vector<Outcome>&& outcomes, const std::optional<command::Counters>& counters) {
  const bool failed = !outcomes.empty() && stops(outcomes.back().result);
  const bool can_replay = failed && step_.count <= kStatementsPerRequest && !was_stopped(outcomes.back().result);
  if (can_replay && on_error_ != OnError::Rollback) {
    retry_ = Retry::Interactive;
    return;
  }
  if (rest().front().kind == Kind::Begin) outcomes.insert(outcomes.begin(), Outcome());
  if (failed && !outcomes.back().bytes) {  // the request as a whole, at its commit
    Outcome commit = std::move(outcomes.back());
    outcomes.pop_back();
    outcomes.resize(step_.count - 1);
    outcomes.push_back(std::move(commit));
  } else if (!failed) {
    outcomes.resize(step_.count);
  }
  const std::size_t from = report_.outcomes.size();
  for (Outcome& outcome : outcomes) record(std::move(outcome));
  count(counters, from);
  if (!failed) return;
  report_.rolled_back = true;
  if (state_.nesting.open()) abort("the transaction was rolled back after a statement failed");
}

void Session::take_interactive(std::vector<Outcome>&& outcomes, std::string ticket) {
  outcomes.resize(std::min(outcomes.size(), step_.count));
  state_.ticket = std::move(ticket);
  state_.pending.reset();
  state_.aborted.clear();
  if (step_.only_locks && !state_.ticket.empty() && !outcomes.front().failed()) return;
  for (Outcome& outcome : outcomes) record(std::move(outcome));
  if (!state_.nesting.open() || !state_.ticket.empty()) return;
  // ON CONFLICT ROLLBACK, or a COMMIT that was refused for good.
  report_.rolled_back = true;
  began_ = false;
  const std::optional<command::StatementError>& error = report_.outcomes.back().result.error;
  if (client_.sees_autocommit || step_.mode == Mode::End) return state_.end_transaction();
  abort("the transaction was rolled back after a statement failed" + (error ? " (" + error->message + ")" : ""));
}

// Before apply rules 6 the log does not report counters. The results then give all but the changes made by triggers.
void Session::count(const std::optional<command::Counters>& counters, std::size_t first) {
  if (counters) {
    state_.counters = *counters;
    return;
  }
  for (std::size_t i = first; i < report_.outcomes.size(); ++i) {
    const command::StatementResult& result = report_.outcomes[i].result;
    if (!sets_changes(statements_[i]) || (result.error && result.error->compiling)) continue;
    state_.counters.last_insert_rowid = result.rowid.value_or(state_.counters.last_insert_rowid);
    state_.counters.changes = result.affected;
    state_.counters.total_changes += result.affected;
  }
}

}  // namespace rq::session
