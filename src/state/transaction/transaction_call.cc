#include "transaction/transaction_call.h"

#include <sqlite3.h>

#include "command/unit.h"
#include "executor/settings.h"
#include "sql/statement_facts.h"
#include "sql/tuning.h"

namespace rq::transaction {
namespace {

bool is_only(sql::Verb verb, const pb::Statement& statement) {
  sql::StatementScanner scanner(statement.sql());
  sql::StatementFacts facts;
  if (statement.describe() || !scanner.next(facts) || facts.verb != verb || facts.explain) return false;
  const std::optional<sql::Control> control = sql::control_of(facts.text);
  return control && !control->savepoint && !scanner.next(facts);
}

}  // namespace

bool is_commit(const pb::Request& request) {
  return request.statements_size() == 1 && is_only(sql::Verb::Commit, request.statements(0));
}

bool is_rollback(const pb::Request& request) {
  return request.statements_size() == 1 && is_rollback(request.statements(0));
}

bool is_rollback(const pb::Statement& statement) { return is_only(sql::Verb::Rollback, statement); }

bool has_commit(const pb::Request& request) {
  for (const pb::Statement& statement : request.statements()) {
    sql::StatementScanner scanner(statement.sql());
    for (sql::StatementFacts facts; !statement.describe() && scanner.next(facts);)
      if (facts.verb == sql::Verb::Commit && !facts.explain) return true;
  }
  return false;
}

bool asks_for_concurrent(const pb::Request& request) {
  for (const pb::Statement& statement : request.statements()) {
    if (const auto pragma = sql::leading_concurrent_pragma(statement.sql()))
      return pragma->pragma_form == sql::PragmaForm::Read || sql::pragma_truth(pragma->pragma_value);
    if (!statement.has_setting() && !executor::has_only_settings(statement.sql())) break;
  }
  return false;
}

bool continues_after_end(std::string_view sql) {
  sql::StatementScanner scanner(sql);
  sql::StatementFacts facts;
  for (bool ended = false; scanner.next(facts); ended = sql::ends_transaction(facts.text, {}))
    if (ended) return true;
  return false;
}

Error never_done(const command::Outcome& outcome) {
  using command::Rejection;
  const Rejection rejection = command::decode_rejection(outcome.error);
  const bool canceled = rejection == Rejection::Canceled || outcome.error_code == SQLITE_INTERRUPT;
  // An idempotency record keeps only the text of the error.
  const bool is_full = outcome.error_code == SQLITE_FULL || outcome.error.starts_with(sqlite3_errstr(SQLITE_FULL));
  const Cause cause = rejection == Rejection::NeverDone ? Cause::Failover
                      : canceled                        ? Cause::Canceled
                      : is_full                         ? Cause::DiskFull
                                                        : Cause::Unspecified;
  return command::rolled_back(cause, outcome.error);
}

}  // namespace rq::transaction
