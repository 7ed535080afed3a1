#include "undo/schema.h"

#include <algorithm>
#include <array>

#include "base/letters.h"
#include "sql/affinity.h"
#include "sql/module_declaration.h"
#include "sql/tokens.h"

namespace rq::undo {
namespace {

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

const char* type_with(sql::Affinity affinity) {
  constexpr std::array kTypes = {"INT", "TEXT", "BLOB", "REAL", "NUMERIC"};  // in the order of sql::Affinity
  return kTypes.at(static_cast<std::size_t>(affinity));
}

bool has_autoincrement(const Object& table) {
  for (sql::TokenCursor cursor(table.sql); !cursor.at_end(); cursor.advance())
    if (cursor.take("autoincrement")) return true;
  return false;
}

Storage storage_of_virtual(const Object& table) {
  if (is_one_of(table.module, {"fts5vocab", "fts4aux", "fts3tokenize", "dbstat"})) return Storage::None;
  if (is_one_of(table.module, {"fts3", "rtree", "rtree_i32", "geopoly"})) return Storage::Rows;
  if (!is_one_of(table.module, {"fts4", "fts5"}) || table.argument("locale") == "1") return Storage::Opaque;
  if (!table.arguments.contains("content")) return Storage::Rows;
  return table.argument("content").empty() ? Storage::Opaque : Storage::ExternalIndex;
}

class TableReader {
 public:
  TableReader(Workspace& workspace, const char* state, Object& table)
      : workspace_(workspace), state_(state), table_(table) {}

  Result<> read_virtual() {
    sql::ModuleDeclaration declaration = sql::parse_module_declaration(table_.sql);
    table_.module = std::move(declaration.module);
    table_.arguments = std::move(declaration.options);
    table_.storage = storage_of_virtual(table_);
    if (table_.storage == Storage::None || table_.storage == Storage::Opaque) return {};
    const auto add = [this](const std::string& name) { table_.columns.push_back({.name = name, .affinity = "BLOB"}); };
    if (!table_.module.starts_with("rtree")) add(is_one_of(table_.module, {"fts3", "fts4"}) ? "docid" : "rowid");
    RQ_TRY(const auto columns, query("SELECT name FROM pragma_table_info($1, $2)"));
    for (const Strings& column : columns) add(column[0]);
    if (table_.module == "fts4" && table_.arguments.contains("languageid")) add(table_.argument("languageid"));
    table_.key = {table_.columns.front()};
    return {};
  }

  Result<> read_ordinary() {
    table_.storage = Storage::Rows;
    RQ_CHECK(read_columns());
    RQ_CHECK(read_primary_key());
    RQ_CHECK(read_foreign_keys());
    return read_unique_indexes();
  }

 private:
  Result<std::vector<Strings>> query(std::string_view pattern) {
    return workspace_.rows(compose(pattern, {quoted_text(table_.name), quoted_text(state_)}));
  }

  Result<> read_columns() {
    RQ_TRY(const auto strict, query("SELECT 1 FROM pragma_table_list($1) WHERE schema = $2 AND strict"));
    RQ_TRY(const auto columns,
           query("SELECT name, type, dflt_value, hidden, pk, \"notnull\" FROM pragma_table_xinfo($1, $2)"));
    for (const Strings& row : columns) {
      RQ_TRY(const std::string collation, workspace_.collation(state_, table_.name, row[0]));
      table_.columns.push_back({.name = row[0],
                                .type = row[1],
                                .affinity = type_with(sql::affinity_of(row[1], !strict.empty())),
                                .collation = collation,
                                .default_value = row[2],
                                .generated = row[3] != "0",
                                .required = row[5] != "0"});
      if (row[4] != "0") table_.key.push_back(table_.columns.back());
    }
    return {};
  }

  // An INTEGER PRIMARY KEY has no index, and the index of a WITHOUT ROWID table has no rowid.
  Result<> read_primary_key() {
    RQ_TRY(const auto parts, query("SELECT x.name, x.coll, x.key FROM pragma_index_list($1, $2) i, "
                                   "pragma_index_xinfo(i.name, $2) x WHERE origin = 'pk' AND (x.key OR x.cid = -1)"));
    const bool separate_rowid = table_.key.empty() || (!parts.empty() && parts.back()[2] == "0");
    table_.reuses_keys = !separate_rowid && parts.empty() && !has_autoincrement(table_);
    if (!parts.empty()) table_.key.clear();
    for (const Strings& part : parts)
      if (part[2] != "0") table_.key.emplace_back(*find_column(table_.columns, part[0])).collation = part[1];
    for (const char* const name : {"oid", "_rowid_", "rowid"})
      if (separate_rowid && find_column(table_.columns, name) == nullptr) table_.rowid = name;
    table_.hides_rowid = separate_rowid && table_.rowid.empty();
    return {};
  }

  Result<> read_foreign_keys() {
    RQ_TRY(const auto parts,
           query(R"(SELECT seq, "table", "from", "to" FROM pragma_foreign_key_list($1, $2) ORDER BY id, seq)"));
    for (const Strings& part : parts) {
      if (part[0] == "0") table_.foreign_keys.push_back({.parent = part[1]});
      table_.foreign_keys.back().from.push_back(part[2]);
      if (!part[3].empty()) table_.foreign_keys.back().to.push_back(part[3]);
    }
    return {};
  }

  Result<> read_unique_indexes() {
    RQ_TRY(const auto parts,
           query("SELECT x.name, i.partial OR x.cid < 0, i.name, x.coll FROM pragma_index_list($1, $2) i, "
                 "pragma_index_xinfo(i.name, $2) x WHERE x.key AND i.\"unique\""));
    const bool expressions = std::ranges::any_of(parts, [](const Strings& part) { return part[1] == "1"; });
    for (const Strings& part : parts) table_.unique_keys[part[2]].push_back({.name = part[0], .collation = part[3]});
    for (const Strings& part : parts)
      if (part[1] == "1") table_.unique_keys.erase(part[2]);
    Columns needed;
    for (Column& column : table_.columns) {
      const bool indexed = std::ranges::any_of(parts, [&](const Strings& part) { return part[0] == column.name; });
      const bool refers = std::ranges::any_of(
          table_.foreign_keys, [&](const ForeignKey& key) { return std::ranges::count(key.from, column.name) > 0; });
      column.unique = indexed || expressions;
      if (!column.generated || indexed || refers) needed.push_back(column);
    }
    table_.columns = std::move(needed);
    return {};
  }

  Workspace& workspace_;
  const char* const state_;
  Object& table_;
};

// SQLite goes by the name alone, and an extension need not declare its shadow tables at all.
bool is_shadow_of(const Object& owner, const Object& table, bool declared) {
  if (owner.module.empty() || table.type != "table" || !table.module.empty()) return false;
  if (owner.storage == Storage::Opaque && !owner.module.starts_with("fts"))
    return table.name.starts_with(owner.name + "_");
  if (owner.storage == Storage::ExternalIndex && equal_but_case(table.name, owner.name + "_content")) return false;
  return declared && equal_but_case(table.name.substr(0, table.name.rfind('_')), owner.name);
}

}  // namespace

const Column* find_column(const Columns& columns, std::string_view name) {
  const auto found = std::ranges::find_if(columns, [&](const Column& one) { return equal_but_case(one.name, name); });
  return found == columns.end() ? nullptr : &*found;
}

Columns except_columns(Columns columns, const Columns& omitted) {
  std::erase_if(columns, [&](const Column& column) { return find_column(omitted, column.name) != nullptr; });
  return columns;
}

Columns common_columns(const Columns& columns, const Columns& others) {
  return except_columns(columns, except_columns(columns, others));
}

std::string default_of(Workspace& workspace, const Column& column) {
  const std::string& text = column.default_value;
  if (text.empty() || equal_but_case(text, "null")) return "NULL";
  sql::TokenCursor tokens(text);
  const std::optional<std::string> name = tokens.take_name();  // as a default, an identifier is a string
  if (name && tokens.at_end() && (text.front() == '"' || !workspace.run("SELECT " + text))) return quoted_text(*name);
  return text + (text.find("--") == std::string::npos ? "" : "\n");
}

const Object* Schema::find(std::string_view name, std::string_view type) const {
  const auto found = std::ranges::find_if(objects, [&](const Object& one) {
    return equal_but_case(one.name, name) && (one.type == "trigger") == (type == "trigger");
  });
  return found == objects.end() ? nullptr : &*found;
}

Result<Schema> read_schema(Workspace& workspace, const char* state) {
  RQ_TRY(const auto rows,
         workspace.rows(compose("SELECT type, name, tbl_name, sql, rootpage, name IN (SELECT name FROM "
                                "pragma_table_list WHERE schema = '$1' AND type = 'shadow') FROM $1.sqlite_schema "
                                "WHERE name NOT GLOB 'sqlite_*' ORDER BY rowid",
                                {state})));
  Schema schema;
  for (const Strings& row : rows) {
    schema.objects.push_back({.type = row[0], .name = row[1], .owner = row[2], .sql = row[3]});
    TableReader reader(workspace, state, schema.objects.back());
    if (row[0] == "table") RQ_CHECK(row[4] == "0" ? reader.read_virtual() : reader.read_ordinary());
  }
  for (std::size_t i = rows.size(); i-- > 0;) {
    const auto table = schema.objects.begin() + static_cast<std::ptrdiff_t>(i);
    const auto owner = std::ranges::find_if(
        schema.objects, [&](const Object& one) { return is_shadow_of(one, *table, rows[i][5] == "1"); });
    if (owner == schema.objects.end()) continue;
    owner->shadows.push_back(*table);
    schema.objects.erase(table);
  }
  return schema;
}

}  // namespace rq::undo
