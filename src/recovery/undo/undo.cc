#include "undo/undo.h"

#include <algorithm>

#include "undo/rehearsal.h"
#include "undo/script.h"

namespace rq::undo {
namespace {

Result<Report> plan_and_write(const Options& options, const Sink& sink) {
  Workspace workspace;
  RQ_CHECK(workspace.open(options));
  Report report;
  RQ_TRY(Plan plan, make_plan(workspace, options, report));
  RQ_CHECK(assign_groups(workspace, plan));
  RQ_TRY(const Steps steps, make_steps(workspace, plan, report));
  RQ_CHECK(rehearse(workspace, plan, steps, report));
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

}  // namespace rq::undo
