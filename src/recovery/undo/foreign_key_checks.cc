// The script turns foreign keys off so that no cascade runs, and instead checks the rows that it changes.
#include <algorithm>

#include "undo/references.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

// Whether no parent has the values of these columns of u. As in SQLite, the parent's affinity and collation apply.
std::string lacks_parent(const Reference& reference, const Object* parent, const char* state, const Strings& columns) {
  std::string complete = list_of(columns, " AND ",
                                 [](const auto& name) { return "u." + quoted_name(name) + " NOT NULL"; });
  if (!has_columns(parent, reference.to)) return complete;
  return compose("$1 AND NOT EXISTS (SELECT 1 FROM $2 t WHERE ($3) = ($4))",
                 {complete, parent->in(state), row_value(reference.to, "t."), row_value(columns, "+u.")});
}

std::string leaves_orphans(const Reference& reference, const Object* parent, const char* state) {
  return compose("$1 AND ($2) IN (SELECT $3 FROM $4 t)",
                 {lacks_parent(reference, parent, state, reference.to), row_value(reference.to, "u."),
                  row_value(reference.from, "t."), reference.child->in(state)});
}

// Whether the undo gives no parent the values of these columns of u.
std::string is_not_restored(const Reference& reference, const TableChange* parent, const Strings& columns) {
  if (parent == nullptr) return "1";
  if (!parent->keeps_table() || !has_columns(&parent->old_rows.table, reference.to)) return "0";
  const auto collated = [&](const std::string& name) {
    return quoted_name(name) + " COLLATE " + quoted_name(find_column(parent->old_rows.table.columns, name)->collation);
  };
  return compose("iif(($1) IN (SELECT $2 FROM $3), 0, 1)",
                 {row_value(columns, "+u."), list_of(reference.to, ", ", collated), parent->old_rows.name});
}

// For the state before the script: whether a child that stays refers to u, whose key the undo removes.
std::string would_leave_orphans(const Plan& plan, const Reference& reference) {
  const TableChange* const child = plan.change_of(reference.child->name);
  if (child != nullptr && !child->keeps_table()) return "0";
  return compose("$1 AND ($2) IN (SELECT $3 FROM $4 t WHERE iif($5, 0, 1))",
                 {is_not_restored(reference, plan.change_of(reference.parent), reference.to),
                  row_value(reference.to, "u."), row_value(reference.from, "t."), reference.child->in(kPresent),
                  child == nullptr ? "0" : child->new_rows.selects("1")});
}

struct Violation {
  const Strings& columns;                // of the staged rows
  std::string before, forecast, result;  // conditions: before the write, before the script and after it
};

// A violation that existed before the write is part of the state to restore.
Result<> add_unless_older(Workspace& workspace, const StagedRows& rows, const Violation& violation,
                          const std::string& problem, Phases& phases) {
  RQ_TRY(const auto older,
         workspace.rows(compose("SELECT group_concat(rq_n) FROM $1 u WHERE $2", {rows.name, violation.before})));
  const std::string applies = compose("$1 AND rq_n NOT IN ($2) AND ", {rows.changes(violation.columns), older[0][0]});
  phases.forecasts.push_back({applies + violation.forecast, problem, &rows});
  phases.postconditions.push_back({applies + violation.result, problem, &rows});
  return {};
}

}  // namespace

Result<> add_foreign_key_checks(Workspace& workspace, const Plan& plan, Phases& phases) {
  for (const Reference& reference : references_of(plan)) {
    const Object* const parent = plan.resulting(reference.parent);
    const Object* const old_parent = plan.before.find(reference.parent);
    const Object* const old_child = plan.before.find(*reference.child);
    const TableChange* const change = plan.change_of(reference.parent);
    // The state before a range says nothing about the rows that other writes inserted within it.
    const bool existed = !plan.has_runs && old_child != nullptr &&
                         std::ranges::any_of(old_child->foreign_keys, [&](const auto& key) {
                           return key.parent == reference.parent && resolve(plan, *old_child, key).to == reference.to &&
                                  key.from == reference.from;
                         });
    if (const TableChange* const child = plan.change_of(reference.child->name)) {
      const Violation orphan{reference.from,
                             existed ? lacks_parent(reference, old_parent, kBefore, reference.from) : "0",
                             is_not_restored(reference, change, reference.from) + " AND " +
                                 lacks_parent(reference, plan.present.find(reference.parent), kPresent, reference.from),
                             lacks_parent(reference, parent, kPresent, reference.from)};
      RQ_CHECK(add_unless_older(workspace, child->old_rows, orphan,
                                "refers to a row of " + reference.parent + " that no longer exists", phases));
    }
    if (change == nullptr || !has_columns(&change->new_rows.table, reference.to)) continue;
    const Violation orphans{reference.to, existed ? leaves_orphans(reference, old_parent, kBefore) : "0",
                            would_leave_orphans(plan, reference), leaves_orphans(reference, parent, kPresent)};
    RQ_CHECK(add_unless_older(workspace, change->new_rows, orphans,
                              "a row of " + reference.child->name + " now refers to it", phases));
  }
  return {};
}

// Within one table, or from one that is created again, only a parent whose key comes or goes is linked. Otherwise one
// conflict would prevent the undo of an UPDATE of a whole tree.
std::vector<Link> foreign_key_links(const Plan& plan) {
  std::vector<Link> links;
  for (const Reference& reference : references_of(plan)) {
    const TableChange *const child = plan.change_of(reference.child->name), *const parent = plan.change_of(
                                                                                reference.parent);
    if (child == nullptr || parent == nullptr || parent->drops) continue;
    for (const auto version : {&TableChange::old_rows, &TableChange::new_rows}) {
      const StagedRows &children = child->*version, &parents = parent->*version;
      if (!has_columns(&children.table, reference.from) || !has_columns(&parents.table, reference.to)) continue;
      links.push_back(
          {child, parent, "refers to a row of " + parents.table.name + " that cannot be restored",
           "a row of " + children.table.name + " that refers to it is in conflict",
           compose("SELECT t.rq_n, u.rq_n FROM $1 t CROSS JOIN $2 u WHERE ($3) = ($4) AND $5",
                   {children.name, parents.name, row_value(reference.to, "u."), row_value(reference.from, "+t."),
                    child == parent || child->drops ? parents.changes(reference.to) : "1"})});
    }
  }
  return links;
}

}  // namespace rq::undo
