#include "shell/sql_terms.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/letters.h"
#include "sql/tokens.h"

namespace rq::shell::terms {
namespace {

// Bounds the recursion. SQLite rejects expressions that are nested more deeply.
constexpr std::size_t kNestingMax = 1000;

Terms terms_from(Terms terms, std::size_t at) { return terms.subspan(std::min(at, terms.size())); }

template <typename T>
void append_all(std::vector<T>& to, std::vector<T> more) {
  std::ranges::move(more, std::back_inserter(to));
}

std::vector<Terms> clauses(Terms statement, std::string_view keyword) {
  std::vector<Terms> found = split(statement, keyword);
  found.erase(found.begin());
  for (Terms& rest : found)
    rest = rest.first(find(rest, {"set", "select", "from", "where", "group", "having", "order", "limit", "union",
                                  "intersect", "except", "on conflict", "returning"}));
  return found;
}

Source source_of(Terms item) {
  if (item.size() > 2 && item[1].word == ".") item = item.subspan(2);
  const Terms rest = terms_from(item, word_at(item, 1) == "as" ? 2 : 1);
  const bool has_alias = !rest.empty() && find(rest, {"on", "using", "left", "right", "full", "inner", "cross",
                                                      "natural", "indexed", "not", "("}) != 0;
  return {.table = item[0].name, .alias = (has_alias ? rest : item)[0].name};
}

}  // namespace

std::vector<Term> parse(std::string_view sql) {
  std::vector<std::vector<Term>> levels(1);
  for (std::size_t at = 0; sql::skip_blank(sql, at) < sql.size();) {
    const std::size_t begin = sql::skip_blank(sql, at);
    const bool quoted = sql::next_token(sql, at).kind == sql::Token::Kind::Quoted;
    const std::string token = lower_case(sql.substr(begin, at - begin));
    std::vector<Term>& level = levels.back();
    const std::string_view last = word_at(level, level.size() - 1), before = word_at(level, level.size() - 2);
    if (token == "(" && levels.size() < kNestingMax) {
      levels.emplace_back();
    } else if (token == ")" && levels.size() > 1) {
      Term group{.word = "(", .items = std::move(level)};
      levels.pop_back();
      levels.back().push_back(std::move(group));
    } else if (token == "from" && last == "distinct" && (before == "is" || before == "not")) {
      level.pop_back();
    } else if (token == "conflict" && last == "on") {
      level.back() = {.word = "on conflict"};
    } else {
      const std::string word = quoted ? std::string(token.starts_with('\'') ? "'" : "") : token;
      level.push_back({.word = word, .name = sql::TokenCursor(token).take_name().value_or(token)});
    }
  }
  std::vector<Term>& statement = levels.front();
  while (word_at(statement, statement.size() - 1) == ";") statement.pop_back();
  return std::move(statement);
}

std::string_view word_at(Terms terms, std::size_t at) {
  return at < terms.size() ? std::string_view(terms[at].word) : std::string_view();
}

std::size_t find(Terms terms, std::initializer_list<std::string_view> words) {
  const auto is_one = [&](const Term& term) { return std::ranges::count(words, term.word) > 0; };
  return static_cast<std::size_t>(std::ranges::find_if(terms, is_one) - terms.begin());
}

bool has(Terms terms, std::string_view word) { return find(terms, {word}) < terms.size(); }

std::vector<Terms> split(Terms terms, std::string_view word) {
  std::vector<Terms> parts;
  for (std::size_t at = find(terms, {word}); at < terms.size(); at = find(terms, {word})) {
    parts.push_back(terms.first(at));
    terms = terms.subspan(at + 1);
  }
  parts.push_back(terms);
  return parts;
}

Terms clause(Terms statement, std::string_view keyword) {
  const std::vector<Terms> all = clauses(statement, keyword);
  return all.empty() ? Terms() : all.front();
}

bool is_query(const Term& group) {
  return !group.items.empty() && find(group.items, {"select", "with", "values"}) == 0;
}

std::vector<Terms> conjuncts(Terms expression) {
  std::vector<Terms> found;
  std::size_t begin = 0, cases = 0, betweens = 0;
  for (std::size_t at = 0; at <= expression.size(); ++at) {
    const std::string_view word = word_at(expression, at);
    if (word == "case") ++cases;
    if (word == "end" && cases > 0) --cases;
    if (at < expression.size()) {
      if (cases > 0) continue;
      if (word == "or") return {};
      if (word == "between") ++betweens;
      if (word != "and") continue;
      if (betweens > 0) {
        --betweens;
        continue;
      }
    }
    const Terms part = expression.subspan(begin, at - begin);
    begin = at + 1;
    if (part.size() == 1 && part[0].word == "(" && !is_query(part[0]))
      append_all(found, conjuncts(part[0].items));
    else if (!part.empty())
      found.push_back(part);
  }
  return found;
}

std::vector<Terms> conditions(Terms statement) {
  return conjuncts(clause(statement.first(find(statement, {"on conflict"})), "where"));
}

std::optional<Column> column(Terms terms) {
  if (terms.size() % 2 == 0 || terms.size() > 5 || has(terms, "(") || terms.back().word == "'") return std::nullopt;
  for (std::size_t at = 1; at < terms.size(); at += 2)
    if (terms[at].word != ".") return std::nullopt;
  return Column{.qualifier = terms.size() > 1 ? terms[terms.size() - 3].name : "", .name = terms.back().name};
}

std::vector<Source> sources(Terms from_clause) {
  std::vector<Source> found;
  for (const Terms part : split(from_clause, ",")) {
    for (const Terms item : split(part, "join")) {
      if (item.empty() || is_query(item[0])) continue;
      append_all(found, item[0].word == "(" ? sources(item[0].items) : std::vector{source_of(item)});
    }
  }
  return found;
}

std::vector<std::string> tables_read(Terms statement) {
  std::vector<std::string> tables;
  for (const Terms from : clauses(statement, "from"))
    for (Source& source : sources(from)) tables.push_back(std::move(source.table));
  for (std::size_t at = 0; at < statement.size(); ++at) {
    if (at > 0 && statement[at - 1].word == "in" && statement[at].word != "(")
      tables.push_back(source_of(statement.subspan(at)).table);
    append_all(tables, tables_read(statement[at].items));
  }
  return tables;
}

std::optional<Change> change_of(Terms statement) {
  Terms rest = statement.subspan(find(statement, {"insert", "replace", "update", "delete", "select"}));
  if (rest.empty() || rest[0].word == "select") return std::nullopt;
  Change change;
  change.verb = rest[0].word == "replace" ? "insert" : rest[0].word;
  change.events = {change.verb};
  if (rest[0].word == "replace" || word_at(rest, 2) == "replace") change.events.insert("delete");
  if (has(rest, "set")) change.events.insert("update");
  rest = terms_from(rest, word_at(rest, 1) == "or" ? 3 : 1);
  if (change.verb != "update") rest = terms_from(rest, 1);  // INTO or FROM
  if (word_at(rest, 1) == ".") rest = rest.subspan(2);
  if (rest.empty()) return std::nullopt;
  change.table = rest[0].name;
  change.alias = rest[rest.size() > 2 && rest[1].word == "as" ? 2 : 0].name;
  for (const Terms assignments : clauses(statement, "set")) {
    for (const Terms one : split(assignments, ",")) {
      if (one.empty()) continue;
      for (const Term& target : one[0].word == "(" ? Terms(one[0].items) : one.first(1))
        if (target.word != ",") change.assigned.insert(target.name);
    }
  }
  return change;
}

}  // namespace rq::shell::terms
