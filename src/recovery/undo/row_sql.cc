#include "undo/row_sql.h"

namespace rq::undo {
namespace {

// The primary key may have another collation than its column.
std::string key_part(const Object& table, const Column& part) {
  const bool own = find_column(table.columns, part.name)->collation == part.collation;
  return quoted_name(part.name) + (own ? "" : " COLLATE " + quoted_name(part.collation));
}

std::string is_traced(const char* function, const Object& table, const std::string& alias, std::string_view run) {
  if (table.key.empty() || !table.module.empty()) return "1";
  return compose("$1($2, $3) >= $4",
                 {function, quoted_text(table.name), column_list(key_in_table_order(table), alias + "."), run});
}

}  // namespace

std::string column_list(const Columns& columns, std::string_view prefix) {
  return list_of(columns, ", ", [&](const Column& column) { return std::string(prefix) + quoted_name(column.name); });
}

Columns writable_columns(const Object& table) {
  Columns columns = table.columns;
  std::erase_if(columns, [](const Column& column) { return column.generated; });
  return columns;
}

Columns key_in_table_order(const Object& table) { return common_columns(table.columns, table.key); }

std::string declarations(const Columns& columns) {
  return list_of(columns, ", ", [](const Column& column) {
    return quoted_name(column.name) + " " + column.affinity +
           (column.collation == "BINARY" ? "" : " COLLATE " + quoted_name(column.collation));
  });
}

std::string key_list(const Object& table) {
  return list_of(table.key, ", ", [&](const Column& part) { return key_part(table, part); });
}

// Unlike a chain of AND, a CASE stays within SQLite's limit on the depth of expressions. Equal numbers can still
// differ: in their type, or, without an affinity, in the sign of zero, which atan2() reveals.
std::string same_values(const Columns& columns, std::string_view t, std::string_view u) {
  if (columns.empty()) return "1";
  const auto differs = [&](const Column& column) {
    const std::string name = quoted_name(column.name);
    std::string pattern = "WHEN +$2.$1 IS NOT +$3.$1 COLLATE BINARY";
    if (column.affinity != "TEXT" && column.affinity != "REAL") pattern += " OR typeof($2.$1) <> typeof($3.$1)";
    if (column.affinity == "BLOB") pattern += " OR (+$2.$1 = 0 AND atan2($2.$1, -1) <> atan2($3.$1, -1))";
    return compose(pattern + " THEN 0", {name, t, u});
  };
  return "CASE " + list_of(columns, " ", differs) + " ELSE 1 END";
}

std::string same_identity(const Object& table, std::string_view t) {
  if (table.key.empty()) return compose("$2.$1 = u.$1", {table.rowid, t});
  return list_of(table.key, " AND ", [&](const Column& part) {
    return compose("$3.$1 = u.$2", {key_part(table, part), quoted_name(part.name), t});
  });
}

std::string is_absent(const Object& table, const char* state) {
  return compose("NOT EXISTS (SELECT 1 FROM $1 t WHERE $2 AND $3)",
                 {table.in(state), table.rowid.empty() ? same_identity(table) : compose("t.$1 = u.$1", {table.rowid}),
                  same_values(writable_columns(table))});
}

std::string inserted_since(const Object& table, const std::string& alias, std::string_view run) {
  return compose("($1 OR $2)", {created_since(table, alias, run), is_traced("rq_overwritten", table, alias, run)});
}

std::string created_since(const Object& table, const std::string& alias, std::string_view run) {
  return is_traced("rq_inserted_after", table, alias, run);
}

std::string inserted_by_runs(const Object& table, const std::string& alias) {
  return is_traced("rq_inserted_in", table, alias, "1");
}

std::string fingerprint(std::span<const Column> columns, std::string_view alias) {
  constexpr std::size_t kArgumentsMax = 100;
  std::string out = "concat_ws(','";
  for (std::size_t i = 0; i < columns.size(); ++i) {
    if (i > 0 && i % kArgumentsMax == 0) out += ") || concat_ws(',', ';'";
    // A large value could exceed the limit of a text, and quote() ends a text at its first NUL.
    out += compose(
        ", CASE WHEN octet_length($1.$2) > 1000 THEN typeof($1.$2) || sha256(CAST($1.$2 AS BLOB)) "
        "WHEN typeof($1.$2) = 'text' THEN 't' || hex($1.$2) ELSE quote($1.$2) END",
        {alias, quoted_name(columns[i].name)});
  }
  return out + ")";
}

Columns StagedRows::all_columns() const {
  Columns all{{.name = "rq_update"},   {.name = "rq_changed"}, {.name = "rq_complete"},
              {.name = "rq_replaced"}, {.name = "rq_hash"},    {.name = "rq_group"}};
  if (!table.rowid.empty()) all.push_back({.name = "rq_rowid", .affinity = "INT"});
  if (table.key.empty()) all.push_back({.name = "rq_copies"});
  all.insert(all.end(), table.columns.begin(), table.columns.end());
  return all;
}

std::string StagedRows::create() const {
  return compose("CREATE TABLE $1(rq_n INTEGER PRIMARY KEY, $2)", {name, declarations(all_columns())});
}

std::string StagedRows::position(const std::string& column) const {
  return std::to_string(find_column(table.columns, column) - table.columns.data()) + ",";
}

std::string StagedRows::changes(const Strings& columns) const {
  const auto listed = [this](const std::string& column) { return "instr(u.rq_changed, '," + position(column) + "')"; };
  return "(u.rq_changed IS NULL OR " + list_of(columns, " OR ", listed) + ")";
}

std::string StagedRows::label() const {
  if (table.key.empty()) return "'rowid=' || u.rq_rowid";
  return list_of(table.key, " || ', ' || ", [](const Column& part) {
    return compose("$1 || quote(u.$2)", {quoted_text(part.name + "="), quoted_name(part.name)});
  });
}

std::string StagedRows::is_at() const {
  return table.rowid.empty() ? same_identity(table) : "t." + table.rowid + " = u.rq_rowid";
}

std::string StagedRows::exists() const {
  return compose("EXISTS (SELECT 1 FROM $1 t WHERE $2 AND $3)",
                 {table.in(kPresent), is_at(), same_values(table.columns)});
}

std::string StagedRows::selects(std::string_view condition) const {
  if (!table.rowid.empty()) return compose("$1 IN (SELECT rq_rowid FROM $2 WHERE $3)", {table.rowid, name, condition});
  return compose("($1) IN (SELECT $1 FROM $2 WHERE $3)", {key_list(table), name, condition});
}

std::string StagedRows::copies_in(const char* state) const {
  return compose("SELECT $1 AS f, count(*) AS copies FROM $2 t WHERE $1 IN (SELECT $1 FROM $3 t) GROUP BY 1",
                 {fingerprint(table.columns, "t"), table.in(state), name});
}

}  // namespace rq::undo
