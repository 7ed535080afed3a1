#include "undo/script.h"

#include <algorithm>
#include <utility>

namespace rq::undo {
namespace {

constexpr std::size_t kInsertBytes = 4096;

constexpr std::string_view kCreateChecks = R"(CREATE TABLE IF NOT EXISTS temp.rq_undo_checks)"
                                           R"((problem CONSTRAINT "nothing was undone" CHECK (problem IS NULL)))";

constexpr std::string_view kPrologue = R"(-- $1
-- Apply the whole file with `rqlite -f`. It is one transaction, and changes nothing if one of its checks fails.
PRAGMA foreign_keys=OFF; BEGIN IMMEDIATE;
$2;
CREATE TABLE temp.rq_undo_counts(correct);
CREATE TABLE temp.rq_undo_skipped(name, n, row_group, label, reason, PRIMARY KEY(name, n));
CREATE TEMP TRIGGER rq_undo_report BEFORE INSERT ON rq_undo_checks WHEN typeof(new.problem) = 'text' BEGIN
  SELECT RAISE(ABORT, 'nothing was undone: ' || new.problem || '; plan the undo again for details');
END;
)";

constexpr std::string_view kEpilogue = R"(
DROP TABLE temp.rq_undo_counts;
DROP TABLE temp.rq_undo_skipped;
SAVEPOINT rq_undo;
$1;
INSERT OR ROLLBACK INTO temp.rq_undo_checks SELECT nullif(count(*), $2) FROM temp.rq_undo_checks;
SELECT 'all checks passed; committing' AS undo FROM temp.rq_undo_checks LIMIT 1;
DROP TABLE temp.rq_undo_checks;
COMMIT;
$3)";

// Omits the values that the script takes from the present rows, and the columns that are then NULL throughout.
Result<> write_inserts(Workspace& workspace, const StagedRows& rows, bool whole, const Sink& sink) {
  const auto value = [&](const Column& column) {
    const std::string name = quoted_name(column.name);
    const bool always = whole || find_column(rows.table.columns, column.name) == nullptr ||
                        find_column(rows.table.key, column.name) != nullptr;
    return always ? name : compose("iif($1, $2, NULL)", {rows.changes({column.name}), name});
  };
  const auto select = [&](const Columns& columns, const auto& render) {
    return compose("SELECT $1 FROM $2 u WHERE $3",
                   {list_of(columns, ", ", render), rows.name, whole ? "rq_changed IS NULL" : "rq_changed NOT NULL"});
  };
  const Columns all = rows.all_columns();
  RQ_TRY(const auto counts,
         workspace.rows(select(all, [&](const Column& one) { return "count(" + value(one) + ")"; })));
  Columns columns{{.name = "rq_n"}};
  for (std::size_t i = 0; i < all.size(); ++i)
    if (counts[0][i] != "0") columns.push_back(all[i]);
  std::string values;
  const auto flush = [&] {
    return sink(
        compose("INSERT INTO $1($2) VALUES $3;\n", {rows.name, column_list(columns), std::exchange(values, {})}));
  };
  RQ_CHECK(workspace.literal_rows(select(columns, value), [&](std::string_view row) {
    values.append(values.empty() ? "(" : ",\n  (").append(row) += ')';
    return values.size() < kInsertBytes ? Result<>() : flush();
  }));
  return values.empty() ? Result<>() : flush();
}

// Adds a check that all the rows have arrived.
Result<> write_rows(Workspace& workspace, const StagedRows& rows, std::string_view comment, const Sink& sink,
                    Steps& checks) {
  RQ_CHECK(sink("\n-- " + compose(comment, {quoted_text(rows.table.name)}) + "\n" + rows.create() + ";\n"));
  RQ_TRY(const std::int64_t count, workspace.number("SELECT count(*) FROM " + rows.name));
  checks.push_back({compose("(SELECT count(*) FROM $1) <> $2", {rows.name, std::to_string(count)}),
                    "rows are missing from the file"});
  RQ_TRY(const std::int64_t partial, workspace.number("SELECT count(rq_changed) FROM " + rows.name));
  if (partial < count) RQ_CHECK(write_inserts(workspace, rows, /*whole=*/true, sink));
  return partial > 0 ? write_inserts(workspace, rows, /*whole=*/false, sink) : Result<>();
}

std::string statement_of(const Step& step) {
  // A check could not read changes(): it opens a statement journal, for which a full-text index first writes.
  if (!step.is_check())
    return "SAVEPOINT rq_undo;\n" + step.sql +
           (step.changes.empty() ? "" : ";\nINSERT INTO temp.rq_undo_counts VALUES (changes() = " + step.changes + ")");
  if (step.rows == nullptr)
    return compose("INSERT INTO temp.rq_undo_checks VALUES ((SELECT $1 WHERE $2))",
                   {quoted_text(step.problem), step.sql});
  return compose("INSERT INTO temp.rq_undo_checks VALUES ((SELECT $1 || $2 || $3 FROM $4 u WHERE $5))",
                 {quoted_text(step.rows->table.name + " ("), step.rows->label(),
                  quoted_text("): " + step.problem + advice_after(step.problem)), step.rows->name, step.sql});
}

}  // namespace

Result<> write_script(Workspace& workspace, const Options& options, const Plan& plan, const Steps& steps,
                      const Sink& sink) {
  RQ_CHECK(sink(compose(kPrologue, {options.title, kCreateChecks})));
  Steps all;
  for (const TableChange& change : plan.tables) {
    RQ_CHECK(write_rows(workspace, change.old_rows, "Rows of $1 to restore", sink, all));
    RQ_CHECK(write_rows(workspace, change.new_rows, "Rows of $1 to remove or replace", sink, all));
  }
  all.insert(all.end(), steps.begin(), steps.end());
  const auto counted = std::ranges::count_if(steps, [](const Step& step) { return !step.changes.empty(); });
  all.push_back(
      {"(SELECT total(correct) FROM temp.rq_undo_counts) <> " + std::to_string(counted), "a statement has failed"});
  RQ_CHECK(
      sink("\n-- The savepoints keep these statements in a transaction even after an error has ended the first.\n"));
  for (const Step& step : all) RQ_CHECK(sink(statement_of(step) + ";\n"));
  for (const TableChange& change : plan.tables)
    RQ_CHECK(sink(compose("DROP TABLE $1;\nDROP TABLE $2;\n", {change.old_rows.name, change.new_rows.name})));
  if (options.skip_conflicts)
    RQ_CHECK(
        sink(compose("SELECT name || ' (' || label || '): ' || reason || iif($1, '; if it was not, undo it with "
                     "-trust-keys', '') AS skipped FROM temp.rq_undo_skipped;\n",
                     {skipped_as_replaced()})));
  return sink(compose(kEpilogue, {kCreateChecks, std::to_string(std::ranges::count_if(all, &Step::is_check)),
                                  options.foreign_keys ? "PRAGMA foreign_keys=ON;\n" : ""}));
}

}  // namespace rq::undo
