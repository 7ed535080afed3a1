#include "undo/undo.h"

#include <algorithm>

#include "undo/examples.h"
#include "undo/rehearsal.h"
#include "undo/repeated_values.h"
#include "undo/script.h"

namespace rq::undo {
namespace {

Result<Report> plan_and_write(const Options& options, const Sink& sink) {
  Workspace workspace;
  RQ_CHECK(workspace.open(options));
  Report report;
  RQ_TRY(Plan plan, make_plan(workspace, options, report));
  if (options.trace->has_gap() && !options.trust_keys)
    report.notes.emplace_back("some later writes could not be replayed, so a change of any column is a conflict");
  if (options.trace->has_gap())
    report.notes.emplace_back("writes that could not be replayed may have set rows to the same values again");
  for (TableChange& change : plan.tables) {
    if (options.examples == 0) break;
    RQ_TRY(change.summary.examples, example_rows(workspace, change, options.examples));
  }
  RQ_CHECK(assign_groups(workspace, plan));
  RQ_TRY(const Steps steps, make_steps(workspace, plan, report));
  RQ_CHECK(rehearse(workspace, plan, steps, report));
  RQ_CHECK(report_repeated_values(workspace, plan, report));
  bool has_work = !report.other_changes.empty();
  for (const TableChange& change : plan.tables) {
    TableSummary& table = report.tables.emplace_back(change.summary);
    table.conflicts = std::ranges::count(report.conflicts, table.name, &Conflict::table);
    has_work |= table.inserted + table.updated + table.deleted > table.conflicts;
  }
  report.has_script = has_work && (report.conflicts.empty() || options.skip_conflicts);
  if (report.has_script) RQ_CHECK(write_script(workspace, options, plan, steps, sink));
  return report;
}

}  // namespace

Result<Report> reverse(const Options& options, const Sink& sink) {
  Result<Report> report = plan_and_write(options, sink);
  if (report || report.error().code != Errc::Sql) return report;
  return refuse("a trial on a copy of the database failed: " + report.error().text());
}

Result<> check_same_rows(Options options) {
  options.present = options.before;
  Workspace workspace;
  RQ_CHECK(workspace.open(options));
  RQ_TRY(const Plan plan, read_schemas(workspace, options));
  for (const Object& table : plan.before.objects) {
    if (table.storage != Storage::Rows || plan.skips(table.name)) continue;
    RQ_TRY(const bool differ, plan.after.has_same(table) ? contents_differ(workspace, table) : true);
    if (differ)
      return refuse("requests that share a log entry write other rows of " + table.name + " when they run separately");
  }
  return {};
}

}  // namespace rq::undo
