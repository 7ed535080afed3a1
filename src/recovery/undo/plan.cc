#include "undo/plan.h"

#include <algorithm>
#include <set>

#include "base/letters.h"
#include "sql/edition.h"
#include "sql/tokens.h"

namespace rq::undo {
namespace {

constexpr const char* kSkipAdvice = "; to reverse the rest of the write, name the table in -skip-tables";

bool depends_on(const Object& object, const Object& table) {
  const auto is_it = [&table](std::string_view name) { return equal_but_case(name, table.name); };
  if (is_it(object.owner) || std::ranges::any_of(object.foreign_keys, is_it, &ForeignKey::parent)) return true;
  if (object.type == "index" || object.storage == Storage::Rows) return false;
  for (std::size_t at = 0; at < object.sql.size();)
    if (is_it(sql::next_token(object.sql, at).text)) return true;
  return false;
}

// Whether the rows of the earlier table mean the same in the later one, which may have further columns.
bool is_extension_of(const Object* later, const Object& earlier) {
  if (later == nullptr || later->sql == earlier.sql) return later != nullptr;
  const auto same = [](const Column& a, const Column& b) {
    return a.name == b.name && a.affinity == b.affinity && a.collation == b.collation;
  };
  const Columns old_columns = writable_columns(earlier), columns = writable_columns(*later);
  return later->type == "table" && later->module.empty() && earlier.module.empty() && later->rowid == earlier.rowid &&
         std::ranges::equal(later->key, earlier.key, same) &&
         std::ranges::mismatch(old_columns, columns, same).in1 == old_columns.end();
}

std::vector<Object> triggers_of(const Schema& schema, const std::string& table) {
  std::vector<Object> triggers;
  for (const Object& object : schema.objects)
    if (object.type == "trigger" && equal_but_case(object.owner, table)) triggers.push_back(object);
  return triggers;
}

class Planner {
 public:
  Planner(Workspace& workspace, Plan& plan, Report& report) : workspace_(workspace), plan_(plan), report_(report) {}

  Result<> run() {
    for (const Object& object : plan_.before.objects) {
      if (plan_.skips(object.owner)) continue;
      RQ_CHECK(plan_.after.has_same(object) ? compare_rows(object) : reverse_definition(object));
    }
    for (const Object& object : plan_.after.objects)
      if (!plan_.skips(object.owner) && plan_.before.find(object) == nullptr) RQ_CHECK(reverse_definition(object));
    RQ_CHECK(check_later_objects());
    for (const Object& index : plan_.before.objects) {  // those that disappear with their table
      if (index.type != "index" || plan_.create.find(index.owner) == nullptr) continue;
      if (plan_.create.find(index) == nullptr && plan_.present.has_same(index)) plan_.create.objects.push_back(index);
    }
    for (const std::string& table : trigger_owners_) recreate_triggers(table);
    return {};
  }

 private:
  Result<> check_still_fits(const Object& table) const {
    if (is_extension_of(plan_.present.find(table), table)) return {};
    return refuse(table.description() + " has been dropped, renamed or altered since" + kSkipAdvice);
  }

  static Result<> check_is_readable(const Object& table) {
    if (table.storage != Storage::Opaque) return {};
    return refuse("it changed the virtual table " + table.name + ", whose contents cannot be read back" + kSkipAdvice);
  }

  Result<> compare_rows(const Object& table) {
    if (table.storage != Storage::Rows && table.storage != Storage::Opaque) return {};
    RQ_TRY(const bool differ, plan_.has_runs ? changed_in_runs(table) : contents_differ(workspace_, table));
    if (!differ) return {};
    RQ_CHECK(check_is_readable(table));
    RQ_CHECK(check_still_fits(table));
    const Object& present = *plan_.present.find(table);
    Columns computed;
    for (const Column& column : writable_columns(present))
      if (find_column(table.columns, column.name) == nullptr) RQ_CHECK(add_later_column(table, column, computed));
    const Compared states = plan_.has_runs ? Compared{kRangeBefore, kRangeAfter} : Compared();
    RQ_TRY(plan_.tables.emplace_back(),
           stage_changed_rows(workspace_, states, present, plan_.tables.size() + 1, plan_.trusts_keys));
    for (const Column& column : computed)
      for (const StagedRows* const rows : {&plan_.tables.back().old_rows, &plan_.tables.back().new_rows})
        RQ_CHECK(workspace_.run(compose("UPDATE $1 SET $2 = $3 WHERE rq_changed IS NULL",
                                        {rows->name, quoted_name(column.name), default_of(workspace_, column)})));
    trigger_owners_.insert(lower_case(table.name));
    return {};
  }

  Result<bool> changed_in_runs(const Object& table) {
    RQ_TRY(const auto columns,
           workspace_.rows(compose("PRAGMA $1.table_info($2)", {kRangeAfter, quoted_name(table.name)})));
    return !columns.empty();
  }

  // SQLite adds only a constant default to a table that has rows. Any other must be computed for each staged row.
  Result<> add_later_column(const Object& table, const Column& column, Columns& computed) {
    const std::string clause = "DEFAULT " + (column.default_value.empty() ? "NULL" : column.default_value);
    const bool constant =
        workspace_.run("CREATE TABLE temp.rq_undo_probe AS SELECT 1; ALTER TABLE temp.rq_undo_probe ADD c " + clause)
            .has_value();
    RQ_CHECK(workspace_.run("DROP TABLE temp.rq_undo_probe"));
    if (!constant) computed.push_back(column);
    Strings states{kBefore, kAfter};
    if (plan_.has_runs) states.insert(states.end(), {kRangeBefore, kRangeAfter});
    for (const std::string& state : states)
      RQ_CHECK(workspace_.run(compose("ALTER TABLE $1 ADD COLUMN $2 $3 $4", {table.in(state), quoted_name(column.name),
                                                                             column.type, constant ? clause : ""})));
    report_.notes.push_back(
        compose("column $1 of $2 was added later; restored rows get its default", {column.name, table.name}));
    return {};
  }

  Result<> reverse_definition(const Object& object) {
    const Object* const before = plan_.before.find(object);
    const Object* const after = plan_.after.find(object);
    const std::string verb = before == nullptr ? "created " : after == nullptr ? "dropped " : "altered ";
    if (after != nullptr ? !plan_.present.has_same(*after) : plan_.present.find(object) != nullptr)
      return refuse("it " + verb + object.description() + ", which has been " +
                    (after != nullptr ? "altered or dropped" : "created again") + " since");
    report_.other_changes.push_back(verb + object.description());
    for (const auto& [version, list] : {std::pair(before, &plan_.create), std::pair(after, &plan_.drop)}) {
      if (version == nullptr) continue;
      RQ_CHECK(check_is_readable(*version));
      if (const Object* const owner = plan_.after.find(version->owner)) RQ_CHECK(check_still_fits(*owner));
      if (version->type != "index") trigger_owners_.insert(lower_case(version->owner));
      if (version->type != "trigger") list->objects.push_back(*version);
    }
    const auto with_rows = [](const Object* one) {
      return one != nullptr && one->storage == Storage::Rows ? one : nullptr;
    };
    if (with_rows(before) == nullptr && with_rows(after) == nullptr) return {};
    RQ_TRY(plan_.tables.emplace_back(),
           stage_whole_table(workspace_, with_rows(before), with_rows(after), plan_.tables.size() + 1));
    return {};
  }

  Result<> check_later_objects() const {
    for (const Object& later : plan_.present.objects) {
      if (plan_.after.has_same(later)) continue;
      for (const Object& dropped : plan_.drop.objects)
        if (dropped.type != "index" && depends_on(later, dropped))
          return refuse("it created or altered " + dropped.description() + ", which the later " + later.description() +
                        " uses");
    }
    return {};
  }

  // The order of their creation decides the order in which triggers fire.
  void recreate_triggers(const std::string& table) {
    const std::vector<Object> present = triggers_of(plan_.present, table);
    const bool unchanged = std::ranges::equal(present, triggers_of(plan_.after, table), {}, &Object::sql, &Object::sql);
    for (const Object& trigger : triggers_of(plan_.before, table))
      if (unchanged || !plan_.after.has_same(trigger)) plan_.create.objects.push_back(trigger);
    for (const Object& trigger : present) {
      plan_.drop.objects.push_back(trigger);
      const bool later = !plan_.after.has_same(trigger);
      if (!unchanged && (later || plan_.before.has_same(trigger))) plan_.create.objects.push_back(trigger);
      if (later) report_.notes.push_back(trigger.description() + " was created later, and does not fire for the undo");
    }
  }

  Workspace& workspace_;
  Plan& plan_;
  Report& report_;
  std::set<std::string> trigger_owners_;  // in lower case
};

// Edition 2 does not create a table or index that has a string in double quotes.
Result<> use_single_quotes(Workspace& workspace, Plan& plan, Report& report) {
  for (Object& object : plan.create.objects) {
    if ((object.type != "table" && object.type != "index") || !object.module.empty()) continue;
    RQ_TRY(std::string fixed, sql::with_single_quotes(workspace.connection(), kBefore, object.sql));
    if (fixed != object.sql) report.notes.push_back("the strings of " + object.description() + " get single quotes");
    object.sql = std::move(fixed);
  }
  return {};
}

}  // namespace

bool Plan::skips(std::string_view table) const {
  return std::ranges::any_of(skipped, [&](const std::string& name) { return equal_but_case(name, table); });
}

const TableChange* Plan::change_of(std::string_view table) const {
  const auto found = std::ranges::find_if(tables,
                                          [&](const auto& one) { return equal_but_case(one.summary.name, table); });
  return found == tables.end() ? nullptr : &*found;
}

const Object* Plan::resulting(std::string_view name) const {
  if (const Object* const created = create.find(name)) return created;
  return drop.find(name) != nullptr ? nullptr : present.find(name);
}

std::string first_run(const Plan& plan, const StagedRows& rows) {
  if (!plan.has_runs) return "1";
  return compose("ifnull((SELECT t.rq_run FROM $1 t WHERE $2), 1)",
                 {rows.table.in(kRangeBefore), rows.table.key.empty() ? rows.is_at() : same_identity(rows.table)});
}

Result<Plan> read_schemas(Workspace& workspace, const Options& options) {
  Plan plan{.skipped = options.skip_tables,
            .skips_conflicts = options.skip_conflicts,
            .trusts_keys = options.trust_keys,
            .has_runs = !options.runs.empty()};
  RQ_TRY(plan.before, read_schema(workspace, kBefore));
  RQ_TRY(plan.after, read_schema(workspace, kAfter));
  for (const Schema* const schema : {&plan.before, &plan.after})
    for (const Object& object : schema->objects)
      if (plan.has_runs && !plan.skips(object.owner) && !(plan.before.has_same(object) && plan.after.has_same(object)))
        return refuse(object.description() + kChangedInRange);
  return plan;
}

Result<Plan> make_plan(Workspace& workspace, const Options& options, Report& report) {
  RQ_TRY(Plan plan, read_schemas(workspace, options));
  RQ_TRY(plan.present, read_schema(workspace, kPresent));
  for (const std::string& name : plan.skipped) {
    if (plan.before.find(name) == nullptr && plan.after.find(name) == nullptr)
      return fail(Errc::BadRequest, "-skip-tables names " + name + ", but no such table existed at the write");
    report.notes.push_back("table " + name + " is skipped, and stays as it is");
  }
  RQ_CHECK(Planner(workspace, plan, report).run());
  if (options.edition >= 2) RQ_CHECK(use_single_quotes(workspace, plan, report));
  return plan;
}

}  // namespace rq::undo
