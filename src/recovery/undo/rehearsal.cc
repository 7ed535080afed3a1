#include "undo/rehearsal.h"

#include <map>
#include <set>
#include <utility>

namespace rq::undo {
namespace {

// An omitted row can put others in conflict, which the next round finds.
constexpr int kRoundsMax = 100;

class Rehearsal {
 public:
  Rehearsal(Workspace& workspace, const Plan& plan, Report& report)
      : workspace_(workspace), plan_(plan), report_(report) {}

  Result<> run(const Steps& steps) {
    for (int round = 0; round < kRoundsMax; ++round) {
      RQ_CHECK(attempt(steps));
      if (failed_.empty()) return {};
      RQ_CHECK(omit_failed());
    }
    const Conflict& first = report_.conflicts.front();
    return refuse(compose("a long chain of rows depends on $1 ($2): $3$4",
                          {first.table, first.row, first.reason, advice_after(first.reason)}));
  }

 private:
  Result<> attempt(const Steps& steps) {
    RQ_TRY(const Strings planned, rowid_sums());
    RQ_CHECK(workspace_.run("SAVEPOINT rehearsal"));
    for (const Step& step : steps) {
      if (!step.rehearsed) continue;
      if (!step.is_check() && !failed_.empty()) break;
      RQ_CHECK(step.is_check() ? check(step) : workspace_.run(step.sql));
    }
    RQ_TRY(const Strings assigned, rowid_sums());
    for (std::size_t i = 0; failed_.empty() && i < planned.size(); ++i)
      if (assigned[i] != planned[i] && !plan_.tables[i].restores_columns)
        report_.notes.push_back("some restored rows of " + plan_.tables[i].summary.name +
                                " get new rowids, because other rows have theirs; no column is affected");
    return workspace_.run("ROLLBACK TO rehearsal; RELEASE rehearsal");
  }

  // For each table. The steps only ever raise the rowids of old rows.
  Result<Strings> rowid_sums() {
    Strings sums;
    for (const TableChange& change : plan_.tables) {
      const StagedRows& rows = change.old_rows;
      RQ_TRY(const auto sum,
             workspace_.rows(rows.table.rowid.empty() ? "SELECT 0" : "SELECT total(rq_rowid) FROM " + rows.name));
      sums.push_back(sum[0][0]);
    }
    return sums;
  }

  Result<> check(const Step& step) {
    if (step.rows == nullptr) {
      RQ_TRY(const std::int64_t fails, workspace_.number("SELECT " + step.sql));
      return fails != 0 ? refuse(step.problem) : Result<>();
    }
    const TableChange* const change = plan_.change_of(step.rows->table.name);
    RQ_TRY(const auto rows,
           workspace_.rows(compose("SELECT rq_n, $1, iif($4, NULL, rq_group) FROM $2 u WHERE $3",
                                   {step.rows->label(), step.rows->name, step.sql, step.already_undone})));
    for (const Strings& row : rows) {
      const std::string& problem = step.is_check() ? step.problem : change->grouped.at(std::stoll(row[0]));
      if (reported_.contains({change, row[0]}) && !step.is_check()) continue;
      if (change->drops && !step.omits_only_columns)
        return refuse(compose("it created or altered table $1, which has a conflict in row ($2): $3$4",
                              {change->summary.name, row[1], problem, advice_after(problem)}));
      if (!reported_.emplace(change, row[0]).second) continue;
      if (!row[2].empty()) groups_.insert(row[2]);
      failed_[change].push_back(row[0]);
      report_.conflicts.push_back({change->summary.name, row[1], problem});
    }
    return {};
  }

  Result<> omit_failed() {
    const std::string in_failed_group = "rq_group IN (" + list_of(groups_, ",", std::identity()) + ")";
    for (const TableChange& change : plan_.tables)
      for (const StagedRows* const rows : {&change.old_rows, &change.new_rows})
        RQ_CHECK(check({.sql = in_failed_group, .rows = rows}));  // each row has a reason of its own
    for (const auto& [change, failed] : std::exchange(failed_, {})) {
      const std::string numbers = list_of(failed, ",", std::identity());
      for (const StagedRows* const rows : {&change->old_rows, &change->new_rows})
        RQ_CHECK(workspace_.run(compose("DELETE FROM $1 WHERE rq_n IN ($2)", {rows->name, numbers})));
    }
    return {};
  }

  Workspace& workspace_;
  const Plan& plan_;
  Report& report_;
  std::map<const TableChange*, Strings> failed_;  // the numbers of the changes that have yet to be omitted
  std::set<std::string> groups_;                  // of the failed changes
  std::set<std::pair<const TableChange*, std::string>> reported_;
};

}  // namespace

Result<> rehearse(Workspace& workspace, const Plan& plan, const Steps& steps, Report& report) {
  return Rehearsal(workspace, plan, report).run(steps);
}

}  // namespace rq::undo
