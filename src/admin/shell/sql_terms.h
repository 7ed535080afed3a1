// A statement as a tree of tokens and parenthesized groups, and the parts of it that backfill_rules.h examines. Pure.
// Any text is accepted; what is not valid SQL has arbitrary parts.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace rq::shell::terms {

struct Term {
  std::string word;              // in lower case; empty for a quoted name, "'" for a string, and "(" for a group
  std::string name = {};         // in lower case, without quotes
  std::vector<Term> items = {};  // of a group
};
using Terms = std::span<const Term>;

// ON CONFLICT becomes one term, and IS DISTINCT FROM becomes IS, so that a keyword always begins its clause.
std::vector<Term> parse(std::string_view sql);

// These do not look into groups.
std::string_view word_at(Terms terms, std::size_t at);                         // empty after the end
std::size_t find(Terms terms, std::initializer_list<std::string_view> words);  // terms.size(): none occurs
bool has(Terms terms, std::string_view word);
std::vector<Terms> split(Terms terms, std::string_view word);  // never empty
Terms clause(Terms statement, std::string_view keyword);       // the first one, without the keyword

bool is_query(const Term& group);

// The conditions that must all hold for the expression to be true. None is empty.
std::vector<Terms> conjuncts(Terms expression);
// Those of WHERE.
std::vector<Terms> conditions(Terms statement);

struct Column {
  std::string qualifier, name;
  bool operator==(const Column&) const = default;
};
std::optional<Column> column(Terms terms);  // if they are nothing else

struct Source {
  std::string table, alias;
};
std::vector<Source> sources(Terms from_clause);  // without those in subqueries

// Once for each time that a FROM clause or IN names it, also in subqueries.
std::vector<std::string> tables_read(Terms statement);

struct Change {
  std::string verb;  // insert also for REPLACE
  std::string table, alias;
  std::set<std::string> events;    // the triggers that it can fire
  std::set<std::string> assigned;  // columns
  bool operator==(const Change&) const = default;
};
std::optional<Change> change_of(Terms statement);  // nothing: it is no INSERT, UPDATE or DELETE

}  // namespace rq::shell::terms
