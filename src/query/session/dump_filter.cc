// Virtual tables. sqlite3 declares one by a row of sqlite_schema, and then creates and fills its shadow tables. Other
// tools also write the rows of the virtual table itself, without their rowids, and some use CREATE VIRTUAL TABLE, which
// creates the shadow tables a second time. The filter turns both forms into that of sqlite3.
#include "session/dump_filter.h"

#include <optional>
#include <utility>

#include "base/letters.h"
#include "sql/captured_tables.h"
#include "sql/tokens.h"

namespace rq::session {
namespace {

constexpr std::string_view kRecordsTable = "sqlite_rq_once";
// Only this creates sqlite_sequence. On one line, like everything that is added to an ordinary dump.
constexpr std::string_view kCreateSequenceTable =
    "CREATE TABLE rqlite_load_sequence(id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE rqlite_load_sequence;";

// Our SQLite is compiled without SQLITE_ENABLE_STAT4.
bool is_unused_statistics(std::string_view table) {
  return table == "sqlite_stat2" || table == "sqlite_stat3" || table == "sqlite_stat4";
}

std::string take_table(sql::TokenCursor& tokens) {
  std::string name = lower_case(tokens.take_name().value_or(""));
  if (!tokens.take(".")) return name;
  return name == "main" ? lower_case(tokens.take_name().value_or("")) : "";
}

bool take_if_not_exists(sql::TokenCursor& tokens) {
  return tokens.take("if") && tokens.take("not") && tokens.take("exists");
}

// Whether the word occurs as a token, followed by `next` unless that is empty.
bool has_token(std::string_view statement, std::string_view word, std::string_view next = {}) {
  for (sql::TokenCursor tokens(statement); !tokens.at_end();) {
    if (!tokens.take(word))
      tokens.advance();
    else if (next.empty() || tokens.take(next))
      return true;
  }
  return false;
}

// A table that the options make optional is left out, because the name may then be that of a user's table.
std::vector<std::string_view> shadow_suffixes(std::string_view module, std::string_view statement) {
  if (module == "rtree" || module == "rtree_i32" || module == "geopoly") return {"_node", "_parent", "_rowid"};
  std::vector<std::string_view> suffixes;
  if (module == "fts5") suffixes = {"_config", "_data", "_idx"};
  if (module == "fts3" || module == "fts4") suffixes = {"_segdir", "_segments"};
  if (module == "fts4" && !has_token(statement, "matchinfo", "=")) suffixes.emplace_back("_docsize");
  if (!suffixes.empty() && !has_token(statement, "content", "=")) suffixes.emplace_back("_content");
  return suffixes;
}

// The last string of an INSERT into sqlite_schema.
std::string declared_sql(std::string_view statement) {
  std::string last;
  for (sql::TokenCursor tokens(statement); !tokens.at_end();) {
    if (tokens.token().starts_with('\''))
      last = tokens.take_name().value_or("");
    else
      tokens.advance();
  }
  return last;
}

}  // namespace

void replace_shell_command(std::string& beginning) {
  constexpr std::string_view kCommand = ".dbconfig defensive off";
  const std::size_t at = sql::skip_blank(beginning, 0);
  if (beginning.compare(at, kCommand.size(), kCommand) == 0)
    beginning.replace(at, kCommand.size(), "PRAGMA foreign_keys=no;");
}

bool ends_failed_dump(std::string_view script, const sql::StatementFacts& facts) {
  return facts.verb == sql::Verb::Rollback && script.substr(static_cast<std::size_t>(facts.text.data() - script.data()))
                                                  .starts_with("ROLLBACK; -- due to errors");
}

std::string inserted_table(const sql::StatementFacts& facts) {
  if ((facts.verb != sql::Verb::Insert && facts.verb != sql::Verb::Replace) || facts.explain) return {};
  sql::TokenCursor tokens(facts.text);
  tokens.advance();
  if (tokens.take("or")) tokens.advance();
  return tokens.take("into") ? take_table(tokens) : "";
}

Result<DumpFilter::Step> DumpFilter::next(const sql::StatementFacts& facts) {
  if (facts.explain) return Step();
  if (facts.verb == sql::Verb::Insert || facts.verb == sql::Verb::Replace) return insert(facts);
  just_declared_.clear();
  if (facts.verb == sql::Verb::Create) return create(facts);
  sql::TokenCursor tokens(facts.text);
  if (tokens.take("drop") && tokens.take("table")) {
    if (tokens.take("if")) tokens.advance();
    const std::string table = take_table(tokens);
    virtual_tables_.erase(table);
    // Without one of its shadow tables, it could no longer be dropped.
    if (VirtualTable* const owner = owner_of(table); owner != nullptr && !owner->has_rows)
      return Step{.before = std::exchange(owner->definition, {})};
    return Step{.skip = is_unused_statistics(table)};
  }
  if (tokens.take("delete") && tokens.take("from")) {
    const std::string table = take_table(tokens);
    if (table != "sqlite_sequence" || !tokens.at_end()) return Step{.skip = is_unused_statistics(table)};
    return Step{.before = std::string(std::exchange(has_sequence_table_, true) ? "" : kCreateSequenceTable)};
  }
  // After these, a virtual table may be in use, or its name may be another table's.
  const bool reloads = sql::same_name(facts.pragma_name, "writable_schema") &&
                       sql::same_name(facts.pragma_value, "reset");
  if (reloads || facts.verb == sql::Verb::Commit || facts.verb == sql::Verb::Rollback || facts.verb == sql::Verb::Alter)
    RQ_CHECK(finish());
  return Step();
}

Result<> DumpFilter::finish() {
  for (const auto& [name, table] : std::exchange(virtual_tables_, {}))
    if (table.skipped_rows && !table.has_shadow_rows && !table.shadows.empty())
      return fail_without_effect(Errc::Sql, "the dump has rows of the virtual table " + name +
                                                ", but not its shadow tables; it is truncated, or omits tables");
  return {};
}

DumpFilter::Step DumpFilter::create(const sql::StatementFacts& facts) {
  sql::TokenCursor tokens(facts.text);
  tokens.advance();
  if (!tokens.take("table")) return note_virtual_table(facts.text, false), Step();
  const bool conditional = take_if_not_exists(tokens);
  const std::string name = take_table(tokens);
  has_sequence_table_ = has_sequence_table_ || name == "sqlite_sequence" || has_token(facts.text, "autoincrement");
  skips_records_ = skips_records_ || name == kRecordsTable;
  if (is_unused_statistics(name) || name == kRecordsTable) return {.skip = true};
  if (conditional) {
    const auto found = virtual_tables_.find(name.substr(0, name.rfind('_')));
    if (found != virtual_tables_.end() && found->second.repeated_names.insert(name).second)
      found->second.repeated.append(facts.text).append("\n;");
    return {};
  }
  VirtualTable* const owner = owner_of(name);
  if (owner == nullptr || owner->definition.empty()) return {};
  return {.before = std::exchange(owner->definition, {}) + owner->repeated};
}

DumpFilter::Step DumpFilter::insert(const sql::StatementFacts& facts) {
  const std::string name = inserted_table(facts);
  const bool follows_declaration = !name.empty() && name == just_declared_;
  if (!follows_declaration) just_declared_.clear();
  if (is_unused_statistics(name) || (skips_records_ && name == kRecordsTable)) return {.skip = true};
  if (name == "sqlite_master" || name == "sqlite_schema") note_virtual_table(declared_sql(facts.text), true);
  if (const auto found = virtual_tables_.find(name); found != virtual_tables_.end()) {
    VirtualTable& table = found->second;
    const bool awaits_shadow_rows = table.definition.empty() && !table.shadows.empty() && !table.has_shadow_rows;
    const bool skip = follows_declaration || awaits_shadow_rows;
    table.has_rows = true;
    table.skipped_rows = table.skipped_rows || skip;
    return {.skip = skip};
  }
  VirtualTable* const owner = owner_of(name);
  if (owner == nullptr) return {};
  owner->has_shadow_rows = true;
  if (owner->definition.empty() || !owner->repeated_names.contains(name)) return {};
  return {.before = std::exchange(owner->definition, {}) + owner->repeated};
}

void DumpFilter::note_virtual_table(std::string_view statement, bool declared) {
  sql::TokenCursor tokens(statement);
  if (!tokens.take("create") || !tokens.take("virtual") || !tokens.take("table")) return;
  if (take_if_not_exists(tokens)) return;  // it may have other rows than the dump's
  const std::string_view from_name = statement.substr(tokens.begin());
  const std::string name = tokens.take_name().value_or("");
  if (!tokens.take("using")) return;
  const std::string key = lower_case(name);
  VirtualTable table;
  for (const std::string_view suffix : shadow_suffixes(lower_case(tokens.take_name().value_or("")), statement))
    table.shadows.insert(key + std::string(suffix));
  if (declared) {
    just_declared_ = key;
  } else {
    table.definition = "DROP TABLE main." + sql::quoted_name(name) +
                       "; PRAGMA writable_schema=ON; INSERT INTO main.sqlite_schema VALUES('table'," +
                       sql::text_literal(name) + "," + sql::text_literal(name) + ",0," +
                       sql::text_literal("CREATE VIRTUAL TABLE " + std::string(from_name)) + ");";
  }
  virtual_tables_[key] = std::move(table);
}

DumpFilter::VirtualTable* DumpFilter::owner_of(const std::string& shadow) {
  const auto found = virtual_tables_.find(shadow.substr(0, shadow.rfind('_')));
  return found != virtual_tables_.end() && found->second.shadows.contains(shadow) ? &found->second : nullptr;
}

}  // namespace rq::session
