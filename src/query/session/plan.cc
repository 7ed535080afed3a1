#include "session/plan.h"

#include <sqlite3.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "command/transaction.h"
#include "sql/captured_tables.h"
#include "sql/tuning.h"

namespace rq::session {
namespace {

using Mode = Step::Mode;
using Statements = std::span<const Statement>;
using command::Transaction;
using sql::Verb;

constexpr std::size_t kBytesPerRequest = std::size_t{1} << 20;
constexpr std::string_view kNoOperation = ";";
constexpr std::string_view kTrialSavepoint = "rqlite_trial";

Step local_error(int code, std::string message) {
  return {.error = command::StatementError{.code = code, .message = std::move(message)}};
}

bool is_pragma(const Statement& statement, std::string_view name) {
  return statement.facts.verb == Verb::Pragma && !statement.facts.explain &&
         sql::same_name(statement.facts.pragma_name, name);
}

bool any_mentions_pragma(Statements statements) {
  return std::ranges::any_of(statements, [](const Statement& one) { return mentions(one, "pragma"); });
}

bool any_is(Kind kind, Statements statements) {
  return std::ranges::find(statements, kind, &Statement::kind) != statements.end();
}

bool all_are(Kind kind, Statements statements) {
  return std::ranges::all_of(statements, [kind](const Statement& one) { return one.kind == kind; });
}

// Before apply rules 6 only an interactive transaction has counters of its own.
bool needs_interactive(const Situation& situation, const Statement& statement) {
  if (situation.supports_sessions) return false;
  std::string text = lower_case(statement.facts.text);
  std::erase_if(text, [](char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; });
  return text.find("last_insert_rowid()") != std::string::npos || text.find("changes()") != std::string::npos;
}

sql::Begin mode_of(const Statement& statement) {
  return sql::begin_of(statement.facts.text).value_or(sql::Begin::Deferred);
}

bool violates_query_only(const State& state, const Statement& statement) {
  if (!state.query_only) return false;
  const sql::Begin mode = mode_of(statement);
  return statement.kind == Kind::Write || mode == sql::Begin::Immediate || mode == sql::Begin::Exclusive;
}

// Whether it can follow other statements in a request. The node refuses a whole request for a disallowed PRAGMA.
bool can_follow(const State& state, const Statement& statement) {
  const bool disallowed = statement.kind == Kind::Write && statement.facts.verb == Verb::Pragma &&
                          (sql::examine(statement.facts.text) & sql::kPragmaDisallowed) != 0;
  return !disallowed && !is_pragma(statement, "query_only") && !is_pragma(statement, "migration_timeout") &&
         !violates_query_only(state, statement);
}

// What the node runs for a statement.
std::string text_of(const State& state, const Statement& statement, bool in_transaction) {
  const sql::StatementFacts& facts = statement.facts;
  if (statement.kind == Kind::Tuning) {
    const std::string answer = sql::tuning_answer(facts.pragma_name, facts.pragma_value).value_or("");
    return answer.empty() ? std::string(kNoOperation) : answer;
  }
  if (statement.kind == Kind::Begin) return "BEGIN";  // SQLite does not know READONLY and CONCURRENT
  if (is_pragma(statement, "query_only") && facts.pragma_form == sql::PragmaForm::Read)
    return state.query_only ? "SELECT 1 AS query_only" : "SELECT 0 AS query_only";
  if (is_pragma(statement, "migration_timeout") && facts.pragma_form == sql::PragmaForm::Read)
    return "SELECT " + std::to_string(state.options.migration_timeout_ms()) + " AS migration_timeout";
  const std::uint32_t busy_timeout_ms = state.options.busy_timeout_ms();
  if (is_pragma(statement, "busy_timeout") && facts.pragma_form == sql::PragmaForm::Read && busy_timeout_ms != 0)
    return "SELECT " + std::to_string(busy_timeout_ms) + " AS timeout";
  if (in_transaction && statement.kind == Kind::Setting && is_pragma(statement, "foreign_keys") &&
      !statement.may_switch_foreign_keys)
    return std::string(kNoOperation);  // the node would honor it at the start of a transaction
  std::string text(facts.text);
  if (statement.locking != Locking::None) erase_locking_clauses(text);
  return text;
}

void add(Step& step, const State& state, Statements statements) {
  for (const Statement& statement : statements) {
    pb::Statement& added = *step.request.add_statements();
    added.set_sql(text_of(state, statement, step.mode != Mode::Autocommit));
    if (statement.locking != Locking::None) step.request.mutable_session()->set_locks(true);
    if (statement.locking != Locking::None && (step.mode == Mode::Begin || step.mode == Mode::Inside))
      *added.mutable_locking() = locking_details(statement.facts.text);
    if (statement.parameters != nullptr) *added.mutable_parameters() = *statement.parameters;
    if (!statement.packed_parameters.empty()) added.mutable_packed_parameters()->assign(statement.packed_parameters);
  }
}

// A read connection runs it as a PRAGMA, so a node must see it as one in a request that may only read.
void add(Step& step, const Setting& setting) {
  pb::Statement& added = *step.request.add_statements();
  added.set_sql(setting.sql);
  if (step.request.kind() == pb::Request::QUERY || setting.word.empty()) return;
  added.mutable_setting()->set_name(setting.name);
  added.mutable_setting()->set_value(setting.word);
}

// A request that runs `statements` under the session's settings, which end with the request.
Step request_for(Mode mode, const Situation& situation, Statements statements) {
  const bool queries = (mode == Mode::Autocommit || mode == Mode::Whole) && situation.retry != Retry::AsWrite &&
                       !any_is(Kind::Write, statements);
  const bool all_settings = !queries || any_mentions_pragma(statements);
  Step step{.mode = mode};
  // A QUERY is retried when the leader is lost.
  const bool narrowed = queries && situation.permission == pb::Request::REQUEST;
  step.request.set_kind(narrowed ? pb::Request::QUERY : situation.permission);
  step.may_write = narrowed && !situation.state.query_only && situation.supports_sessions &&
                   all_are(Kind::Read, statements);
  step.request.mutable_session()->set_writes(!queries);
  // VACUUM must be alone in its request.
  if (statements.size() != 1 || statements.front().facts.verb != Verb::Vacuum || mode != Mode::Autocommit)
    for (const Setting& setting : situation.state.settings)
      if (all_settings || affects_queries(setting.name)) add(step, setting);
  if (mode == Mode::Begin && situation.state.pending)
    for (const std::string& name : *situation.state.pending)
      step.request.add_statements()->set_sql("SAVEPOINT " + sql::quoted_name(name));
  step.settings = static_cast<std::size_t>(step.request.statements_size());
  add(step, situation.state, statements);
  return step;
}

// The first statement and those after it that `accepts` takes, within the limits of a request.
template <class Accepts>
Statements leading(Statements statements, Accepts accepts) {
  std::size_t count = 1;
  std::size_t bytes = statements.front().facts.text.size();
  while (count < std::min(statements.size(), kStatementsPerRequest) && bytes < kBytesPerRequest &&
         accepts(statements[count]))
    bytes += statements[count++].facts.text.size();
  return statements.first(count);
}

// Up to the end of the transaction, which goes alone: if its response is lost, it can be sent again.
Statements until_end(const State& state, Statements statements) {
  if (!can_follow(state, statements.front())) return statements.first(1);
  Nesting nesting = state.nesting;
  nesting.apply(statements.front());
  return leading(statements, [&](const Statement& statement) {
    if (nesting.ends(statement) || !can_follow(state, statement)) return false;
    nesting.apply(statement);
    return true;
  });
}

// BEGIN is expressed by the request; SAVEPOINT has to run.
Statements without_begin(Statements statements) {
  return statements.subspan(statements.front().kind == Kind::Begin ? 1 : 0);
}

std::optional<Step> plan_whole(const Situation& situation, Statements statements) {
  if (situation.retry == Retry::Interactive) return std::nullopt;
  Nesting nesting;
  std::size_t end = 0;
  for (; end < statements.size() && !nesting.ends(statements[end]); ++end) {
    if (!can_follow(situation.state, statements[end]) || needs_interactive(situation, statements[end]))
      return std::nullopt;
    nesting.apply(statements[end]);
  }
  if (end == statements.size()) return std::nullopt;
  // A trial run is worth a log entry only if it is large: then the limits of an interactive transaction could fail it.
  const bool trial = !nesting.commits(statements[end]);
  if (trial && (until_end(situation.state, statements).size() == end ||
                std::ranges::any_of(statements.first(end), [](const Statement& one) {
                  return sql::same_name(one.savepoint, kTrialSavepoint);
                })))
    return std::nullopt;
  // Either a write or a list of queries. In particular never a setting alone, which would become the cluster's.
  const Statements body = without_begin(statements.first(end));
  const bool may_write = situation.permission != pb::Request::QUERY &&
                         mode_of(statements.front()) != sql::Begin::ReadOnly;
  // A read connection would ignore the setting foreign_keys inside the transaction, which a PRAGMA could show.
  const bool queries = all_are(Kind::Read, body) && !any_mentions_pragma(body);
  if (body.empty() || !(queries || (may_write && any_is(Kind::Write, body)))) return std::nullopt;
  Step step = request_for(Mode::Whole, situation, body);
  step.request.set_transaction(true);
  if (trial && !queries) {
    auto& texts = *step.request.mutable_statements();
    texts.Add()->set_sql("SAVEPOINT " + std::string(kTrialSavepoint));
    std::rotate(texts.pointer_begin() + static_cast<std::ptrdiff_t>(step.settings++), texts.pointer_end() - 1,
                texts.pointer_end());
    texts.Add()->set_sql("ROLLBACK TO " + std::string(kTrialSavepoint));
  }
  step.count = end + 1;
  step.may_write = step.may_write && may_write && !trial;
  return step;
}

Step plan_begin(const Situation& situation, Statements statements) {
  // An older node that took over the session would not commit at RELEASE.
  if (statements.front().kind == Kind::Savepoint && !situation.supports_sessions)
    return local_error(SQLITE_ERROR, "SAVEPOINT outside a transaction is not supported here; run BEGIN first");
  if (std::optional<Step> whole = plan_whole(situation, statements)) return *std::move(whole);
  // After a lost response, the token of a pending transaction could not tell whether it has written or committed.
  const bool is_read_committed = mode_of(statements.front()) == sql::Begin::ReadCommitted;
  if (is_read_committed && (situation.is_driver || situation.permission == pb::Request::QUERY)) return {};
  const Statements first = until_end(situation.state, statements);
  Step step = request_for(Mode::Begin, situation, without_begin(first));
  step.request.set_transaction(true);
  step.request.mutable_session()->set_read_committed(is_read_committed);
  step.count = first.size();
  const sql::Begin mode = situation.permission == pb::Request::QUERY ? sql::Begin::ReadOnly : mode_of(first.front());
  step.ticket = mode == sql::Begin::ReadOnly     ? Transaction::kReadOnly
                : mode == sql::Begin::Deferred   ? Transaction::kDeferred
                : mode == sql::Begin::Concurrent ? Transaction::kConcurrent
                                                 : Transaction::kImmediate;
  return step;
}

Step plan_end(const Situation& situation, const char* sql) {
  Step step{.mode = Mode::End, .ticket = situation.state.ticket};
  step.request.set_kind(situation.permission);
  step.request.add_statements()->set_sql(sql);
  return step;
}

Step plan_inside(const Situation& situation, Statements statements) {
  const State& state = situation.state;
  if (state.nesting.ends(statements.front()))
    return plan_end(situation, state.nesting.commits(statements.front()) ? "COMMIT" : "ROLLBACK");
  const Statements next = until_end(state, statements);
  Step step{.mode = Mode::Inside, .count = next.size(), .ticket = state.ticket};
  step.request.set_kind(situation.permission);
  step.request.set_transaction(true);  // stops at the first error
  add(step, state, next);
  return step;
}

Step plan_aborted(const Situation& situation, const Statement& statement) {
  const State& state = situation.state;
  if (!state.ticket.empty()) {
    Step step = plan_end(situation, "COMMIT");
    step.asks = true;
    return step;
  }
  if (statement.kind == Kind::Rollback) return {};
  if (!state.nesting.commits(statement))
    return local_error(SQLITE_ABORT, state.aborted + ": this statement was not executed");
  return local_error(SQLITE_ERROR, "cannot commit - no transaction is active: " + state.aborted);
}

Step plan_wrapped(const Situation& situation, const Statement& statement) {
  Step step = request_for(Mode::Wrapped, situation, {&statement, 1});
  step.request.add_statements()->set_sql("COMMIT");
  step.request.add_statements()->set_sql("ROLLBACK");  // runs only if COMMIT failed
  step.ticket = statement.kind == Kind::Read ? Transaction::kReadOnly : Transaction::kDeferred;
  return step;
}

Step plan_autocommit(const Situation& situation, Statements statements) {
  if (needs_interactive(situation, statements.front())) return plan_wrapped(situation, statements.front());
  const auto joins = [&](const Statement& statement) {
    return situation.supports_sessions && statement.kind == Kind::Write && statement.facts.verb != Verb::Vacuum &&
           can_follow(situation.state, statement);
  };
  const Statements next = joins(statements.front()) ? leading(statements, joins) : statements.first(1);
  Step step = request_for(Mode::Autocommit, situation, next);
  step.count = next.size();
  return step;
}

// These return their new value, so the node has to run them.
bool returns_a_row(const Statement& setting) {
  return is_pragma(setting, "analysis_limit") || is_pragma(setting, "max_page_count") ||
         is_pragma(setting, "secure_delete");
}

Step plan_tuning(const Situation& situation, Statements statements) {
  const Statement& first = statements.front();
  const bool is_local = first.kind == Kind::Setting
                            ? !returns_a_row(first) || situation.permission == pb::Request::EXECUTE
                            : text_of(situation.state, first, false) == kNoOperation;
  return is_local ? Step() : plan_autocommit(situation, statements);
}

// The first statement that needs the write lock opens the transaction on the leader, with its savepoints.
Step plan_lock(const Situation& situation, Statements statements) {
  if (situation.permission == pb::Request::QUERY)
    return local_error(SQLITE_READONLY, "attempt to write a readonly database");
  if (statements.front().locking == Locking::NoWait && !situation.has_row_locks)
    return local_error(SQLITE_ERROR, "NOWAIT is not supported, because one lock covers all rows of the database");
  const Statements first = until_end(situation.state, statements);
  Step step = request_for(Mode::Begin, situation, first);
  step.request.set_transaction(true);
  step.request.mutable_session()->set_read_committed(true);
  step.request.mutable_session()->set_may_lock_rows(true);
  step.count = first.size();
  step.ticket = Transaction::kImmediate;
  return step;
}

Step plan_pending(const Situation& situation, const std::vector<std::string>& savepoints, Statements statements) {
  const Statement& first = statements.front();
  const auto is_named = [&first](const std::string& name) { return equal_but_case(name, first.savepoint); };
  switch (first.kind) {
    case Kind::Begin:
      return local_error(SQLITE_ERROR, "cannot start a transaction within a transaction");
    case Kind::Commit:
    case Kind::Rollback:
    case Kind::Savepoint:
      return {};
    case Kind::Release:
    case Kind::RollbackTo:
      if (std::ranges::any_of(savepoints, is_named)) return {};
      return local_error(SQLITE_ERROR, "no such savepoint: " + first.savepoint);
    case Kind::Setting:
    case Kind::Tuning:
      if (is_pragma(first, "defer_foreign_keys") || first.may_switch_foreign_keys) break;
      return plan_tuning(situation, statements);
    case Kind::Read: {
      // With only the permission execute, a query would run in the log, where its functions could write.
      const bool locks = first.locking != Locking::None && situation.permission != pb::Request::QUERY;
      if (locks || situation.permission == pb::Request::EXECUTE) break;
      Step query = plan_autocommit(situation, statements);
      query.may_write = false;
      return query;
    }
    case Kind::Write:
      break;
  }
  return plan_lock(situation, statements);
}

Step plan_by_permission(const Situation& situation, Statements statements) {
  const State& state = situation.state;
  const Statement& first = statements.front();
  if (!state.aborted.empty()) return plan_aborted(situation, first);
  if (violates_query_only(state, first)) return local_error(SQLITE_READONLY, "attempt to write a readonly database");
  if (first.kind == Kind::Setting && is_pragma(first, "query_only")) return {};
  if (is_pragma(first, "migration_timeout") && first.facts.pragma_form != sql::PragmaForm::Read) {
    if (first.kind == Kind::Setting && milliseconds_of(first)) return {};
    return local_error(SQLITE_ERROR, "migration_timeout must be a whole number of milliseconds, or 0 for the default");
  }
  if (state.pending) return plan_pending(situation, *state.pending, statements);
  if (state.nesting.open()) return plan_inside(situation, statements);
  if (is_pragma(first, sql::kConcurrentPragma))
    return local_error(SQLITE_ERROR, "PRAGMA concurrent applies to one transaction; run it directly after BEGIN");
  switch (first.kind) {
    case Kind::Begin:
    case Kind::Savepoint:
      return plan_begin(situation, statements);
    case Kind::Commit:
      return local_error(SQLITE_ERROR, "cannot commit - no transaction is active");
    case Kind::Rollback:
      if (state.conflicted) return {};
      return local_error(SQLITE_ERROR, "cannot rollback - no transaction is active");
    case Kind::Release:
    case Kind::RollbackTo:
      return local_error(SQLITE_ERROR, "no such savepoint: " + first.savepoint);
    case Kind::Setting:
    case Kind::Tuning:
      return plan_tuning(situation, statements);
    case Kind::Read:
    case Kind::Write:
      break;
  }
  return plan_autocommit(situation, statements);
}

// No kind of request may both write and read only some tables, so each query of such a user is a request of its own.
Step plan_with_grants(const Situation& situation, Statements statements) {
  const Statement& first = statements.front();
  const auto query = std::ranges::find(statements, Kind::Read, &Statement::kind);
  if (query != statements.begin()) return plan_by_permission(situation, {statements.begin(), query});
  // A QUERY cannot open a transaction that writes.
  const bool only_locks = situation.state.pending && first.locking != Locking::None;
  Situation narrowed = situation;
  if (!only_locks) narrowed.permission = pb::Request::QUERY;
  Step step = plan_by_permission(narrowed, statements.first(1));
  step.only_locks = only_locks;
  return step;
}

}  // namespace

Step plan(const Situation& situation, Statements statements) {
  const bool uses_grants = situation.has_grants && situation.state.aborted.empty();
  return uses_grants ? plan_with_grants(situation, statements) : plan_by_permission(situation, statements);
}

bool is_one_batch(Statements statements) {
  const auto is_ordinary_write = [](const Statement& one) {
    return one.kind == Kind::Write && one.facts.verb != Verb::Vacuum && one.facts.verb != Verb::Pragma;
  };
  return !statements.empty() && is_ordinary_write(statements.front()) &&
         leading(statements, is_ordinary_write).size() == statements.size();
}

Step plan_description(const Situation& situation, const Statement& statement) {
  const bool inside = situation.state.nesting.open() && situation.state.aborted.empty() && !situation.state.pending;
  Step step{.mode = inside ? Mode::Inside : Mode::Autocommit, .ticket = inside ? situation.state.ticket : ""};
  const bool only_executes = situation.permission == pb::Request::EXECUTE && !situation.has_grants;
  step.request.set_kind(only_executes ? pb::Request::EXECUTE : pb::Request::QUERY);
  pb::Statement& described = *step.request.add_statements();
  described.set_sql(statement.kind == Kind::Begin ? "BEGIN" : std::string(statement.facts.text));
  erase_locking_clauses(*described.mutable_sql());
  described.set_describe(true);
  return step;
}

Step plan_check(const Situation& situation) {
  Step step{.mode = Mode::Inside, .count = 0, .ticket = situation.state.ticket};
  step.request.set_kind(situation.permission);
  return step;
}

Step plan_rollback(const Situation& situation) {
  Step step = plan_end(situation, "ROLLBACK");
  step.count = 0;
  return step;
}

}  // namespace rq::session
