// For each table that the runs have changed, kRangeBefore and kRangeAfter have one of the same name, without
// constraints, that holds only the changed rows. Their column rq_run has the number of the first and of the last run
// that did so.
#include "undo/range.h"

#include <algorithm>

#include "base/assert.h"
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
  return compose("CREATE TABLE IF NOT EXISTS $1.$2(rq_run, $3);",
                 {state, quoted_name(name), declarations(with_rowid(table))}) +
         index("rq_undo_key_", key_list(table)) + index("rq_undo_rowid_", table.rowid);
}

// In the statements, t and n are a row before and after the earlier runs, and u is that row in this run.
Result<> add_table(Workspace& workspace, const Plan& plan, const Object& table, const std::string& touched) {
  const std::string old_rows = table.in(kRangeBefore), new_rows = table.in(kRangeAfter);
  RQ_CHECK(workspace.run(create_copy(table, kRangeBefore, table.name) + create_copy(table, kRangeAfter, table.name)));
  for (const auto& [name, state, other] : {std::tuple("old", kBefore, kAfter), std::tuple("new", kAfter, kBefore)})
    RQ_CHECK(workspace.run(create_copy(table, "temp", name) +
                           compose("INSERT INTO temp.$1 SELECT $2, $3 FROM $4 u WHERE $5 AND $6",
                                   {name, std::to_string(workspace.trace().runs()), column_list(with_rowid(table)),
                                    table.in(state), touched, is_absent(table, other)})));
  const auto statement = [&](std::string_view pattern, const std::string& columns) {
    return compose(pattern, {old_rows, new_rows, same_identity(table), same_identity(table, "n"), columns,
                             table.key.empty() ? table.rowid : key_list(table)});
  };
  const auto overwritten = [&](const Column& column) {
    return compose("WHEN NOT $1 AND NOT EXISTS (SELECT 1 FROM $2 t WHERE $3 AND $4) THEN 1",
                   {same_values({column}, "n"), old_rows, same_identity(table), same_values({column}, "n", "t")});
  };
  const std::string is_new = workspace.trace().later_keys.has_rename(table.name)
                                 ? "1"
                                 : inserted_since(table, "u", "n.rq_run");
  const std::string replaced = compose(" WHEN NOT $1 THEN $2",
                                       {same_values(table.columns, "n"), plan.trusts_keys ? "0" : is_new});
  RQ_TRY(const std::int64_t contested,
         workspace.number(statement(
             "SELECT EXISTS (SELECT 1 FROM temp.old u WHERE coalesce((SELECT CASE $5 ELSE 0 END FROM $2 n WHERE $4), "
             "EXISTS (SELECT 1 FROM $1 t WHERE $3))) OR EXISTS (SELECT 1 FROM temp.new u CROSS JOIN $2 n WHERE $4 AND "
             "NOT EXISTS (SELECT 1 FROM temp.old t WHERE $3))",
             list_of(table.columns, " ", overwritten) + replaced)));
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

// A condition on u that holds for at least the rows that the run has changed. Empty if it has changed none.
Result<std::string> changed_rows(Workspace& workspace, const Object& table, bool trace_is_complete) {
  const Trace& trace = workspace.trace();
  const Trace::Touched touched = trace.touched(table.name);
  const auto is_touched = [&](const Object& shadow) { return trace.touched(shadow.name).any(); };
  if (trace_is_complete && !touched.any() && std::ranges::none_of(table.shadows, is_touched)) return "";
  if (!trace_is_complete || touched.all || !table.module.empty() || table.hides_rowid) {
    RQ_TRY(const bool differ, contents_differ(workspace, table));
    return differ ? "1" : "";
  }
  const auto as_row = [](std::int64_t place) { return "(" + std::to_string(place) + ")"; };
  RQ_CHECK(workspace.run("DELETE FROM temp.touched; INSERT OR IGNORE INTO temp.touched VALUES " +
                         list_of(touched.places, ",", as_row)));
  const std::string place = table.rowid.empty() ? quoted_name(key_in_table_order(table).front().name) : table.rowid;
  const std::string condition = "u." + place + " IN temp.touched";
  RQ_TRY(const std::int64_t differ,
         workspace.number(compose(
             "SELECT EXISTS (SELECT 1 FROM $2 u WHERE $1 AND $3 UNION ALL SELECT 1 FROM $4 u WHERE $1 AND $5)",
             {condition, table.in(kBefore), is_absent(table, kAfter), table.in(kAfter), is_absent(table, kBefore)})));
  return differ != 0 ? condition : "";
}

Result<> add_run(Workspace& workspace, const Options& options) {
  RQ_TRY(const Plan plan, read_schemas(workspace, options));
  // VACUUM, and a table that is dropped and created again, change rows without the hook of the trace.
  RQ_TRY(const std::int64_t version_before, workspace.number(compose("PRAGMA $1.schema_version", {kBefore})));
  RQ_TRY(const std::int64_t version_after, workspace.number(compose("PRAGMA $1.schema_version", {kAfter})));
  RQ_CHECK(workspace.run("CREATE TABLE temp.touched(place INTEGER PRIMARY KEY)"));
  for (Object table : plan.before.objects) {
    if (plan.skips(table.name) || (table.storage != Storage::Rows && table.storage != Storage::Opaque)) continue;
    RQ_TRY(const std::string changed, changed_rows(workspace, table, version_before == version_after));
    if (changed.empty()) continue;
    const bool needs_key = !table.key.empty() || table.rowid.empty();
    RQ_CHECK(discard_key_with_nulls(workspace, table));
    if (needs_key && table.key.empty())
      return refuse("the rows of " + table.name + " cannot be identified across several writes; undo each write " +
                    "separately, or name the table in -skip-tables");
    RQ_CHECK(add_table(workspace, plan, table, changed));
  }
  return workspace.run("COMMIT");
}

}  // namespace

Result<> Range::begin_run(const std::string& state) {
  if (options_.present.empty()) options_.present = state;  // it gives the new files their encoding
  options_.before = state;
  return workspace_.emplace().open(options_);
}

Result<> Range::end_run(const std::string& state) {
  RQ_ASSERT(workspace_.has_value());
  Workspace workspace = *std::exchange(workspace_, std::nullopt);
  RQ_CHECK(workspace.attach(kAfter, state));
  return add_run(workspace, options_);
}

}  // namespace rq::undo
