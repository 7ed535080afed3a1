// Checks that the script runs on the database and the schema for which it was made.
#include <algorithm>
#include <set>

#include "base/letters.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

constexpr std::size_t kSamplesMax = 32, kSamplesPerTable = 4;

// The objects that the script touches, and all that could depend on those.
std::string relevant_objects(const Plan& plan) {
  std::set<std::string> names;
  for (const TableChange& change : plan.tables) names.insert(lower_case(change.summary.name));
  for (const Schema* const schema : {&plan.drop, &plan.create})
    for (const Object& object : schema->objects) names.insert({lower_case(object.name), lower_case(object.owner)});
  std::string mentions;
  for (const Object& dropped : plan.drop.objects)
    if (dropped.type == "table" || dropped.type == "view")
      mentions += " OR type IN ('view', 'trigger') AND instr(lower(sql), " + quoted_text(lower_case(dropped.name)) +
                  ")";
  return compose(
      "main.sqlite_schema s WHERE sql NOT NULL AND (lower(name) IN ($1) OR lower(tbl_name) IN ($1) OR type = 'table' "
      "AND (rootpage = 0 OR EXISTS (SELECT 1 FROM pragma_foreign_key_list(s.name, 'main') WHERE lower(\"table\") IN "
      "($1)))$2)",
      {list_of(names, ", ", quoted_text), mentions});
}

// The shell converts line endings outside quotes, and a definition that ends in a comment gains a newline.
std::string schema_differs(const std::string& objects, const Strings& definitions) {
  const auto render = [](std::string sql) {
    std::erase(sql, '\r');
    return quoted_text(sql.substr(0, sql.find_last_not_of('\n') + 1));
  };
  return compose("(SELECT count(*) <> $1 OR total(rtrim(replace(sql, char(13), ''), char(10)) IN ($2)) <> $1 FROM $3)",
                 {std::to_string(definitions.size()), list_of(definitions, ", ", render), objects});
}

Result<> add_schema_checks(Workspace& workspace, const Plan& plan, Phases& phases) {
  const std::string objects = relevant_objects(plan);
  RQ_TRY(const auto rows, workspace.rows("SELECT sql, name, type, tbl_name FROM " + objects));
  Strings present, resulting;
  for (const Strings& row : rows) {
    present.push_back(row[0]);
    if (plan.drop.find(row[1], row[2]) == nullptr && plan.drop.find(row[3]) == nullptr) resulting.push_back(row[0]);
  }
  for (const Object& object : plan.create.objects) resulting.push_back(object.sql);
  phases.preconditions.push_back(
      {schema_differs(objects, present), "the schema has changed, or this is another database"});
  phases.postconditions.push_back({schema_differs(objects, resulting), "the schema could not be restored"});
  return {};
}

// Adds a condition for each of the table's last rows that have not changed since before the write.
Result<> sample_rows(Workspace& workspace, const Object& table, Strings& samples) {
  const Columns key = table.rowid.empty() ? table.key : Columns{{.name = table.rowid}};
  RQ_TRY(const Columns stable, stable_columns(workspace, table, key));
  const std::string hash = "sha256(" + fingerprint(stable, "t") + ")";
  const auto size = [](const Column& one) { return "coalesce(octet_length(t." + quoted_name(one.name) + "), 0)"; };
  const std::string query = compose(
      "SELECT $1, $2 FROM $3 t WHERE $4 < 100000 AND EXISTS (SELECT 1 FROM $5 u WHERE $6 AND $7) ORDER BY 1 DESC LIMIT "
      "$8",
      {column_list(key, "t."), hash, table.in(kPresent), list_of(table.columns, " + ", size), table.in(kBefore),
       same_identity(table), same_values(table.columns), std::to_string(kSamplesPerTable)});
  return workspace.literal_rows(query, [&](std::string_view values) {
    samples.push_back(compose("EXISTS (SELECT 1 FROM $1 t WHERE ($2, $3) = ($4))",
                              {table.in(kPresent), column_list(key, "t."), hash, values}));
    return Result<>();
  });
}

// SQL cannot ask which database it runs in, and deleted rows would fit into any other with the same schema. The hashes
// of a few rows tell them apart. The script must not reveal other tables, so their keys are used only if integers.
Result<> add_identity_check(Workspace& workspace, const Plan& plan, Phases& phases) {
  constexpr std::size_t kColumnsMax = 100;
  Strings samples;
  for (const bool changed : {true, false}) {
    for (const Object& table : plan.present.objects) {
      if (samples.size() >= kSamplesMax || changed != (plan.change_of(table.name) != nullptr)) continue;
      if (!table.module.empty() || table.columns.size() > kColumnsMax || !plan.before.has_same(table) ||
          !plan.after.has_same(table))
        continue;
      const bool integers = std::ranges::all_of(table.key, [](const Column& part) { return part.affinity == "INT"; });
      if (!table.rowid.empty() || (!table.key.empty() && (changed || integers)))
        RQ_CHECK(sample_rows(workspace, table, samples));
    }
  }
  if (!samples.empty())
    phases.preconditions.push_back(
        {compose("2 * ($1) < $2", {list_of(samples, " + ", std::identity()), std::to_string(samples.size())}),
         "this is another database, or most of a sample of its rows have changed"});
  return {};
}

}  // namespace

Result<> add_database_checks(Workspace& workspace, const Plan& plan, Phases& phases) {
  phases.preconditions.push_back({"(SELECT foreign_keys FROM pragma_foreign_keys)",
                                  "foreign keys could not be turned off, because a transaction was already open"});
  RQ_CHECK(add_schema_checks(workspace, plan, phases));
  return add_identity_check(workspace, plan, phases);
}

}  // namespace rq::undo
