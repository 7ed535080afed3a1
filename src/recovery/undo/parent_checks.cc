// A restored reference must lead to the parent that it had, and not to a new row with that parent's key. As in
// replacement_checks.cc, the trace covers the time up to the present state, and hashes the rest.
#include <algorithm>

#include "base/letters.h"
#include "undo/references.h"
#include "undo/row_hashes.h"
#include "undo/steps.h"

namespace rq::undo {
namespace {

using UniqueKeys = std::vector<Columns>;

bool contains(const Columns& columns, const Columns& part) { return except_columns(part, columns).empty(); }

// Whether the child u has a parent in the state for which the condition holds.
std::string has_parent(const Reference& reference, const char* state, const std::string& alias,
                       const std::string& condition) {
  return compose("EXISTS (SELECT 1 FROM $1.$2 $3 WHERE ($4) = ($5) AND $6)",
                 {state, quoted_name(reference.parent), alias, row_value(reference.to, alias + "."),
                  row_value(reference.from, "+u."), condition});
}

// The keys within `columns` that a new parent does not match by chance. It would match (tenant, id) with a reused id.
UniqueKeys independent_keys(const Object& parent, const Reference& reference, const Columns& columns) {
  Columns referenced;
  for (const std::string& name : reference.to) referenced.push_back({.name = name});
  UniqueKeys all{parent.key}, independent;
  for (const auto& [index, key] : parent.unique_keys) all.push_back(key);
  for (const Columns& key : all) {
    const auto is_reused_part = [&](const Columns& part) { return contains(key, part) && contains(referenced, part); };
    if (contains(columns, key) && std::ranges::none_of(all, is_reused_part)) independent.push_back(key);
  }
  return independent;
}

Columns columns_in(const Object& parent, const UniqueKeys& keys) {
  Columns parts;
  for (const Columns& key : keys) parts.insert(parts.end(), key.begin(), key.end());
  return common_columns(parent.columns, parts);
}

// Whether one of the keys identifies p. A key with a NULL in it is not unique.
std::string is_identified(const UniqueKeys& keys) {
  const auto has_value = [](const Column& column) { return "p." + quoted_name(column.name) + " NOT NULL"; };
  std::string condition = "0";
  for (const Columns& key : keys) condition += " OR " + list_of(key, " AND ", has_value);
  return "(" + condition + ")";
}

// Whether the earlier row t and the present row p have the same unique values, or are identical.
std::string is_same_parent(const Object& parent, const Reference& reference, const Object& earlier) {
  const UniqueKeys keys = independent_keys(parent, reference, earlier.columns);
  return compose("iif($1, $2, $3)",
                 {is_identified(keys), same_values(columns_in(parent, keys), "t", "p"),
                  contains(parent.columns, earlier.columns) ? same_values(earlier.columns, "t", "p") : "0"});
}

// Whether the present parent of u is another row than before the write.
std::string has_new_parent(const Plan& plan, const Reference& reference, const StagedRows& rows) {
  const Object& parent = *plan.present.find(reference.parent);
  if (parent.key.empty()) return "0";  // the referenced value is its only identity
  // REPLACE is a usual way to update a row, and leaves its other children in place too.
  std::string is_new = created_since(parent, "p", first_run(plan, rows));
  if (plan.skips(parent.name)) is_new += " OR " + inserted_by_runs(parent, "p");
  // An UPDATE can move a unique value to another row. If the write has done so, the script moves it back.
  const bool is_undone = plan.change_of(parent.name) != nullptr;
  if (const Object* const then = (is_undone ? plan.after : plan.before).find(parent); has_columns(then, reference.to))
    is_new += " OR " + has_parent(reference, is_undone ? kAfter : kBefore, "t",
                                  "NOT " + same_values(common_columns(parent.key, then->columns), "t", "p"));
  std::string differs = "1";
  if (const Object* const before = plan.before.find(parent); has_columns(before, reference.to)) {
    differs = "NOT " + has_parent(reference, kBefore, "t", is_same_parent(parent, reference, *before));
    // An older orphan has no parent to lose. In a range, though, the parent can be newer than the state before.
    if (!plan.has_runs) differs += " AND " + has_parent(reference, kBefore, "t", "1");
  }
  return has_parent(reference, kPresent, "p", compose("($1) AND $2", {is_new, differs}));
}

// Prefers the columns that are least likely to be updated, because the script must apply while the parent is in use.
Result<Columns> hashed_parent_columns(Workspace& workspace, const Object& parent, const Reference& reference,
                                      const Object& after) {
  const auto last_rows = [&](const char* state) {
    return compose("(SELECT * FROM $1 ORDER BY $2 DESC LIMIT 1000)", {parent.in(state), column_list(parent.key)});
  };
  const std::string pairs = compose(
      "$1 u, $2 t WHERE $3 AND NOT $4",
      {last_rows(kAfter), parent.in(kPresent), same_identity(parent), created_since(parent, "t", "1")});
  const Columns all = common_columns(parent.columns, after.columns);
  RQ_TRY(const Columns stable, equal_columns(workspace, all, pairs));
  UniqueKeys stable_keys = independent_keys(parent, reference, stable);
  RQ_TRY(const std::int64_t unidentified, workspace.number(compose("SELECT count(*) FROM $1 p WHERE NOT $2",
                                                                   {last_rows(kPresent), is_identified(stable_keys)})));
  if (unidentified > 0) stable_keys.clear();
  UniqueKeys with_stable = independent_keys(parent, reference, parent.columns);
  with_stable.push_back(stable);
  std::vector<Columns> candidates{columns_in(parent, stable_keys), stable, columns_in(parent, with_stable)};
  // If most rows keep changing, like the balances of accounts, a script that compares all columns never applies.
  RQ_TRY(const std::int64_t is_busy,
         workspace.number(compose("SELECT 2 * total($1) < count(*) FROM $2", {same_values(all), pairs})));
  if (is_busy == 0) candidates.push_back(all);
  return first_identifying(workspace, parent, candidates);
}

// Whether SQLite may have assigned the parent's key again since the present state.
Result<std::string> may_get_new_parent(Workspace& workspace, const Plan& plan, const Reference& reference,
                                       const StagedRows& rows, Report& report) {
  const Object& parent = *plan.present.find(reference.parent);
  const Object* const after = plan.after.find(parent);
  if (!parent.reuses_keys || !has_columns(after, reference.to)) return "0";
  const auto key = std::ranges::find_if(
      reference.to, [&](const std::string& name) { return equal_but_case(name, parent.key.front().name); });
  if (key == reference.to.end()) return "0";
  RQ_TRY(const Columns hashed, hashed_parent_columns(workspace, parent, reference, *after));
  note_omitted_columns(parent, hashed, report);
  const std::string& referring = reference.from.at(static_cast<std::size_t>(key - reference.to.begin()));
  const std::string keys = compose("SELECT DISTINCT $1 FROM $2", {quoted_name(referring), rows.name});
  RQ_TRY(const std::string unproven, lacks_witness(workspace, parent, hashed, {keys, "p"}));
  return has_parent(reference, kPresent, "p", unproven);
}

// Whether the script gives u a reference that it lacks at present. Any other would have the same parent without the
// write. Other checks ensure that the new versions of the rows are present.
std::string restores_reference(const TableChange& child, const Reference& reference) {
  std::string is_written = child.old_rows.changes(reference.from);
  const Object &before = child.old_rows.table, &after = child.new_rows.table;
  if (!has_columns(&after, reference.from) || key_list(before) != key_list(after) || before.rowid != after.rowid)
    return is_written;
  Columns same = child.keeps_table() ? Columns{{.name = "rq_n"}} : before.key;
  if (same.empty()) same.push_back({.name = "rq_rowid"});
  for (const std::string& name : reference.from) same.push_back({.name = name});
  return compose("$1 AND $2 NOT IN (SELECT $3 FROM $4 t)",
                 {is_written, fingerprint(same, "u"), fingerprint(same, "t"), child.new_rows.name});
}

Result<> add_parent_check(Workspace& workspace, const Plan& plan, const Reference& reference, Phases& phases,
                          Report& report) {
  const TableChange* const child = plan.change_of(reference.child->name);
  if (child == nullptr || !has_columns(plan.present.find(reference.parent), reference.to)) return {};
  const StagedRows& rows = child->old_rows;
  const std::string is_restored = restores_reference(*child, reference);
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
