#include "shell/backfill_rules.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/letters.h"
#include "shell/sql_terms.h"
#include "sql/tokens.h"

namespace rq::shell {
namespace {

using terms::Change;
using terms::Column;
using terms::Term;
using terms::Terms;

class TableFacts {
 public:
  TableFacts(std::string_view table, std::vector<SchemaFact> facts)
      : table_(lower_case(table)), facts_(std::move(facts)) {}

  [[nodiscard]] const std::string& table() const { return table_; }

  [[nodiscard]] std::vector<std::string_view> texts(std::string_view kind, std::string_view name) const {
    std::vector<std::string_view> found;
    for (const SchemaFact& fact : facts_)
      if (fact.kind == kind && equal_but_case(fact.name, name)) found.emplace_back(fact.text);
    return found;
  }

  [[nodiscard]] std::vector<std::string> names(std::string_view kind) const {
    std::vector<std::string> found;
    for (const SchemaFact& fact : facts_)
      if (fact.kind == kind) found.push_back(lower_case(fact.name));
    return found;
  }

  // rowid, primary, generated or plain. Empty if there is no such column.
  [[nodiscard]] std::string_view kind_of(std::string_view column) const {
    const std::vector<std::string_view> kinds = texts("column", column);
    if (!kinds.empty()) return kinds.front();
    return column == kRowid || column == "oid" || column == "_rowid_" ? kRowid : "";
  }

  // The one name of a column. Empty if there is no such column.
  [[nodiscard]] std::string key(std::string_view column) const {
    const std::string_view kind = kind_of(column);
    return std::string(kind.empty() || kind == kRowid ? kind : column);
  }

 private:
  std::string table_;
  std::vector<SchemaFact> facts_;
};

std::optional<Column> range_column(Terms scope) {
  for (const Terms condition : terms::conditions(scope)) {
    const std::size_t at = terms::find(condition, {"between"});
    if (at + 4 == condition.size() && condition[at + 1].word == ":first" && condition[at + 3].word == ":last")
      return terms::column(condition.first(at));
  }
  return std::nullopt;
}

int count_bounds(std::string_view statement) {
  int count = 0;
  for (sql::TokenCursor tokens(statement); !tokens.at_end(); tokens.advance())
    if (tokens.token() == ":first" || tokens.token() == ":last") ++count;
  return count;
}

// Finds where an INSERT ... SELECT reads its target only to look up the copy of the current row, by a key that it
// copies unchanged. No other batch inserts that key, so the lookup finds what it would in the whole statement.
class CopyLookups {
 public:
  // The arguments must outlive it. The statement's FROM has the source, and its range is on `key`.
  CopyLookups(Terms statement, const TableFacts& source, const TableFacts& target, const std::string& key)
      : statement_(statement), from_(terms::clause(statement, "from")), tables_(terms::sources(from_)), source_(source),
        target_(target), key_(key), alias_(std::ranges::find(tables_, source.table(), &terms::Source::table)->alias) {}

  [[nodiscard]] std::ptrdiff_t count() const {
    if (terms::has(from_, "right") || terms::has(from_, "full")) return 0;
    std::ptrdiff_t count = std::ranges::count_if(terms::split(from_, "join"), [&](Terms item) { return joins(item); });
    for (const Terms condition : terms::conditions(statement_)) count += count_subqueries(condition);
    return count;
  }

 private:
  using Pairs = std::vector<std::pair<std::optional<Column>, std::optional<Column>>>;  // of the target and the source

  static Pairs equalities(const std::vector<Terms>& conditions) {
    Pairs pairs;
    for (const Terms condition : conditions) {
      const std::vector<Terms> sides = terms::split(condition, "=");
      if (sides.size() != 2 && !(sides.size() == 3 && sides[1].empty())) continue;
      pairs.emplace_back(terms::column(sides.front()), terms::column(sides.back()));
      pairs.emplace_back(terms::column(sides.back()), terms::column(sides.front()));
    }
    return pairs;
  }

  [[nodiscard]] bool joins(Terms item) const {
    item = terms::split(item, ",").front();
    while (!item.empty() && terms::find(item.last(1), {"left", "outer", "inner", "cross", "natural"}) == 0)
      item = item.first(item.size() - 1);  // these belong to the next join
    const std::size_t on = terms::find(item, {"on", "using"});
    if (on + 1 >= item.size()) return false;
    Pairs pairs = equalities(terms::conjuncts(item.subspan(on + 1)));
    if (item[on].word == "using" && tables_.size() == 2)
      for (const Terms name : terms::split(item[on + 1].items, ","))
        if (name.size() == 1) pairs.emplace_back(Column{"", name[0].name}, Column{alias_, name[0].name});
    return finds_copy(item.first(on), pairs, Match::Equals);
  }

  [[nodiscard]] std::ptrdiff_t count_subqueries(Terms condition) const {
    std::ptrdiff_t count = 0;
    for (std::size_t at = 0; at < condition.size(); ++at)
      count += terms::is_query(condition[at]) ? int{selects(condition, at)} : count_subqueries(condition[at].items);
    return count;
  }

  [[nodiscard]] bool selects(Terms condition, std::size_t at) const {
    const Terms query = condition[at].items, from = terms::clause(query, "from");
    if (terms::word_at(query, 0) != "select" || terms::find(query, {"union", "intersect", "except"}) < query.size())
      return false;
    Terms result = terms::clause(query, "select");
    Pairs pairs = equalities(terms::conditions(query));
    // An unqualified name can mean an alias in the result.
    std::erase_if(pairs,
                  [&](const auto& pair) { return result.size() > 1 && pair.second && pair.second->qualifier.empty(); });
    if (finds_copy(from, pairs, Match::Equals)) return true;
    if (at < 3 || at + 1 != condition.size() || condition[at - 2].word != "not" || condition[at - 1].word != "in" ||
        terms::find(query, {"group", "having", "order", "limit"}) < query.size())
      return false;
    if (terms::word_at(result, 0) == "distinct") result = result.subspan(1);
    return finds_copy(from, {{terms::column(result), terms::column(condition.first(at - 2))}}, Match::NotIn);
  }

  enum class Match : std::uint8_t { Equals, NotIn };
  [[nodiscard]] bool finds_copy(Terms from, const Pairs& pairs, Match match) const {
    const std::vector<terms::Source> tables = terms::sources(from);
    if (tables.size() != 1 || tables[0].table != target_.table() || terms::find(from, {",", "join", "("}) < from.size())
      return false;
    const std::string& alias = tables[0].alias;
    std::set<std::string> matched;
    for (const auto& [copy, original] : pairs) {
      if (!copy || !original || (!copy->qualifier.empty() && copy->qualifier != alias)) continue;
      const bool is_hidden = original->qualifier.empty() ? !target_.key(original->name).empty() : alias == alias_;
      const std::string to = target_.key(copy->name), key = source_key(original);
      const std::vector<std::string_view> affinity = target_.texts("stores", to);
      if ((is_hidden && match == Match::Equals) || key.empty() || affinity.empty() || origin_of(to) != key) continue;
      if (key == key_ || key == kRowid) return true;
      // A copied NULL would decide NOT IN for all later rows, or become a new rowid.
      const bool null_is_safe = (match == Match::Equals && to != kRowid) || !source_.texts("not null", key).empty();
      if (null_is_safe && !affinity[0].empty() && affinity == source_.texts("stores", key)) matched.insert(key);
    }
    return std::ranges::any_of(source_.names("unique"), [&](const std::string& index) {
      return std::ranges::all_of(source_.texts("unique", index),
                                 [&](std::string_view column) { return matched.contains(lower_case(column)); });
    });
  }

  // The column of the source that the statement stores in this column of the target. Empty if there is none.
  [[nodiscard]] std::string origin_of(const std::string& column) const {
    const Terms head = statement_.first(terms::find(statement_, {"select"}));
    if (terms::has(head.subspan(terms::find(head, {"into"})), "with")) return {};
    std::vector<std::string> columns, values;
    for (const Term& name : head.back().items)
      if (name.word != ",") columns.push_back(target_.key(name.name));
    if (columns.empty())
      for (const std::string& name : target_.names("column"))
        if (target_.kind_of(name) != "generated") columns.push_back(target_.key(name));
    for (Terms value : terms::split(terms::clause(statement_, "select"), ",")) {
      if (terms::word_at(value, value.size() - 2) == "as") value = value.first(value.size() - 2);
      if (terms::word_at(value, value.size() - 1) != "*") {
        values.push_back(source_key(terms::column(value)));
        continue;
      }
      if (value.size() == 1 ? tables_.size() > 1 || terms::has(from_, "(") : value[0].name != alias_) break;
      for (const std::string& name : source_.names("column")) values.push_back(source_.key(name));
    }
    const auto at = static_cast<std::size_t>(std::ranges::find(columns, column) - columns.begin());
    return std::ranges::count(columns, column) == 1 && at < values.size() ? values[at] : "";
  }

  [[nodiscard]] std::string source_key(const std::optional<Column>& column) const {
    return column && (column->qualifier.empty() || column->qualifier == alias_) ? source_.key(column->name) : "";
  }

  Terms statement_, from_;
  std::vector<terms::Source> tables_;
  const TableFacts &source_, &target_;
  const std::string& key_;
  std::string alias_;  // of the source
};

class Analysis {
 public:
  // The arguments must outlive it.
  Analysis(Terms statement, const Change& change, const TableFacts& facts, const TableFacts& target)
      : statement_(statement), scope_(statement), change_(change), facts_(facts), target_(target) {
    find_subquery();
    key_ = key_of(range_column(scope_), scope_);
  }

  [[nodiscard]] const std::string& key() const { return key_; }  // empty: the range is not understood

  [[nodiscard]] std::string obstacle() const {
    const Terms with = statement_.first(terms::find(statement_, {"insert", "replace", "update", "delete"}));
    if (std::ranges::count(with, facts_.table(), &Term::name) > 0) return "its WITH clause hides the table";
    if (facts_.kind_of(key_) == "generated") return "its range is on a generated column";
    if (std::string found = member_ ? combination(statement_, false) : ""; !found.empty()) return found;
    if (std::string found = combination(scope_, true); !found.empty()) return found;
    if (member_ && !is_in_one_batch(*member_)) return "a row can belong to several batches";
    if (resolves_conflicts() && key_ != kRowid && facts_.kind_of(key_) != "primary")
      return "its conflict clause depends on the order of the rows";
    return dependency();
  }

 private:
  struct Effect {
    Change change;
    bool is_own_row = false;  // it changes only the row that the statement itself has just changed
    bool operator==(const Effect&) const = default;
  };

  [[nodiscard]] bool resolves_conflicts() const {
    const std::size_t verb = terms::find(statement_, {"insert", "replace", "update", "delete"});
    return terms::word_at(statement_, verb) == "replace" || terms::word_at(statement_, verb + 1) == "or" ||
           terms::has(statement_, "on conflict");
  }

  void find_subquery() {
    for (const Terms condition : terms::conditions(statement_)) {
      const std::size_t in = terms::find(condition, {"in"});
      const Terms subquery = condition.back().items;
      if (in + 2 != condition.size() || terms::word_at(subquery, 0) != "select" || !range_column(subquery)) continue;
      member_ = terms::column(condition.first(in));
      if (!member_) continue;
      scope_ = subquery;
      return;
    }
  }

  // Empty unless it is a column of the table. In an UPDATE, a row of FROM can be joined to any changed row.
  [[nodiscard]] std::string key_of(const std::optional<Column>& column, Terms scope) const {
    const std::optional<Change> change = terms::change_of(scope);
    std::vector<terms::Source> tables;
    if (change && change->verb != "insert")
      tables.push_back({change->table, change->alias});
    else
      tables = terms::sources(terms::clause(scope, "from"));
    const auto own = std::ranges::find(tables, facts_.table(), &terms::Source::table);
    if (!column || own == tables.end() || (!column->qualifier.empty() && column->qualifier != own->alias)) return {};
    return facts_.key(column->name);
  }

  [[nodiscard]] std::string combination(Terms scope, bool has_range) const {
    for (const std::string_view keyword : {"UNION", "INTERSECT", "EXCEPT", "LIMIT", "DISTINCT", "GROUP", "ORDER"}) {
      if (!terms::has(scope, lower_case(keyword))) continue;
      const Terms list = terms::clause(scope, lower_case(keyword));  // begins with BY
      const bool by_key = has_range && terms::word_at(list, 0) == "by" &&
                          key_of(terms::column(terms::split(list.subspan(1), ",").front()), scope) == key_;
      if (!by_key) return "its " + std::string(keyword) + " applies to all rows together";
    }
    const bool grouped = terms::has(scope, "group");
    if (aggregates(terms::clause(scope, "select"), grouped) || aggregates(terms::clause(scope, "order"), grouped))
      return "it has an aggregate or window function";
    return {};
  }

  [[nodiscard]] bool aggregates(Terms expressions, bool grouped) const {
    for (std::size_t at = 0; at < expressions.size(); ++at) {
      const Term& term = expressions[at];
      if (term.word == "over" || (!terms::is_query(term) && aggregates(term.items, grouped))) return true;
      if (grouped || terms::word_at(expressions, at + 1) != "(") continue;
      const bool scalar = (term.name == "min" || term.name == "max") && terms::has(expressions[at + 1].items, ",");
      if (!scalar && !facts_.texts("aggregate", term.name).empty()) return true;
    }
    return false;
  }

  [[nodiscard]] bool is_in_one_batch(const Column& member) const {
    const bool selects_key = key_of(terms::column(terms::clause(scope_, "select")), scope_) == key_;
    if (change_.table == facts_.table()) return selects_key && facts_.key(member.name) == key_;
    return change_.verb == "delete" || (selects_key && !change_.assigned.contains(member.name));
  }

  [[nodiscard]] bool assigns_key(const Change& change) const {
    return std::ranges::any_of(change.assigned, [this](const std::string& name) { return facts_.key(name) == key_; });
  }

  [[nodiscard]] std::string dependency() const {
    const bool inserts = change_.verb == "insert";
    if (change_.table == facts_.table() && (inserts || assigns_key(change_)))
      return "it can move or add rows to later batches";
    const std::vector<std::string> read = other_reads();
    const bool only_inserts = inserts && change_.events.size() == 1 && !member_;
    if (std::ranges::count(read, change_.table) >
        (only_inserts ? CopyLookups(statement_, facts_, target_, key_).count() : 0))
      return "it reads other rows of the table that it changes";
    for (const auto& [effect, is_own_row] : side_effects()) {
      const bool of_target = !inserts && effect.table == change_.table;
      const bool also_deletes = of_target && effect.verb == "delete" && change_.verb == "delete";
      const bool is_scanned = of_target || effect.table == facts_.table();
      if (std::ranges::count(read, effect.table) > 0 || (is_scanned && !is_own_row && !also_deletes))
        return "a trigger or foreign key action changes rows that it reads";
    }
    return {};
  }

  // The tables that the statement reads apart from the rows of its batch, also through views.
  [[nodiscard]] std::vector<std::string> other_reads() const {
    std::vector<std::string> read = terms::tables_read(statement_);
    const auto remove_one = [&read](const std::string& table) {
      if (const auto found = std::ranges::find(read, table); found != read.end()) read.erase(found);
    };
    if (change_.verb == "delete") remove_one(change_.table);
    if (member_ || change_.verb == "insert") remove_one(facts_.table());
    std::set<std::string> expanded;
    for (std::size_t at = 0; at < read.size(); ++at)
      if (expanded.insert(read[at]).second)
        for (const std::string_view view : facts_.texts("view", read[at]))
          for (std::string& table : terms::tables_read(terms::parse(view))) read.push_back(std::move(table));
    return read;
  }

  [[nodiscard]] std::vector<Effect> side_effects() const {
    std::vector<Effect> effects;
    add_effects_of({.change = change_, .is_own_row = change_.table == facts_.table()}, effects);
    for (std::size_t at = 0; at < effects.size(); ++at) add_effects_of(Effect(effects[at]), effects);
    return effects;
  }

  void add_effects_of(const Effect& cause, std::vector<Effect>& effects) const {
    for (const std::string_view text : facts_.texts("trigger", cause.change.table)) {
      const std::vector<Term> parsed = terms::parse(text);
      const Terms trigger = Terms(parsed).subspan(terms::find(parsed, {"insert", "update", "delete"}));
      if (trigger.empty() || !cause.change.events.contains(trigger[0].word)) continue;
      const auto is_assigned = [&](const Term& term) { return cause.change.assigned.contains(term.name); };
      const Terms event = trigger.first(terms::find(trigger, {"on", "begin"}));
      if (terms::word_at(event, 1) == "of" && std::ranges::none_of(event.subspan(2), is_assigned)) continue;
      for (const Terms step : terms::split(trigger.subspan(terms::find(trigger, {"begin"})), ";")) {
        const std::optional<Change> change = terms::change_of(step);
        if (!change) continue;
        Effect effect{.change = *change, .is_own_row = cause.is_own_row && updates_own_row(step, *change)};
        if (std::ranges::count(effects, effect) == 0) effects.push_back(std::move(effect));
      }
    }
  }

  [[nodiscard]] bool updates_own_row(Terms step, const Change& change) const {
    if (change.verb != "update" || change.table != facts_.table() || assigns_key(change)) return false;
    const auto is_of_trigger = [](const Column& side) { return side.qualifier == "new" || side.qualifier == "old"; };
    return std::ranges::any_of(terms::conditions(step), [&](Terms condition) {
      const std::vector<Terms> sides = terms::split(condition, "=");
      const std::optional<Column> left = terms::column(sides.front()), right = terms::column(sides.back());
      if (sides.size() != 2 || !left || !right || left->name != right->name) return false;
      const std::string_view kind = facts_.kind_of(left->name);
      return (kind == kRowid || kind == "primary") && is_of_trigger(*left) != is_of_trigger(*right);
    });
  }

  Terms statement_;
  Terms scope_;                   // whose WHERE has the range: the statement, or a subquery
  std::optional<Column> member_;  // in the latter case, the column of `COLUMN IN (SELECT ...)`
  const Change& change_;
  const TableFacts &facts_, &target_;
  std::string key_;
};

}  // namespace

// A foreign key action is returned as the trigger that would do the same, and a full-text table with external content
// as a view. 'stores' has the columns that keep an inserted integer distinct from all others, unless the table can
// replace rows. Its text is the affinity, or empty if a collation may apply.
std::string_view backfill_schema_query() {
  return R"sql(
SELECT type, tbl_name, sql FROM sqlite_schema WHERE type IN ('view', 'trigger')
UNION ALL SELECT 'trigger', k."table", format('DELETE BEGIN ' ||
    iif(k.on_delete = 'CASCADE', 'DELETE FROM "%w"', 'UPDATE "%w" SET "%w"'), s.name, k."from")
  FROM sqlite_schema s, pragma_foreign_key_list(s.name) k
  WHERE s.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')
UNION ALL SELECT 'trigger', k."table", format('UPDATE OF "%w" BEGIN UPDATE "%w" SET "%w"',
    coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)), s.name, k."from")
  FROM sqlite_schema s, pragma_foreign_key_list(s.name) k
  WHERE s.type = 'table' AND k.on_update NOT IN ('NO ACTION', 'RESTRICT')
UNION ALL SELECT 'view', v.name, format('SELECT * FROM "%w"', s.name) FROM sqlite_schema v, sqlite_schema s
  WHERE v.type = 'table' AND NOT v.rootpage AND s.type IN ('table', 'view')
    AND v.sql REGEXP '(?i)[(,]\s*content\s*=\s*\W?\Q' || s.name || '\E\W'
UNION ALL SELECT DISTINCT 'aggregate', name, '' FROM pragma_function_list WHERE type <> 's'
UNION ALL SELECT 'not null', name, '' FROM pragma_table_xinfo(?1) WHERE "notnull"
UNION ALL SELECT 'unique', i.name, coalesce(c.name, '') FROM pragma_index_list(?1) i, pragma_index_info(i.name) c
  WHERE i."unique" AND NOT i.partial
UNION ALL SELECT 'stores', c.name, CASE WHEN s.sql REGEXP '(?i)\bcollate\b' THEN ''
    WHEN c.type REGEXP '(?i)int' THEN 'numeric' WHEN c.type REGEXP '(?i)char|clob|text' THEN 'text'
    WHEN c.type REGEXP '(?i)^$|blob' THEN 'blob' ELSE 'numeric' END
  FROM sqlite_schema s, (SELECT name, type FROM pragma_table_info(?1) UNION ALL SELECT 'rowid', 'int') c
  WHERE s.type = 'table' AND s.name = ?1 COLLATE NOCASE AND s.sql NOT REGEXP '(?i)\breplace\b'
    AND (s.rootpage OR c.name = 'rowid' AND s.sql REGEXP '(?i)using\s+fts')
    AND c.type NOT REGEXP '(?i)real|floa|doub|any'
UNION ALL SELECT 'column', name, CASE WHEN hidden > 1 THEN 'generated'
    WHEN pk = 0 OR (SELECT max(pk) FROM pragma_table_xinfo(?1)) > 1 THEN 'plain'
    WHEN EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk') THEN 'primary' ELSE 'rowid' END
  FROM pragma_table_xinfo(?1))sql";
}

std::string changed_table(std::string_view statement) {
  return terms::change_of(terms::parse(statement)).value_or(Change()).table;
}

BackfillPlan plan_backfill(std::string_view table, std::string_view statement, std::vector<SchemaFact> facts,
                           std::vector<SchemaFact> target_facts) {
  const std::vector<Term> parsed = terms::parse(statement);
  const std::optional<Change> change = terms::change_of(parsed);
  if (!change) return {.key = std::string(kRowid), .obstacle = "it changes no table"};
  const TableFacts table_facts(table, std::move(facts)), target(change->table, std::move(target_facts));
  const Analysis analysis(parsed, *change, table_facts, target);
  if (analysis.key().empty() || count_bounds(statement) != 2)
    return {.key = std::string(kRowid),
            .obstacle = "its range is not a single condition on a column of the table, joined to the others by AND"};
  return {.key = analysis.key(), .obstacle = analysis.obstacle()};
}

}  // namespace rq::shell
