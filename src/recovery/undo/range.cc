// Sums up the runs of a range. For each table that they changed, kRangeBefore and kRangeAfter have one of the same
// name, without constraints, that holds only the changed rows.
#include "undo/plan.h"

namespace rq::undo {
namespace {

Columns with_rowid(const Object& table) {
  Columns columns = table.columns;
  if (!table.rowid.empty()) columns.push_back({.name = table.rowid, .affinity = "INT"});
  return columns;
}

std::string create_copy(const Object& table, const char* state, const std::string& name) {
  const auto index = [&](const char* prefix, const std::string& columns) {
    if (columns.empty()) return std::string();
    return compose("CREATE INDEX IF NOT EXISTS $1.$2 ON $3($4);",
                   {state, quoted_name(prefix + name), quoted_name(name), columns});
  };
  return compose("CREATE TABLE IF NOT EXISTS $1.$2($3);", {state, quoted_name(name), declarations(with_rowid(table))}) +
         index("rq_undo_key_", key_list(table)) + index("rq_undo_rowid_", table.rowid);
}

// In the statements, t and n are a row before and after the earlier runs, and u is that row in this run.
Result<> add_table(Workspace& workspace, const Object& table) {
  const std::string old_rows = table.in(kRangeBefore), new_rows = table.in(kRangeAfter);
  RQ_CHECK(workspace.run(create_copy(table, kRangeBefore, table.name) + create_copy(table, kRangeAfter, table.name)));
  for (const auto& [name, state, other] : {std::tuple("old", kBefore, kAfter), std::tuple("new", kAfter, kBefore)})
    RQ_CHECK(workspace.run(create_copy(table, "temp", name) +
                           compose("INSERT INTO temp.$1 SELECT $2 FROM $3 u WHERE $4",
                                   {name, column_list(with_rowid(table)), table.in(state), is_absent(table, other)})));
  const auto statement = [&](std::string_view pattern, const std::string& columns) {
    return compose(pattern, {old_rows, new_rows, same_identity(table), same_identity(table, "n"), columns,
                             table.key.empty() ? table.rowid : key_list(table)});
  };
  const auto overwritten = [&](const Column& column) {
    return compose("WHEN NOT $1 AND NOT EXISTS (SELECT 1 FROM $2 t WHERE $3 AND $4) THEN 1",
                   {same_values({column}, "n"), old_rows, same_identity(table), same_values({column}, "n", "t")});
  };
  RQ_TRY(const std::int64_t contested,
         workspace.number(statement(
             "SELECT EXISTS (SELECT 1 FROM temp.old u WHERE coalesce((SELECT CASE $5 ELSE 0 END FROM $2 n WHERE $4), "
             "EXISTS (SELECT 1 FROM $1 t WHERE $3))) OR EXISTS (SELECT 1 FROM temp.new u CROSS JOIN $2 n WHERE $4 AND "
             "NOT EXISTS (SELECT 1 FROM temp.old t WHERE $3))",
             list_of(table.columns, " ", overwritten))));
  if (contested != 0)
    return refuse("two of the writes changed a row of " + table.name + " that another write changed between them; " +
                  "undo shorter ranges, beginning with the newest, or name the table in -skip-tables");
  const auto earliest = [](const Column& column) {
    return compose("$1 = iif($2, u.$1, t.$1)", {quoted_name(column.name), same_values({column}, "n", "t")});
  };
  return workspace.run(
      statement("UPDATE $1 AS t SET $5 FROM temp.old u CROSS JOIN $2 n WHERE $3 AND $4;"
                "INSERT INTO $1 SELECT * FROM temp.old u WHERE NOT EXISTS (SELECT 1 FROM $2 n WHERE $4);"
                "DELETE FROM $2 WHERE ($6) IN (SELECT $6 FROM temp.old);"
                "INSERT INTO $2 SELECT * FROM temp.new; DROP TABLE temp.old; DROP TABLE temp.new",
                list_of(table.columns, ", ", earliest)));
}

}  // namespace

Result<> add_run(Options options) {
  options.present = options.after;  // only read; it gives the new files their encoding
  Workspace workspace;
  RQ_CHECK(workspace.open(options));
  RQ_TRY(const Plan plan, read_schemas(workspace, options));
  for (Object table : plan.before.objects) {
    if (plan.skips(table.name) || (table.storage != Storage::Rows && table.storage != Storage::Opaque)) continue;
    RQ_TRY(const bool differ, contents_differ(workspace, table));
    if (!differ) continue;
    const bool needs_key = !table.key.empty() || table.rowid.empty();
    RQ_CHECK(discard_key_with_nulls(workspace, table));
    if (needs_key && table.key.empty())
      return refuse("the rows of " + table.name + " cannot be identified across several writes; undo each write " +
                    "separately, or name the table in -skip-tables");
    RQ_CHECK(add_table(workspace, table));
  }
  return workspace.run("COMMIT");
}

}  // namespace rq::undo
