// A restored reference must lead to the parent that it had, and not to a new row with that parent's key. As in
// replacement_checks.cc, the trace covers the time up to the present state, and hashes the rest.
#include "undo/references.h"
#include "undo/row_hashes.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

// The parent's definition may have changed since.
Columns common_columns(const Columns& columns, const Object& earlier) {
  return except_columns(columns, except_columns(columns, earlier.columns));
}

// Whether the child u has a parent in the state for which the condition holds.
std::string has_parent(const Reference& reference, const char* state, const std::string& alias,
                       const std::string& condition) {
  return compose("EXISTS (SELECT 1 FROM $1.$2 $3 WHERE ($4) = ($5) AND $6)",
                 {state, quoted_name(reference.parent), alias, row_value(reference.to, alias + "."),
                  row_value(reference.from, "+u."), condition});
}

// The first run that has changed u.
std::string first_run(const Plan& plan, const StagedRows& rows) {
  if (!plan.has_runs) return "1";
  return compose("ifnull((SELECT t.rq_run FROM $1 t WHERE $2), 1)",
                 {rows.table.in(kRangeBefore), rows.table.key.empty() ? rows.is_at() : same_identity(rows.table)});
}

// They identify a parent besides the referenced columns.
Columns other_unique_columns(const Object& parent, const Reference& reference) {
  Columns others = except_columns(parent.columns, parent.key);
  for (const auto& [index, parts] : parent.unique_keys) others = except_columns(others, parts);
  Columns columns = except_columns(parent.columns, others);
  for (const std::string& name : reference.to) columns = except_columns(columns, {{.name = name}});
  return columns;
}

// Whether the earlier row t and the present row p have the same unique values, or are identical.
std::string is_same_parent(const Object& parent, const Reference& reference, const Object& earlier) {
  const bool lost_columns = !except_columns(earlier.columns, parent.columns).empty();
  std::string identical = lost_columns ? "0" : same_values(earlier.columns, "t", "p");
  const Columns unique = common_columns(other_unique_columns(parent, reference), earlier);
  if (unique.empty()) return identical;
  const auto has_value = [](const Column& column) { return "WHEN p." + quoted_name(column.name) + " NOT NULL THEN 1"; };
  return compose("iif(CASE $1 END, $2, $3)",
                 {list_of(unique, " ", has_value), same_values(unique, "t", "p"), identical});
}

// Whether the present parent of u is another row than before the write.
std::string has_new_parent(const Plan& plan, const Reference& reference, const StagedRows& rows) {
  const Object& parent = *plan.present.find(reference.parent);
  if (parent.key.empty()) return "0";  // the referenced value is its only identity
  std::string is_new = inserted_since(parent, "p", first_run(plan, rows));
  if (plan.skips(parent.name)) is_new += " OR " + inserted_by_runs(parent, "p");
  // An UPDATE can move a unique value to another row. If the write has done so, the script moves it back.
  const bool is_undone = plan.change_of(parent.name) != nullptr;
  if (const Object* const then = (is_undone ? plan.after : plan.before).find(parent); has_columns(then, reference.to))
    is_new += " OR " + has_parent(reference, is_undone ? kAfter : kBefore, "t",
                                  "NOT " + same_values(common_columns(parent.key, *then), "t", "p"));
  std::string differs = "1";
  if (const Object* const before = plan.before.find(parent); has_columns(before, reference.to)) {
    differs = "NOT " + has_parent(reference, kBefore, "t", is_same_parent(parent, reference, *before));
    // An older orphan has no parent to lose. In a range, though, the parent can be newer than the state before.
    if (!plan.has_runs) differs += " AND " + has_parent(reference, kBefore, "t", "1");
  }
  return has_parent(reference, kPresent, "p", compose("($1) AND $2", {is_new, differs}));
}

// Never all columns: the script does not write to the parent, so it must apply however busy that table is.
Result<Columns> hashed_parent_columns(Workspace& workspace, const Object& parent, const Columns& unique,
                                      const Object& after) {
  const std::string last_rows = compose("(SELECT * FROM $1 ORDER BY $2 DESC LIMIT 1000) u, $3 t WHERE $4 AND NOT $5",
                                        {parent.in(kAfter), column_list(parent.key), parent.in(kPresent),
                                         same_identity(parent), inserted_since(parent, "t", "1")});
  RQ_TRY(Columns stable, equal_columns(workspace, common_columns(parent.columns, after), last_rows));
  const Columns stable_unique = except_columns(unique, except_columns(unique, stable));
  for (const Columns& columns : {stable_unique, stable, unique}) {
    RQ_TRY(const bool identify, tell_last_rows_apart(workspace, parent, columns));
    if (identify) return columns;
  }
  return stable;
}

// Whether SQLite may have assigned the parent's key again since the present state.
Result<std::string> may_get_new_parent(Workspace& workspace, const Plan& plan, const Reference& reference,
                                       const StagedRows& rows, Report& report) {
  const Object& parent = *plan.present.find(reference.parent);
  const Object* const after = plan.after.find(parent);
  const bool refers_to_key = find_column(parent.key, reference.to.front()) != nullptr;
  if (!parent.reuses_keys || !refers_to_key || !has_columns(after, reference.to)) return "0";
  RQ_TRY(const Columns hashed,
         hashed_parent_columns(workspace, parent, other_unique_columns(parent, reference), *after));
  note_omitted_columns(parent, hashed, report);
  const std::string keys = compose("SELECT DISTINCT $1 FROM $2", {quoted_name(reference.from.front()), rows.name});
  RQ_TRY(const std::string unproven, lacks_witness(workspace, parent, hashed, {keys, "p"}));
  return has_parent(reference, kPresent, "p", unproven);
}

Result<> add_parent_check(Workspace& workspace, const Plan& plan, const Reference& reference, Phases& phases,
                          Report& report) {
  const TableChange* const child = plan.change_of(reference.child->name);
  if (child == nullptr || !has_columns(plan.present.find(reference.parent), reference.to)) return {};
  const StagedRows& rows = child->old_rows;
  const std::string is_restored = rows.changes(reference.from);
  RQ_TRY(const auto found,
         workspace.rows(compose("SELECT count(*), group_concat(iif($1, rq_n, NULL)) FROM $2 u WHERE $3 AND $4",
                                {has_new_parent(plan, reference, rows), rows.name, is_restored,
                                 has_parent(reference, kPresent, "p", "1")})));
  if (found[0][0] == "0") return {};
  RQ_TRY(const std::string later, may_get_new_parent(workspace, plan, reference, rows, report));
  add_check_of_old_rows(*child,
                        {compose("rq_n IN ($1) OR $2 AND $3", {found[0][1], is_restored, later}),
                         compose("refers to a row of $1 that $2", {reference.parent, kMayBeReplaced})},
                        phases);
  return {};
}

}  // namespace

Result<> add_parent_checks(Workspace& workspace, const Plan& plan, Phases& phases, Report& report) {
  for (const Reference& reference : references_of(plan)) {
    const TableChange* const parent = plan.change_of(reference.parent);
    if (parent != nullptr && parent->reassigns_keys)
      report.notes.push_back(
          compose("the write replaced rows of $1; later rows of $2 that refer to them will refer to the restored rows",
                  {reference.parent, reference.child->name}));
    const bool keeps_parents = parent == nullptr || parent->keeps_table() || parent->restores_columns;
    if (keeps_parents) RQ_CHECK(add_parent_check(workspace, plan, reference, phases, report));
  }
  return {};
}

}  // namespace rq::undo
