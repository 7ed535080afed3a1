// What SQLite stores outside the users' tables: AUTOINCREMENT counters, fields of the header, and statistics.
#include <algorithm>
#include <map>

#include "undo/steps.h"

namespace rq::undo {
namespace {

// The rows of one of SQLite's own tables, which exist only once they are needed.
Result<std::vector<Strings>> rows_if_present(Workspace& workspace, const char* state, const char* table,
                                             const char* columns) {
  RQ_TRY(const std::int64_t exists,
         workspace.number(compose("SELECT count(*) FROM $1.sqlite_schema WHERE name = '$2'", {state, table})));
  if (exists == 0) return std::vector<Strings>();
  return workspace.rows(compose("SELECT $1 FROM $2.$3", {columns, state, table}));
}

struct Sequence {
  std::string before = "NULL", after = "NULL", rowid = "NULL";  // as SQL
};

// A counter goes back only if no later write has moved it. Its value is read first, because the script moves it too.
void restore_sequence(const std::string& table, const Sequence& sequence, Phases& phases) {
  const auto step = [&](std::string_view pattern) {
    return compose(pattern, {quoted_text(table), sequence.before, sequence.after, sequence.rowid});
  };
  phases.prepare.push_back(
      {step("INSERT INTO temp.rq_undo_sequence SELECT $1, iif(max(seq) IS $3, $2, max(max(seq), coalesce($2, 0))) "
            "FROM main.sqlite_sequence WHERE name = $1")});
  phases.create_others.push_back({step("DELETE FROM main.sqlite_sequence WHERE name = $1")});
  phases.finish.push_back({step(
      "INSERT INTO main.sqlite_sequence(rowid, name, seq) SELECT iif($4 IN (SELECT rowid FROM "
      "main.sqlite_sequence), NULL, $4), name, seq FROM temp.rq_undo_sequence WHERE name = $1 AND seq NOT NULL")});
  phases.finish.push_back({step("NOT EXISTS (SELECT 1 FROM temp.rq_undo_sequence WHERE name = $1 AND seq IS "
                                "(SELECT sum(seq) FROM main.sqlite_sequence WHERE name = $1))"),
                           "the AUTOINCREMENT counter of " + table + " could not be restored"});
}

Result<> add_sequence_steps(Workspace& workspace, const Plan& plan, Phases& phases, Report& report) {
  std::map<std::string, Sequence> sequences;
  RQ_TRY(const auto before, rows_if_present(workspace, kBefore, "sqlite_sequence", "name, quote(seq), rowid"));
  RQ_TRY(const auto after, rows_if_present(workspace, kAfter, "sqlite_sequence", "name, quote(seq)"));
  for (const Strings& row : before) sequences[row[0]] = {.before = row[1], .rowid = row[2]};
  for (const Strings& row : after) sequences[row[0]].after = row[1];
  for (auto& [table, sequence] : sequences)
    if (plan.has_runs) sequence.before = sequence.after;  // the writes that are kept may have moved it
  std::erase_if(sequences, [&plan](const auto& one) {
    return plan.skips(one.first) || plan.resulting(one.first) == nullptr ||
           (one.second.before == one.second.after && plan.change_of(one.first) == nullptr);
  });
  if (sequences.empty()) return {};
  // VACUUM removes sqlite_sequence after the last table that used it was dropped.
  RQ_TRY(const std::int64_t exists,
         workspace.number("SELECT count(*) FROM main.sqlite_schema WHERE name = 'sqlite_sequence'"));
  if (exists == 0) {
    phases.prepare.push_back({"CREATE TABLE main.rq_undo_counter(id INTEGER PRIMARY KEY AUTOINCREMENT)"});
    phases.prepare.push_back({"DROP TABLE main.rq_undo_counter"});
  }
  phases.prepare.push_back({"CREATE TABLE temp.rq_undo_sequence(name, seq)"});
  for (const auto& [table, sequence] : sequences) {
    restore_sequence(table, sequence, phases);
    if (plan.change_of(table) == nullptr)
      report.other_changes.push_back("changed the AUTOINCREMENT counter of " + table);
  }
  phases.finish.push_back({"DROP TABLE temp.rq_undo_sequence"});
  return {};
}

}  // namespace

Result<> add_counter_steps(Workspace& workspace, const Plan& plan, Phases& phases, Report& report) {
  for (const char* const field : {"user_version", "application_id"}) {
    RQ_TRY(const std::int64_t before, workspace.number(compose("PRAGMA $1.$2", {kBefore, field})));
    RQ_TRY(const std::int64_t after, workspace.number(compose("PRAGMA $1.$2", {kAfter, field})));
    if (before == after) continue;
    if (plan.has_runs) return refuse(std::string(field) + kChangedInRange);
    const auto text = [&](std::string_view pattern) {
      return compose(pattern, {field, std::to_string(before), std::to_string(after)});
    };
    report.other_changes.push_back(text("changed $1 from $2 to $3"));
    phases.preconditions.push_back({text("(SELECT $1 FROM pragma_$1) <> $3"), text("$1 has changed since")});
    phases.finish.push_back({text("PRAGMA $1 = $2")});
    phases.postconditions.push_back({text("(SELECT $1 FROM pragma_$1) <> $2"), text("$1 could not be restored")});
  }
  RQ_TRY(const auto before, rows_if_present(workspace, kBefore, "sqlite_stat1", "*"));
  RQ_TRY(const auto after, rows_if_present(workspace, kAfter, "sqlite_stat1", "*"));
  if (before != after ||
      std::ranges::any_of(before, [&](const Strings& row) { return plan.drop.find(row[0]) != nullptr; }))
    report.notes.emplace_back("the statistics of the query planner are not restored; run ANALYZE afterward");
  return add_sequence_steps(workspace, plan, phases, report);
}

}  // namespace rq::undo
