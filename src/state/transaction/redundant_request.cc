#include "transaction/redundant_request.h"

#include <sqlite3.h>

#include <optional>
#include <string>
#include <vector>

#include "sql/statement_facts.h"
#include "sql/tokens.h"

namespace rq::transaction {
namespace {

// What must hold for a statement to have no effect.
struct Condition {
  bool exists = false;
  std::string name;  // of a table, index or view, which share their names
};

std::optional<Condition> condition_of(const sql::StatementFacts& facts) {
  sql::TokenCursor tokens(facts.text);
  const bool creates = tokens.take("create");
  if (!creates && !tokens.take("drop")) return std::nullopt;
  tokens.take("unique");
  if (!tokens.take("table") && !tokens.take("index") && !tokens.take("view")) return std::nullopt;
  if (!tokens.take("if") || tokens.take("not") != creates || !tokens.take("exists")) return std::nullopt;
  std::optional<std::string> name = tokens.take_name();
  if (name && tokens.take(".")) name = sql::same_name(*name, "main") ? tokens.take_name() : std::nullopt;
  return name ? std::optional(Condition{creates, *name}) : std::nullopt;
}

// Empty unless every statement has one, or is transaction control.
std::vector<Condition> conditions_of(const pb::Request& request) {
  std::vector<Condition> conditions;
  for (const pb::Statement& statement : request.statements()) {
    if (statement.has_setting()) continue;
    sql::StatementScanner scanner(statement.sql());
    for (sql::StatementFacts facts; scanner.next(facts);) {
      if (facts.verb == sql::Verb::Empty || facts.verb == sql::Verb::Begin || facts.verb == sql::Verb::Commit) continue;
      const std::optional<Condition> condition = condition_of(facts);
      if (!condition) return {};
      conditions.push_back(*condition);
    }
  }
  return conditions;
}

Result<bool> holds(const Condition& condition, executor::PrivateView& view) {
  RQ_TRY(sql::Statement query,
         view.connection().prepare("SELECT 1 FROM sqlite_schema WHERE type <> 'trigger' AND name = ? COLLATE NOCASE"));
  int code = sqlite3_bind_text64(query.handle(), 1, condition.name.data(), condition.name.size(), SQLITE_TRANSIENT,
                                 SQLITE_UTF8);
  if (code == SQLITE_OK) code = query.step();
  if (code != SQLITE_ROW && code != SQLITE_DONE) return fail(view.connection().error(code));
  return (code == SQLITE_ROW) == condition.exists;
}

}  // namespace

bool may_be_redundant(const pb::Request& request) { return !request.load() && !conditions_of(request).empty(); }

Result<bool> is_redundant(const pb::Request& request, executor::PrivateView& view) {
  const std::vector<Condition> conditions = conditions_of(request);
  for (const Condition& condition : conditions) {
    RQ_TRY(const bool is_met, holds(condition, view));
    if (!is_met) return false;
  }
  return !conditions.empty();
}

}  // namespace rq::transaction
