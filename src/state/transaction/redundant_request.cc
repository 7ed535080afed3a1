#include "transaction/redundant_request.h"

#include <optional>
#include <string>
#include <vector>

#include "executor/settings.h"
#include "executor/writer.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"
#include "sql/tuning.h"

namespace rq::transaction {
namespace {

// What must hold for a statement to have no effect.
struct Condition {
  enum class Kind : std::uint8_t { Exists, IsAbsent, RowLocksAreSet } kind;
  std::string name;  // of a table, index or view, which share their names
};

std::optional<Condition> condition_of(const sql::StatementFacts& facts) {
  using enum Condition::Kind;
  if (sql::same_name(facts.pragma_name, sql::kRowLocksPragma) && executor::row_locks_value(facts.pragma_value) == true)
    return Condition{RowLocksAreSet, {}};
  sql::TokenCursor tokens(facts.text);
  const bool creates = tokens.take("create");
  if (!creates && !tokens.take("drop")) return std::nullopt;
  tokens.take("unique");
  if (!tokens.take("table") && !tokens.take("index") && !tokens.take("view")) return std::nullopt;
  if (!tokens.take("if") || tokens.take("not") != creates || !tokens.take("exists")) return std::nullopt;
  std::optional<std::string> name = tokens.take_name();
  if (name && tokens.take(".")) name = sql::same_name(*name, "main") ? tokens.take_name() : std::nullopt;
  return name ? std::optional(Condition{creates ? Exists : IsAbsent, *name}) : std::nullopt;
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
  if (condition.kind == Condition::Kind::RowLocksAreSet) {
    ledger::Registers after = view.settings();
    executor::set_row_locks(after, true);
    return after == view.settings();
  }
  RQ_TRY(const auto found,
         view.writer().query("SELECT 1 FROM sqlite_schema WHERE type <> 'trigger' AND name = ? COLLATE NOCASE",
                             condition.name));
  return found.empty() == (condition.kind == Condition::Kind::IsAbsent);
}

}  // namespace

bool may_be_redundant(const pb::Request& request) { return !request.load() && !conditions_of(request).empty(); }

Result<std::optional<bool>> is_redundant(const pb::Request& request, executor::PrivateView& view) {
  const std::vector<Condition> conditions = conditions_of(request);
  if (conditions.empty()) return std::nullopt;
  for (const Condition& condition : conditions) {
    RQ_TRY(const bool is_met, holds(condition, view));
    if (!is_met) return false;
  }
  return true;
}

}  // namespace rq::transaction
