// The script turns foreign keys off so that no cascade runs, and instead checks the rows that it changes.
#include <algorithm>

#include "base/letters.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

// A foreign key of the schema that results from the script.
struct Reference {
  const Object* child = nullptr;
  std::string parent;
  Strings from, to;
};

bool has_columns(const Object* table, const Strings& names) {
  return table != nullptr && !names.empty() &&
         std::ranges::all_of(names, [&](const auto& name) { return find_column(table->columns, name) != nullptr; });
}

std::string row_value(const Strings& names, const std::string& prefix) {
  return list_of(names, ", ", [&](const std::string& name) { return prefix + quoted_name(name); });
}

Reference resolve(const Plan& plan, const Object& child, const ForeignKey& key) {
  Reference reference{&child, key.parent, key.from, key.to};
  const Object* parent = plan.resulting(key.parent);
  if (parent == nullptr) parent = plan.present.find(key.parent);
  if (key.to.empty() && parent != nullptr && parent->key.size() == key.from.size())
    for (const Column& part : parent->key) reference.to.push_back(part.name);
  return reference;
}

std::vector<Reference> references_of(const Plan& plan) {
  std::vector<Reference> references;
  for (const Schema* const schema : {&plan.present, &plan.create})
    for (const Object& child : schema->objects)
      for (const ForeignKey& key : child.foreign_keys)
        if (plan.resulting(child.name) == &child) references.push_back(resolve(plan, child, key));
  return references;
}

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

// A violation that existed before the write is part of the state to restore.
Result<> add_unless_older(Workspace& workspace, Step check, const std::string& violated_before, Steps& steps) {
  RQ_TRY(const auto older,
         workspace.rows(compose("SELECT group_concat(rq_n) FROM $1 u WHERE $2", {check.rows->name, violated_before})));
  if (!older[0][0].empty()) check.sql += " AND rq_n NOT IN (" + older[0][0] + ")";
  steps.push_back(std::move(check));
  return {};
}

}  // namespace

Result<> add_foreign_key_checks(Workspace& workspace, const Plan& plan, Phases& phases) {
  for (const Reference& reference : references_of(plan)) {
    const Object* const parent = plan.resulting(reference.parent);
    const Object* const old_parent = plan.before.find(reference.parent);
    const Object* const old_child = plan.before.find(*reference.child);
    const bool existed = old_child != nullptr && std::ranges::any_of(old_child->foreign_keys, [&](const auto& key) {
                           return key.parent == reference.parent && resolve(plan, *old_child, key).to == reference.to &&
                                  key.from == reference.from;
                         });
    if (const TableChange* const change = plan.change_of(reference.child->name))
      RQ_CHECK(add_unless_older(
          workspace,
          {lacks_parent(reference, parent, kPresent, reference.from),
           "refers to a row of " + reference.parent + " that no longer exists", &change->old_rows},
          existed ? lacks_parent(reference, old_parent, kBefore, reference.from) : "0", phases.postconditions));
    const TableChange* const change = plan.change_of(reference.parent);
    if (change != nullptr && has_columns(&change->new_rows.table, reference.to))
      RQ_CHECK(add_unless_older(workspace,
                                {leaves_orphans(reference, parent, kPresent),
                                 "a row of " + reference.child->name + " now refers to it", &change->new_rows},
                                existed ? leaves_orphans(reference, old_parent, kBefore) : "0", phases.postconditions));
  }
  return {};
}

// A parent is still the same row if the write kept its key, or if somebody has inserted it again with the same values.
Steps misdirected_children(const Plan& plan, const TableChange& parent, const std::string& numbers) {
  Steps checks;
  const Object& table = parent.old_rows.table;
  for (const Reference& reference : references_of(plan)) {
    const TableChange* const child = plan.change_of(reference.child->name);
    if (child == nullptr || !parent.keeps_table() || !equal_but_case(reference.parent, table.name) ||
        !has_columns(&table, reference.to))
      continue;
    const auto collated = [&](const std::string& name) {
      return "u." + quoted_name(name) + " COLLATE " + quoted_name(find_column(table.columns, name)->collation);
    };
    const std::string same_key = compose("($1) = ($2)", {row_value(reference.to, "t."), row_value(reference.to, "u.")});
    checks.push_back(
        {compose("($1) IN (SELECT $2 FROM $3 u WHERE rq_n IN ($4) AND NOT EXISTS (SELECT 1 FROM $5 t WHERE t.rq_n = "
                 "u.rq_n AND $6) AND NOT EXISTS (SELECT 1 FROM $7 t WHERE $6 AND $8))",
                 {row_value(reference.from, "+u."), list_of(reference.to, ", ", collated), parent.old_rows.name,
                  numbers, parent.new_rows.name, same_key, table.in(kPresent), same_values(table.columns)}),
         "refers to a row of " + table.name + " that cannot be restored", &child->old_rows});
  }
  return checks;
}

}  // namespace rq::undo
