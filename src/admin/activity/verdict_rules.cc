#include "activity/verdict_rules.h"

#include <algorithm>

#include "activity/outage_rules.h"
#include "base/strings.h"

namespace rq::activity {
namespace {

constexpr std::uint64_t kStallUs = 250'000;        // of one wait that a person notices
constexpr std::uint64_t kSustainedUs = 3'000'000;  // of a minute
constexpr std::uint64_t kSlowCallUs = 100'000, kWastedRows = 1'000'000;
constexpr std::int64_t kStepsMax = 120;

bool is_problem(const pb::Expense& one) {
  const std::uint64_t cost = cost_us(one), mean_us = one.time_us() / std::max<std::uint64_t>(one.count(), 1);
  if (one.max_us() >= kLongUs && one.kind() != pb::Expense::ROW_LOCKS && one.kind() != pb::Expense::WRITE_LOCK)
    return true;
  if (one.kind() == pb::Expense::DISK || one.kind() == pb::Expense::COMMITS || one.kind() == pb::Expense::EXCLUSIVE)
    return cost >= kSustainedUs || (cost >= kLongUs && mean_us >= kStallUs);
  if (one.kind() != pb::Expense::STATEMENT)
    return one.waited_us() >= kSustainedUs || std::min(one.waited_us(), one.max_us()) >= kStallUs;
  const bool may_lack_index = !one.indexes().empty() || (is_selective_scan(one) && !one.has_tried_indexes());
  if (may_lack_index && one.scanned() >= kWastedRows) return true;
  const std::string kind = diagnose_statement(one).kind;
  if (kind == "repeated") return cost >= kLongUs;
  return cost >= kSustainedUs && (kind == "scan" || may_lack_index || mean_us >= kSlowCallUs);
}

// Commits wait while there is no leader, and a new one holds writes back. A slow disk may have caused both, though.
void blame_outage_for_commits(pb::Workload& minute) {
  auto& all = *minute.mutable_expenses();
  const auto commits = std::ranges::find(all, pb::Expense::COMMITS, &pb::Expense::kind);
  const auto is_slow_disk = [](const pb::Expense& one) { return one.kind() == pb::Expense::DISK && is_problem(one); };
  if (minute.outages().empty() || commits == all.end() || std::ranges::any_of(all, is_slow_disk)) return;
  pb::Outage& outage = *minute.mutable_outages(0);
  outage.set_waited_us(std::max(outage.waited_us(), commits->waited_us()));
  all.erase(commits);
}

// Divides the cost of an outage among the steps that it overlaps.
void spread_cost(const pb::Expense& outage, const pb::Period& period, Verdict& out) {
  std::vector<std::uint64_t>& steps = outage.is_problem() ? out.lost_us : out.ordinary_us;
  const std::int64_t from = outage.first_ms() - period.from_ms();
  const std::int64_t to = std::max(outage.last_ms() - period.from_ms(), from + 1);
  for (std::int64_t i = 0; i < std::ssize(steps); ++i) {
    const std::int64_t ms = std::min(to, (i + 1) * out.step_ms) - std::max(from, i * out.step_ms);
    const double share = static_cast<double>(std::max<std::int64_t>(ms, 0)) / static_cast<double>(to - from);
    steps[static_cast<std::size_t>(i)] += static_cast<std::uint64_t>(share * static_cast<double>(cost_us(outage)));
  }
}

}  // namespace

void judge_minute(pb::Workload& minute) {
  blame_outage_for_commits(minute);
  for (pb::Expense& one : *minute.mutable_expenses()) one.set_is_problem(is_problem(one));
  pb::Workload once = minute;
  count_problems_once(once);
  if (once.expenses().empty()) return;
  pb::Workload::Minute& sum = *minute.add_timeline();
  sum.set_minute_ms(minute.minute_ms());
  for (const pb::Expense& one : once.expenses())
    one.is_problem() ? sum.set_lost_us(sum.lost_us() + cost_us(one))
                     : sum.set_ordinary_us(sum.ordinary_us() + cost_us(one));
}

Verdict verdict_of(std::vector<pb::Workload> workloads, const pb::Period& period, Reporters reporters) {
  Verdict out;
  const std::int64_t length_ms = period.to_ms() - period.from_ms();
  out.step_ms = minute_of(((length_ms - 1) / kStepsMax) + kMinuteMs);
  out.lost_us.resize(static_cast<std::size_t>((length_ms + out.step_ms - 1) / out.step_ms));
  out.ordinary_us = out.lost_us;
  for (pb::Workload& workload : workloads) {
    if (workload.timeline().empty()) judge_minute(workload);  // an earlier release reports only the sum
    for (const pb::Workload::Minute& minute : workload.timeline()) {
      const auto step = static_cast<std::size_t>((minute.minute_ms() - period.from_ms()) / out.step_ms);
      if (step >= out.lost_us.size()) continue;
      out.lost_us[step] += minute.lost_us();
      out.ordinary_us[step] += minute.ordinary_us();
    }
  }
  out.causes = diagnose_outages(workloads, reporters.with_outages);
  for (const Diagnosis& outage : out.causes) spread_cost(outage.expense, period, out);
  std::ranges::move(diagnose(workloads), std::back_inserter(out.causes));
  std::ranges::stable_sort(out.causes, std::ranges::greater(),
                           [](const Diagnosis& one) { return rank_of(one.expense); });
  std::uint64_t problems = 0, lost_us = 0;
  for (const Diagnosis& one : out.causes) {
    problems += one.expense.is_problem() ? 1 : 0;
    lost_us += one.expense.is_problem() ? cost_us(one.expense) : 0;
  }
  out.causes.resize(std::min<std::size_t>(out.causes.size(), kExpensesKept));
  if (problems > 0)
    out.text = counted_text(problems, "problem") + " cost clients about " + rounded_time(lost_us);
  else if (reporters.silent > 0)
    out.text = "No problem is recorded, but " + counted_text(reporters.silent, "node") + " did not respond";
  else
    out.text = "Nothing was wrong";
  return out;
}

}  // namespace rq::activity
