#include "executor/row_schema.h"

#include <engine.h>
#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/letters.h"
#include "executor/settings.h"
#include "executor/writer.h"
#include "sql/captured_tables.h"
#include "sql/statement_facts.h"
#include "sql/table_use.h"
#include "sql/tokens.h"

namespace rq::executor {

// A table can have one of these names too. Its list of columns begins with a name, whereas a call without arguments
// continues with a symbol or a reserved word, as in changes(*) and changes(ALL).
bool reads_counters(std::string_view text) {
  std::size_t at = 0;
  for (sql::Token name, opening, next; (next = sql::next_token(text, at)).kind != sql::Token::Kind::End;
       name = std::exchange(opening, next)) {
    if (opening.text != "(" || !sql::is_among(name.text, {"last_insert_rowid", "changes", "total_changes"})) continue;
    if (next.kind == sql::Token::Kind::Symbol || sql::is_among(next.text, {"all", "distinct", "order"})) return true;
  }
  return false;
}

// It uses PRAGMA statements, because a user's table can hide their table-valued functions.
class RowSchema::Reader {
 public:
  Reader(sql::Connection& connection, RowSchema& schema) : connection_(connection), schema_(schema) {}

  Result<> read(bool allows_triggers) {
    RQ_TRY(const Rows encoding, query("PRAGMA encoding"));
    if (encoding.at(0)[0] != "UTF-8") schema_.obstacle_ = "the encoding " + encoding[0][0];
    RQ_TRY(const Rows objects,
           query("SELECT type, name, ifnull(rootpage, 0), ifnull(sql, ''), tbl_name FROM main.sqlite_schema"));
    std::vector<std::string> tables;
    for (const Row& object : objects) {
      const std::string &type = object[0], &name = object[1];
      const unsigned root = roots_[name] = static_cast<unsigned>(std::stoul(object[2]));
      schema_.reads_counters_ |= executor::reads_counters(object[3]);
      if (type == "trigger" && (!allows_triggers || is_shadow(object[4])))
        schema_.obstacle_ = "the trigger " + sql::quoted_name(name);
      if (type == "table" && root == 0 && !(allows_triggers && is_supported_module(name)))
        schema_.obstacle_ = "the virtual table " + sql::quoted_name(name);
      if (type == "table" && root != 0 && !lower_case(name).starts_with("sqlite_")) tables.push_back(name);
    }
    for (const std::string& name : tables)
      if (schema_.obstacle_.empty()) RQ_CHECK(read_table(name));
    for (const std::string& name : tables)
      if (schema_.obstacle_.empty()) RQ_CHECK(read_foreign_keys(name));
    return {};
  }

 private:
  using Row = std::vector<std::string>;
  using Rows = std::vector<Row>;

  Result<Rows> query(const std::string& text) {
    RQ_TRY(sql::Statement statement, connection_.prepare(text, sql::Connection::Reuse::Fresh));
    Rows rows;
    int code = statement.step();
    for (; code == SQLITE_ROW; code = statement.step()) {
      Row& row = rows.emplace_back();
      for (int i = 0; i < sqlite3_column_count(statement.handle()); ++i) row.emplace_back(statement.text(i));
    }
    if (code != SQLITE_DONE) return fail(connection_.error(code));
    return rows;
  }

  Result<Rows> pragma(const std::string& name, const std::string& object) {
    return query("PRAGMA main." + name + "(" + sql::quoted_name(object) + ")");
  }

  [[nodiscard]] bool is_shadow(const std::string& table) const {
    const std::size_t end = table.rfind('_');
    return end != std::string::npos &&
           rq_is_shadow_table_of(connection_.handle(), table.substr(0, end).c_str(), table.c_str()) != 0;
  }

  // Each write to any other would need the exclusive lock.
  bool is_supported_module(const std::string& table) {
    int count = 0;
    const char* const* const declared = rq_virtual_table(connection_.handle(), table.c_str(), &count);
    if (declared == nullptr) return false;
    if (equal_but_case(declared[0], "fts5vocab")) return true;
    const auto has_locale = [](sql::TokenCursor option) { return option.take("locale") && option.take("="); };
    return equal_but_case(declared[0], "fts5") &&
           std::ranges::none_of(declared + 3, declared + count, has_locale,
                                [](const char* option) { return sql::TokenCursor(option); }) &&
           !sql::TableUses(connection_).of("DELETE FROM main." + sql::quoted_name(table)).written.is_all();
  }

  static std::size_t position_of(const Table& table, const std::string& column) {
    const auto is_it = [name = sql::quoted_name(column)](const Column& one) { return equal_but_case(one.name, name); };
    return static_cast<std::size_t>(std::ranges::find_if(table.columns, is_it) - table.columns.begin());
  }

  Result<> read_table(const std::string& name) {
    constexpr std::size_t kName = 1, kKeyRank = 5, kHidden = 6, kIsUnique = 2, kOrigin = 3, kIsPartial = 4;
    Table& table = schema_.tables_[lower_case(name)] = {.name = sql::quoted_name(name), .id = id_of(name)};
    table.is_shadow = is_shadow(name);
    RQ_TRY(const Rows columns, pragma("table_xinfo", name));
    std::map<int, std::size_t> ranked;
    for (const Row& column : columns) {
      if (column[kKeyRank] != "0") ranked[std::stoi(column[kKeyRank])] = table.columns.size();
      table.columns.push_back({.name = sql::quoted_name(column[kName]),
                               .kind = column[kHidden] == "0" ? Column::Kind::Plain : Column::Kind::Generated});
    }
    for (const auto& [rank, position] : ranked) table.primary_key.push_back(position);
    RQ_TRY(const Rows indexes, pragma("index_list", name));
    RQ_TRY(const Rows clustered, pragma("index_info", name));  // only a table WITHOUT ROWID is also an index
    for (const Row& column : clustered) table.key.push_back(std::stoul(column[1]));
    table.has_rowid = clustered.empty();
    if (table.has_rowid) {
      if (std::ranges::none_of(indexes, [](const Row& index) { return index[kOrigin] == "pk"; }))
        table.key = table.primary_key;
      if (table.key.empty()) add_hidden_rowid(table);
      table.columns[table.key[0]].is_unique = true;
      schema_.trees_[roots_[name]] = {.table = &table, .row_key = {0}};
    }
    for (const Row& index : indexes) {
      const bool is_table = index[kOrigin] == "pk" && !table.has_rowid;
      if (index[kIsUnique] != "0")
        RQ_CHECK(read_unique_index(table, is_table ? name : index[kName], index[kIsPartial] != "0"));
    }
    return {};
  }

  void add_hidden_rowid(Table& table) {
    std::string name;
    for (const char* alias : {"oid", "_rowid_", "rowid"})
      if (position_of(table, alias) == table.columns.size()) name = alias;
    if (name.empty()) schema_.obstacle_ = "the table " + table.name + ", whose columns hide its rowid";
    table.key = {table.columns.size()};
    table.columns.push_back({.name = name, .kind = Column::Kind::HiddenRowid});
  }

  Result<> read_unique_index(Table& table, const std::string& name, bool is_partial) {
    constexpr std::size_t kColumn = 1, kCollation = 4, kIsKey = 5;
    Tree& tree = schema_.trees_[roots_[name]] = {.table = &table, .id = ~id_of(name)};
    RQ_TRY(const Rows fields, pragma("index_xinfo", name));
    for (const Row& field : fields) {
      if (field[kIsKey] == "0") break;
      const std::string collation = lower_case(field[kCollation]);
      tree.collations.push_back(collation == "binary"   ? Collation::Binary
                                : collation == "nocase" ? Collation::NoCase
                                : collation == "rtrim"  ? Collation::RTrim
                                                        : Collation::Unknown);
      if (!is_partial && !field[kColumn].starts_with('-')) table.columns[std::stoul(field[kColumn])].is_unique = true;
    }
    for (const std::size_t column : table.key) {
      const auto field = std::ranges::find(fields, std::to_string(column), [](const Row& one) { return one[kColumn]; });
      tree.row_key.push_back(table.has_rowid ? fields.size() - 1 : static_cast<std::size_t>(field - fields.begin()));
    }
    return {};
  }

  // It omits those that name no key: SQLite refuses each write that would have to check them.
  Result<> read_foreign_keys(const std::string& name) {
    constexpr std::size_t kId = 0, kParent = 2, kFrom = 3, kTo = 4;
    Table& child = schema_.tables_.at(lower_case(name));
    RQ_TRY(const Rows all, pragma("foreign_key_list", name));
    std::map<int, Rows> by_id;
    for (const Row& pair : all) by_id[std::stoi(pair[kId])].push_back(pair);
    for (const auto& [id, pairs] : by_id) {
      const auto found = schema_.tables_.find(lower_case(pairs[0][kParent]));
      if (found == schema_.tables_.end()) continue;
      Table& parent = found->second;
      ForeignKey key{.child = &child, .parent = &parent};
      key.is_deferred = rq_is_deferred(connection_.handle(), name.c_str(), id) != 0;
      for (const Row& pair : pairs) {
        key.from.push_back(position_of(child, pair[kFrom]));
        key.to.push_back(position_of(parent, pair[kTo]));
      }
      if (pairs[0][kTo].empty()) key.to = parent.primary_key;
      if (key.to.size() != key.from.size() || std::ranges::max(key.to) == parent.columns.size()) continue;
      add_queries(key);
      child.parents.push_back(&schema_.foreign_keys_.emplace_back(std::move(key)));
      parent.children.push_back(child.parents.back());
      const auto is_alike = [&](const ForeignKey* other) { return other->has_same_check(*child.parents.back()); };
      if (std::ranges::none_of(parent.referenced, is_alike)) parent.referenced.push_back(child.parents.back());
      if (parent.is_shadow) schema_.obstacle_ = "the foreign key to the shadow table " + parent.name;
      parent.child_tables.add(name);
    }
    return {};
  }

  // The plus sign leaves the affinity to the parent, as SQLite's own check does.
  static void add_queries(ForeignKey& key) {
    const auto list = [](const char* prefix, const Table& table, const Positions& columns) {
      std::string text;
      for (const std::size_t column : columns)
        text.append(text.empty() ? "" : ",").append(prefix != nullptr ? prefix + table.columns[column].name : "?");
      return text;
    };
    const Table &child = *key.child, &parent = *key.parent;
    const auto children_by = [&](const Positions& columns) {
      return " WHERE (" + list("c.", child, columns) + ")=(" + list(nullptr, child, columns) + ")";
    };
    key.child_query = "SELECT " + list("c.", child, child.key) + " FROM " + child.name + " c" + children_by(key.from);
    key.parent_query = "SELECT " + list("p.", parent, parent.key) + " FROM " + child.name + " c LEFT JOIN " +
                       parent.name + " p ON (" + list("p.", parent, key.to) + ")=(" + list("+c.", child, key.from) +
                       ")" + children_by(child.key);
    for (const std::size_t column : key.from) key.parent_query += " AND +c." + child.columns[column].name + " NOT NULL";
  }

  sql::Connection& connection_;
  RowSchema& schema_;
  std::map<std::string, unsigned> roots_;
};

bool RowSchema::allows_triggers(const ledger::Registers& settings) {
  return has_table_locks(settings) && apply_rules(settings) >= kRowTriggers;
}

Result<std::shared_ptr<const RowSchema>> RowSchema::read(Writer& writer) {
  const Guard::Trusted trusted(writer.guard());
  const auto schema = std::make_shared<RowSchema>();
  RQ_CHECK(Reader(writer.connection(), *schema).read(allows_triggers(writer.settings())));
  return std::shared_ptr<const RowSchema>(schema);
}

const RowSchema::Tree* RowSchema::tree(unsigned root_page) const {
  const auto found = trees_.find(root_page);
  return found == trees_.end() ? nullptr : &found->second;
}

const RowSchema::ForeignKey* RowSchema::same_as(const ForeignKey& earlier) const {
  const auto found = std::ranges::find(foreign_keys_, earlier.parent_query, &ForeignKey::parent_query);
  return found == foreign_keys_.end() ? nullptr : &*found;
}

std::uint64_t RowSchema::id_of(std::string_view name) { return XXH3_64bits(lower_case(name).data(), name.size()); }

std::uint64_t RowSchema::hash(std::uint64_t so_far, const command::ParameterView& value, Collation collation) {
  const auto of_bytes = [&](std::string_view bytes) {
    return XXH3_64bits_withSeed(bytes.data(), bytes.size(), so_far + value.kind);
  };
  const auto of_number = [so_far](auto number) { return XXH3_64bits_withSeed(&number, sizeof number, so_far); };
  if (value.kind == pb::Value::kInteger) return of_number(value.integer);
  if (value.kind == pb::Value::kReal) {
    const bool is_integer = value.real >= -0x1p63 && value.real < 0x1p63 && std::trunc(value.real) == value.real;
    return is_integer ? of_number(static_cast<std::int64_t>(value.real)) : of_number(value.real);
  }
  if (value.kind != pb::Value::kText || collation == Collation::Binary) return of_bytes(value.bytes);
  if (collation == Collation::NoCase) return of_bytes(lower_case(value.bytes.substr(0, value.bytes.find('\0'))));
  return of_bytes(collation == Collation::RTrim ? value.bytes.substr(0, value.bytes.find_last_not_of(' ') + 1) : "");
}

}  // namespace rq::executor
