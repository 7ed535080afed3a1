#include "sql/script_scope.h"

#include <algorithm>
#include <initializer_list>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/letters.h"
#include "sql/additions.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

// The beginning of CREATE, ALTER or DROP.
struct Definition {
  std::string kind;         // table, view, index or trigger
  std::string name;         // of a new index or trigger: that of its table
  bool is_ordinary = true;  // not a virtual table of another module than FTS5

  explicit Definition(std::string_view text) {
    TokenCursor tokens(text);
    const bool creates = equal_but_case(tokens.token(), "create");
    tokens.advance();
    for (const std::string_view word : {"temp", "temporary", "unique", "virtual"}) tokens.take(word);
    kind = lower_case(tokens.take_name().value_or(""));
    if (TokenCursor rest = tokens; rest.take("if") && rest.take("not") == creates && rest.take("exists")) tokens = rest;
    while (creates && belongs_to_table() && !tokens.at_end() && !tokens.take("on")) tokens.advance();
    name = lower_case(tokens.take_object_name().value_or(""));
    is_ordinary = !tokens.take("using") || equal_but_case(tokens.take_name().value_or(""), "fts5");
  }
  [[nodiscard]] bool belongs_to_table() const { return kind == "index" || kind == "trigger"; }
};

// Each can also have a keyword, as after ON UPDATE.
struct Mentions {
  TableSet targets, parents, new_names;
  bool has_actions = false;  // of foreign keys
  bool runs_sql = false;

  Mentions(std::string_view text, const Additions& additions) {
    for (TokenCursor tokens(text); !tokens.token().empty();) {
      if (tokens.at_end()) {  // of a statement in a trigger
        tokens = TokenCursor(text = text.substr(tokens.end()));
      } else if (tokens.take("references")) {
        parents.add(tokens.take_object_name().value_or(""));
      } else if (tokens.take("rename")) {
        if (tokens.take("to")) new_names.add(tokens.take_object_name().value_or(""));
      } else if (tokens.take("into") || tokens.take("update") || tokens.take("delete")) {
        if (tokens.take("or")) tokens.advance();
        tokens.take("from");
        if (tokens.take("on")) continue;  // the event of a trigger
        const std::string target = lower_case(tokens.take_object_name().value_or(""));
        has_actions = has_actions || target == "cascade" || target == "set";
        targets.add(target);
      } else if (const std::optional<std::string> name = tokens.take_name()) {
        runs_sql = runs_sql || (tokens.token() == "(" && additions.may_run_sql(lower_case(*name)));
      } else {
        tokens.advance();
      }
    }
  }
};

// `is_local`: a setting ends with the request.
bool affects_only_its_request(const StatementFacts& pragma, bool is_local) {
  return pragma_fact(pragma.pragma_name, pragma.pragma_form) != kPragmaSetting ||
         is_among(pragma.pragma_name, {"optimize", "defer_foreign_keys"}) ||
         (is_local && is_among(pragma.pragma_name, {"foreign_keys", "legacy_alter_table", "recursive_triggers"}));
}

// Each function returns false if the scope is unknown.
class ScriptScope {
 public:
  explicit ScriptScope(Connection& connection) : connection_(connection) {}

  bool add_text(std::string_view text, bool has_session) {
    const bool is_local = has_session || (examine(text) & kMany) != 0;
    StatementScanner scanner(text);
    for (StatementFacts facts; scanner.next(facts);)
      if (!(facts.verb == Verb::Pragma ? affects_only_its_request(facts, is_local) : add_statement(facts)))
        return false;
    return true;
  }

  bool add_schema() {
    if (targets_.empty() && dropped_.empty()) return true;
    const bool has_temporary = sqlite3_db_filename(connection_.handle(), "temp") != nullptr;
    return add_objects("main") && (!has_temporary || add_objects("temp"));
  }

  TableLocks finish() {
    for (std::vector<std::string> open = targets_.names(); !open.empty();) {
      const TableLocks& more = effects_[open.back()];
      open.pop_back();
      std::ranges::set_difference(more.written.names(), targets_.names(), std::back_inserter(open));
      targets_.add(more.written);
      scope_.used.add(more.used);
    }
    scope_.written.add(targets_);
    scope_.used.add(scope_.written);
    return std::move(scope_);
  }

 private:
  bool add_objects(const std::string& schema) {
    Result<Statement> objects = connection_.prepare("SELECT name, tbl_name, sql FROM " + schema + ".sqlite_schema");
    if (!objects) return false;
    int code = objects->step();
    for (; code == SQLITE_ROW; code = objects->step()) {
      if (dropped_.meets({objects->text(0)})) scope_.written.add(objects->text(1));
      if (targets_.empty()) continue;
      const Mentions mentions(objects->text(2), connection_.additions());
      if (mentions.runs_sql) return false;
      add_effects(lower_case(objects->text(1)), mentions);
    }
    return code == SQLITE_DONE;
  }

  bool add_statement(const StatementFacts& facts) {
    if (facts.verb == Verb::Vacuum || facts.verb == Verb::Attach || facts.verb == Verb::Detach) return false;
    const Mentions mentions(facts.text, connection_.additions());
    if (facts.verb != Verb::Create && facts.verb != Verb::Alter && facts.verb != Verb::Drop) {
      targets_.add(mentions.targets);
      return !mentions.runs_sql;
    }
    const Definition definition(facts.text);
    (facts.verb == Verb::Drop && definition.belongs_to_table() ? dropped_ : scope_.written).add(definition.name);
    scope_.add({.used = mentions.parents, .written = mentions.new_names});
    add_effects(definition.name, mentions);
    return definition.is_ordinary && !mentions.runs_sql;
  }

  // Of a definition that belongs to this table.
  void add_effects(const std::string& table, const Mentions& mentions) {
    effects_[table].used.add(mentions.parents);
    if (mentions.parents.empty()) effects_[table].written.add(mentions.targets);
    for (const std::string& parent : mentions.parents.names())
      (mentions.has_actions ? effects_[parent].written : effects_[parent].used).add(table);
    for (const std::string& name : mentions.new_names.names()) {
      effects_[name].written.add(table);
      effects_[table].written.add(name);
    }
  }

  Connection& connection_;
  TableLocks scope_;
  TableSet targets_;                           // of INSERT, UPDATE and DELETE
  TableSet dropped_;                           // indexes and triggers
  std::map<std::string, TableLocks> effects_;  // of a write to each table
};

}  // namespace

std::optional<TableLocks> scope_of_script(Connection& connection, const pb::Request& request) {
  ScriptScope scope(connection);
  std::optional<std::string_view> previous;
  for (const pb::Statement& statement : request.statements()) {
    if (statement.has_setting() || std::exchange(previous, statement.sql()) == statement.sql()) continue;
    if (!scope.add_text(statement.sql(), request.has_session())) return std::nullopt;
  }
  return scope.add_schema() ? std::optional(scope.finish()) : std::nullopt;
}

}  // namespace rq::sql
