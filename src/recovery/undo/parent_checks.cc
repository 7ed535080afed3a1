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

// Whether the present parent of u is another row than before. An identical row counts as the same.
std::string has_new_parent(const Trace& trace, const Plan& plan, const Reference& reference, const StagedRows& rows) {
  const Object &parent = *plan.present.find(reference.parent), &before = *plan.before.find(reference.parent);
  if (parent.key.empty()) return "0";  // the referenced value is its only identity
  const auto same = [](const Columns& columns, const Object& earlier) {
    return same_values(common_columns(columns, earlier), "t", "p");
  };
  const bool is_untraced = trace.has_gap() || trace.later_keys.has_rename(parent.name);
  std::string is_new = is_untraced ? "1" : inserted_since(parent, "p", first_run(plan, rows));
  std::string differs = "NOT " + has_parent(reference, kBefore, "t", same(parent.columns, before));
  if (const Object* const after = plan.after.find(parent); has_columns(after, reference.to)) {
    // An UPDATE can move a unique value to another row.
    is_new += " OR " + has_parent(reference, kAfter, "t", "NOT " + same(parent.key, *after));
    if (!plan.has_runs) differs += " AND NOT " + has_parent(reference, kAfter, "t", same(parent.columns, *after));
  }
  // An older orphan has no parent to lose. In a range, though, the parent can be newer than the state before.
  if (!plan.has_runs) differs += " AND " + has_parent(reference, kBefore, "t", "1");
  return has_parent(reference, kPresent, "p", compose("($1) AND $2", {is_new, differs}));
}

// Whether SQLite may have assigned the parent's key again since the present state. Updated columns are never hashed:
// the script does not write to the parent, so it must apply however busy that table is.
Result<std::string> may_get_new_parent(Workspace& workspace, const Plan& plan, const Reference& reference,
                                       const StagedRows& rows, Report& report) {
  const Object& parent = *plan.present.find(reference.parent);
  const Object* const after = plan.after.find(parent);
  const bool refers_to_key = find_column(parent.key, reference.to.front()) != nullptr;
  if (!parent.reuses_keys || !refers_to_key || !has_columns(after, reference.to)) return "0";
  const std::string last_rows = compose("(SELECT * FROM $1 ORDER BY $2 DESC LIMIT 1000) u, $3 t WHERE $4 AND NOT $5",
                                        {parent.in(kAfter), column_list(parent.key), parent.in(kPresent),
                                         same_identity(parent), inserted_since(parent, "t", "1")});
  RQ_TRY(const Columns stable, equal_columns(workspace, common_columns(parent.columns, *after), last_rows));
  note_omitted_columns(parent, stable, report);
  const std::string keys = compose("SELECT DISTINCT $1 FROM $2", {quoted_name(reference.from.front()), rows.name});
  RQ_TRY(const std::string unproven, lacks_witness(workspace, parent, stable, {keys, "p"}));
  return has_parent(reference, kPresent, "p", unproven);
}

Result<> add_parent_check(Workspace& workspace, const Plan& plan, const Reference& reference, Phases& phases,
                          Report& report) {
  const TableChange* const child = plan.change_of(reference.child->name);
  if (child == nullptr || !has_columns(plan.present.find(reference.parent), reference.to) ||
      !has_columns(plan.before.find(reference.parent), reference.to))
    return {};
  const StagedRows& rows = child->old_rows;
  const std::string is_restored = rows.changes(reference.from);
  RQ_TRY(const auto found,
         workspace.rows(compose("SELECT count(*), group_concat(iif($1, rq_n, NULL)) FROM $2 u WHERE $3 AND $4",
                                {has_new_parent(workspace.trace(), plan, reference, rows), rows.name, is_restored,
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
