#include "session/locking_clause.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "base/letters.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"

namespace rq::session {
namespace {

using sql::is_among;
using Details = pb::Statement::Locking;

struct Clause {
  std::size_t begin = 0, end = 0;
  Details details;
};

// Where a name can follow, `for share` is a column or table with an alias.
bool precedes_a_name(std::string_view token) {
  const bool is_operator = token.size() == 1 && std::string_view(",.(+-*/%&|~<>=").find(token[0]) != std::string::npos;
  return is_operator ||
         is_among(token, {"all", "and", "between", "collate", "distinct", "escape", "from", "glob", "in", "is", "join",
                          "like", "match", "not", "or", "over", "regexp", "returning", "select"});
}

// At the token after FOR.
std::optional<Clause> take_clause(sql::TokenCursor tokens, std::size_t begin) {
  Clause clause{.begin = begin};
  const auto take = [&](std::string_view word) {
    clause.end = equal_but_case(tokens.token(), word) ? tokens.end() : clause.end;
    return tokens.take(word);
  };
  const Details::Strength strength = take("no")                                ? Details::NO_KEY_UPDATE
                                     : take("key")                             ? Details::KEY_SHARE
                                     : equal_but_case(tokens.token(), "share") ? Details::SHARE
                                                                               : Details::UPDATE;
  if (strength == Details::NO_KEY_UPDATE && !take("key")) return std::nullopt;
  if (!take(strength >= Details::SHARE ? "share" : "update")) return std::nullopt;
  clause.details.set_strength(strength);
  for (bool more = take("of"); more; more = take(".") || take(",")) {
    clause.end = tokens.end();
    const std::optional<std::string> name = tokens.take_name();
    if (!name) return std::nullopt;
    if (tokens.token() != ".") clause.details.add_tables(*name);
  }
  clause.details.set_wait(take("nowait") ? Details::NOWAIT : take("skip") ? Details::SKIP_LOCKED : Details::WAIT);
  if (clause.details.wait() == Details::SKIP_LOCKED && !take("locked")) return std::nullopt;
  // Any other word is a mistake, which SQLite would take for an alias once the clause is gone.
  const bool ends = tokens.at_end() || is_among(tokens.token(), {")", "except", "for", "intersect", "limit", "on",
                                                                 "order", "returning", "union"});
  return ends ? std::optional(clause) : std::nullopt;
}

// UPDATE or DELETE ... (SELECT ... FOR UPDATE), as job queues send it. The leader checks the rest of its form.
bool may_be_claim(std::string_view statement, const Clause& clause) {
  sql::TokenCursor before(statement.substr(0, clause.begin)), after(statement.substr(clause.end));
  if (clause.details.strength() != Details::UPDATE || !is_among(before.token(), {"update", "delete"})) return false;
  for (; !before.at_end(); before.advance())
    if (equal_but_case(before.token(), "returning")) return false;
  while (!after.at_end() && !is_among(after.token(), {"(", ")"})) after.advance();  // LIMIT can follow the clause
  return after.take(")") && (after.at_end() || after.take("returning"));
}

template <class Visit>
void for_each_clause(std::string_view statement, Visit visit) {
  const auto same = [](char a, char b) { return lower_letter(a) == b; };
  if (std::ranges::search(statement, std::string_view("for"), same).empty()) return;
  std::string_view before = ",";
  // The last SELECT within each open parenthesis. In a type's name, `for share` is two more words.
  std::vector<std::optional<std::size_t>> selects(1);
  for (sql::TokenCursor tokens(statement); !tokens.at_end();) {
    const std::string_view token = tokens.token();
    const std::size_t begin = tokens.begin();
    tokens.advance();
    if (token == "(") selects.emplace_back();
    if (token == ")" && selects.size() > 1) selects.pop_back();
    if (equal_but_case(token, "select")) selects.back() = begin;
    const bool may_begin = equal_but_case(token, "for") && selects.back() && !precedes_a_name(before);
    if (std::optional<Clause> clause = may_begin ? take_clause(tokens, begin) : std::nullopt) {
      clause->details.set_is_complex(selects.size() > 1);
      clause->details.set_select_at(static_cast<std::uint32_t>(*selects.back()));
      visit(*clause);
    }
    before = token;
  }
}

}  // namespace

Locking locking_of(std::string_view statement) {
  Locking locking = Locking::None;
  for_each_clause(statement, [&locking](const Clause& clause) {
    locking = std::max(locking, clause.details.wait() == Details::NOWAIT ? Locking::NoWait : Locking::Waits);
  });
  return locking;
}

Details locking_details(std::string_view statement) {
  Details details;
  std::vector<Details> clauses;
  for_each_clause(statement, [&](const Clause& clause) {
    details = clauses.emplace_back(clause.details);
    details.set_is_complex(clauses.size() > 1 || (details.is_complex() && !may_be_claim(statement, clause)));
  });
  if (std::ranges::count(clauses, details.wait(), &Details::wait) == std::ssize(clauses))
    details.mutable_clauses()->Add(clauses.begin(), clauses.end());
  return details;
}

void erase_locking_clauses(std::string& statement) {
  const std::string original = statement;
  for_each_clause(original, [&statement](const Clause& clause) {
    statement.replace(clause.begin, clause.end - clause.begin, clause.end - clause.begin, ' ');
  });
}

}  // namespace rq::session
