#include "sql/changed_tables.h"

#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "sql/statement_facts.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

constexpr std::string_view kSchemaName = "sqlite_schema";

// The object that a CREATE, ALTER, DROP, INSERT, REPLACE, UPDATE or DELETE names first.
std::optional<std::string> subject_of(std::string_view statement) {
  constexpr std::array kKeywords = {"unique", "virtual", "table", "view", "index", "trigger", "into", "from"};
  TokenCursor tokens(statement);
  if (tokens.take("with")) {
    do {
      while (!tokens.at_end() && !tokens.take("as")) tokens.advance();
      while (!tokens.at_end() && !tokens.take("(")) tokens.advance();
      do tokens.take_element();
      while (tokens.take(","));
      tokens.take(")");
    } while (tokens.take(","));
  }
  tokens.advance();
  if (tokens.take("or")) tokens.advance();
  if (!tokens.take("temp")) tokens.take("temporary");
  while (std::ranges::any_of(kKeywords, [&tokens](std::string_view word) { return tokens.take(word); })) {
  }
  if (tokens.take("if")) {
    tokens.take("not");
    tokens.take("exists");
  }
  return tokens.take_object_name();
}

bool is_query(const StatementFacts& facts) {
  if (facts.verb == Verb::Pragma) return examine(facts.text) == kPragmaRead;
  const Verb verb = facts.verb == Verb::With ? verb_after_with(facts.text) : facts.verb;
  return verb == Verb::Select || verb == Verb::Values;
}

}  // namespace

std::optional<std::string> target_of(const StatementFacts& facts) {
  constexpr std::array kVerbs = {Verb::Create,  Verb::Alter,  Verb::Drop,  Verb::Insert,
                                 Verb::Replace, Verb::Update, Verb::Delete};
  const Verb verb = facts.verb == Verb::With ? verb_after_with(facts.text) : facts.verb;
  return facts.explain || std::ranges::find(kVerbs, verb) == kVerbs.end() ? std::nullopt : subject_of(facts.text);
}

ChangedTables::ChangedTables(Connection& connection)
    : connection_(connection), uses_(connection, TableUses::Place::Log) {
  sqlite3_db_config(connection_.handle(), SQLITE_DBCONFIG_ENABLE_FKEY, -1, &had_foreign_keys_);
  sqlite3_db_config(connection_.handle(), SQLITE_DBCONFIG_ENABLE_FKEY, 1, nullptr);
}

ChangedTables::~ChangedTables() {
  sqlite3_db_config(connection_.handle(), SQLITE_DBCONFIG_ENABLE_FKEY, had_foreign_keys_, nullptr);
}

void ChangedTables::add(std::string_view sql) {
  StatementScanner scanner(sql);
  for (StatementFacts facts; !tables_.is_all() && scanner.next(facts);) {
    const Verb verb = facts.verb;
    if (verb == Verb::Create || verb == Verb::Alter || verb == Verb::Drop) {
      tables_.add(kSchemaName);
      if (const std::optional<std::string> name = subject_of(facts.text)) tables_.add(*name);
    } else if (verb == Verb::Pragma) {
      if ((examine(facts.text) & kPragmaData) != 0) tables_.add(kSchemaName);
    } else if (is_query(facts)) {
      // It can write through a function. One that does not compile may only read a table of the same write.
      if (++compiled_ <= kCompiledMax && connection_.prepare(facts.text, Connection::Reuse::Fresh))
        tables_.add(uses_.of(facts.text).written);
    } else if (verb == Verb::Insert || verb == Verb::Replace || verb == Verb::Update || verb == Verb::Delete ||
               verb == Verb::With) {
      add_data_change(facts.text);
    }
  }
}

// A statement may not compile yet because an earlier one of the write changes the schema.
void ChangedTables::add_data_change(std::string_view statement) {
  if (++compiled_ <= kCompiledMax && connection_.prepare(statement, Connection::Reuse::Fresh))
    return tables_.add(uses_.of(statement).written);
  const std::optional<std::string> name = TokenCursor(statement).take("with") ? std::nullopt : subject_of(statement);
  name ? tables_.add(*name) : tables_.add_all();
}

TableSet queried_tables(Connection& connection, const pb::Request& request) {
  TableUses uses(connection);
  TableSet tables;
  for (const pb::Statement& statement : request.statements()) {
    StatementScanner scanner(statement.sql());
    for (StatementFacts facts; !tables.is_all() && scanner.next(facts);)
      if (is_query(facts)) tables.add(uses.of(facts.text).used);
  }
  return tables;
}

}  // namespace rq::sql
