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
CREATE TEMP TRIGGER rq_undo_report BEFORE INSERT ON rq_undo_checks WHEN typeof(new.problem) = 'text' BEGIN
  SELECT RAISE(ABORT, 'nothing was undone: ' || new.problem || '; run rqlited history undo again for details');
END;
)";

constexpr std::string_view kEpilogue = R"(
DROP TABLE temp.rq_undo_counts;
SAVEPOINT rq_undo;
$1;
INSERT OR ROLLBACK INTO temp.rq_undo_checks SELECT nullif(count(*), $2) FROM temp.rq_undo_checks;
SELECT 'all checks passed; committing' AS undo FROM temp.rq_undo_checks LIMIT 1;
DROP TABLE temp.rq_undo_checks;
COMMIT;
$3)";

// Adds a check that all the rows have arrived.
Result<> write_rows(Workspace& workspace, const StagedRows& rows, std::string_view comment, const Sink& sink,
                    Steps& checks) {
  RQ_CHECK(sink("\n-- " + compose(comment, {quoted_text(rows.table.name)}) + "\n" + rows.create() + ";\n"));
  std::string values;
  std::size_t count = 0;
  const auto flush = [&] {
    return sink(compose("INSERT INTO $1 VALUES $2;\n", {rows.name, std::exchange(values, {})}));
  };
  RQ_CHECK(workspace.literal_rows("SELECT * FROM " + rows.name, [&](std::string_view row) {
    values.append(values.empty() ? "(" : ",\n  (").append(row) += ')';
    ++count;
    return values.size() < kInsertBytes ? Result<>() : flush();
  }));
  checks.push_back({compose("(SELECT count(*) FROM $1) <> $2", {rows.name, std::to_string(count)}),
                    "rows are missing from the file"});
  return values.empty() ? Result<>() : flush();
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
                 {quoted_text(step.rows->table.name + " ("), step.rows->label(), quoted_text("): " + step.problem),
                  step.rows->name, step.sql});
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
  return sink(compose(kEpilogue, {kCreateChecks, std::to_string(std::ranges::count_if(all, &Step::is_check)),
                                  options.foreign_keys ? "PRAGMA foreign_keys=ON;\n" : ""}));
}

}  // namespace rq::undo
