#include "activity/diagnosis_rules.h"

#include <algorithm>
#include <map>

#include "base/letters.h"
#include "base/strings.h"
#include "sql/statements.h"
#include "transaction/exclusive_uses.h"

namespace rq::activity {
namespace {

using pb::Expense;

constexpr std::uint64_t kLargeScanRows = 1000, kLoopCalls = 200, kLoopPercent = 30, kLoopCallUs = 1000;

std::uint64_t ratio_of(std::uint64_t sum, std::uint64_t count) { return sum / std::max<std::uint64_t>(count, 1); }

std::string times_of(const Expense& one, const std::string& noun) {
  return counted_text(one.count(), noun) + " took " + rounded_time(one.time_us()) + " (mean " +
         rounded_time(ratio_of(one.time_us(), one.count())) + ")";
}

const char* scan_advice(const Expense& one) {
  if (!is_selective_scan(one)) return "process fewer rows at a time";
  if (one.has_tried_indexes()) return "no plain index helps; look for functions or mixed types in its conditions";
  return "an index is probably missing on the columns that it filters, joins or sorts by";
}

const char* lock_advice(const Expense& one) {
  constexpr std::uint64_t kShortHoldUs = 90'000;  // below one sample
  if (one.max_us() < kShortHoldUs)
    return one.kind() == Expense::ROW_LOCKS ? "many short transactions lock the same rows; lock those rows last"
                                            : "many short transactions queue; combine them, or enable row locks";
  if (one.idle_us() > one.time_us() / 2)
    return "the application was busy elsewhere after the last statement; commit before that work";
  return "most of that time was spent in the last statement; make it faster";
}

Diagnosis diagnose_exclusive_lock(const Expense& one, const std::string& waited) {
  using Uses = transaction::ExclusiveUses;
  const auto* const found = std::ranges::find(Uses::kReasons, one.reason(), &Uses::Description::name);
  const Uses::Description& reason = found != Uses::kReasons.end() ? *found : Uses::kReasons.back();
  return {one, "exclusive_lock",
          "Exclusive lock: " + std::string(reason.cause) + " wanted or held it for " + rounded_time(one.time_us()) +
              ", and " + waited + ", including that one",
          std::string(reason.advice)};
}

Diagnosis diagnose_expense(const Expense& one) {
  const std::string waited = "writers waited " + rounded_time(one.waited_us());
  // The longest includes its time before the first sample or waiter, and the sum does not.
  const std::uint64_t held_us = std::max(one.time_us(), one.max_us());
  const std::string held = rounded_time(held_us) + " (longest " + rounded_time(one.max_us()) + ")";
  const bool has_rows = one.kind() == Expense::ROW_LOCKS;
  if (has_rows || one.kind() == Expense::WRITE_LOCK)
    return {one, has_rows ? "row_locks" : "write_lock",
            "Lock holder: " + waited + " for transactions that held " + (has_rows ? "row locks" : "the write lock") +
                " for " + held,
            lock_advice(one)};
  if (one.kind() == Expense::EXCLUSIVE) return diagnose_exclusive_lock(one, waited);
  if (one.kind() == Expense::LONG_WRITE)
    return {one, "long_write", "Long write: " + waited + " while it ran for " + held,
            "add an index, or change fewer rows at a time, as .backfill does"};
  if (one.kind() == Expense::DISK)
    return {one, "disk", "Slow disk: " + times_of(one, "slow sync") + (one.waited_us() == 0 ? "" : ", and " + waited),
            "use a faster or less busy disk on these nodes"};
  if (one.kind() == Expense::COMMITS)
    return {one, "commits", "Replication: " + waited + " for commits",
            "look for a leader change, a slow network or overloaded nodes, or commit less often"};
  return diagnose_statement(one);
}

// A commit can wait for two syncs, and commits overlap. So a quarter of their time is enough to explain them.
void blame_disk_for_commits(pb::Workload& sum) {
  auto& all = *sum.mutable_expenses();
  const auto find = [&all](Expense::Kind kind) {
    return std::find_if(all.begin(), all.end(), [kind](const Expense& one) { return one.kind() == kind; });
  };
  const auto disk = find(Expense::DISK), commits = find(Expense::COMMITS);
  if (disk == all.end() || commits == all.end() || disk->time_us() < commits->time_us() / 4) return;
  disk->set_waited_us(commits->waited_us());
  disk->set_is_problem(disk->is_problem() || commits->is_problem());
  all.erase(commits);
}

}  // namespace

Diagnosis diagnose_statement(const Expense& one) {
  const std::string times = times_of(one, "call");
  const std::uint64_t scanned = ratio_of(one.scanned(), one.count()), rows = ratio_of(one.rows(), one.count());
  if (scanned >= kLargeScanRows)
    return {one, "scan",
            "Full scan: " + times + ", each scanning " + std::to_string(scanned) + " rows for " + std::to_string(rows),
            scan_advice(one)};
  const std::uint64_t percent = ratio_of(one.count() * 100, one.all_calls());
  const std::string trips = ", and their round trips about " + rounded_time(cost_us(one) - one.time_us());
  if (ratio_of(one.time_us(), one.count()) >= kLoopCallUs) return {one, "statement", "Statement: " + times, ""};
  if (one.requests() < kLoopCalls || percent < kLoopPercent || one.statements().empty() ||
      !lower_case(one.statements(0)).starts_with("select"))
    return {one, "statement", "Statement: " + times + trips, ""};
  return {one, "repeated", "Repeated query, " + std::to_string(percent) + " % of all statements: " + times + trips,
          "if an N+1 loop sends it, fetch the rows together with a join or IN"};
}

bool is_selective_scan(const Expense& expense) {
  return ratio_of(expense.scanned(), expense.count()) >= kLargeScanRows && expense.scanned() / 10 > expense.rows();
}

std::string rounded_time(std::uint64_t microseconds) {
  if (microseconds >= 600 * kLongUs) return std::to_string(microseconds / (60 * kLongUs)) + " min";
  if (microseconds < 1000) return std::to_string(microseconds) + " us";
  const bool is_short = microseconds < 1'000'000;
  const std::uint64_t tenths = is_short ? (microseconds + 50) / 100 : (microseconds + 50'000) / 100'000;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + (is_short ? " ms" : " s");
}

std::uint64_t cost_us(const Expense& expense) {
  if (expense.kind() == Expense::STATEMENT)
    return expense.time_us() + (expense.requests() * whole_us(sql::Statements::Recent::kRoundTrip));
  if (expense.kind() == Expense::DISK)  // the nodes sync in parallel
    return std::max(expense.waited_us(), ratio_of(expense.time_us(), static_cast<std::uint64_t>(expense.nodes_size())));
  return expense.waited_us() + (expense.kind() == Expense::LONG_WRITE ? expense.time_us() : 0);
}

void add_expense(pb::Workload& sum, const Expense& more) {
  for (Expense& one : *sum.mutable_expenses()) {
    if (one.kind() != more.kind() || one.user() != more.user() || one.reason() != more.reason() ||
        !std::ranges::equal(one.statements(), more.statements()))
      continue;
    if (!more.plan().empty() && (one.plan().empty() || more.max_us() > one.max_us())) one.set_plan(more.plan());
    if (one.indexes().empty()) *one.mutable_indexes() = more.indexes();
    one.set_has_tried_indexes(one.has_tried_indexes() || more.has_tried_indexes());
    one.set_is_problem(one.is_problem() || more.is_problem());
    one.set_count(one.count() + more.count());
    one.set_time_us(one.time_us() + more.time_us());
    one.set_max_us(std::max(one.max_us(), more.max_us()));
    one.set_waited_us(one.waited_us() + more.waited_us());
    one.set_idle_us(one.idle_us() + more.idle_us());
    one.set_requests(one.requests() + more.requests());
    one.set_rows(one.rows() + more.rows());
    one.set_scanned(one.scanned() + more.scanned());
    one.set_all_calls(one.all_calls() + more.all_calls());
    one.set_first_ms(std::min(one.first_ms(), more.first_ms()));
    one.set_last_ms(std::max(one.last_ms(), more.last_ms()));
    for (const std::string& node : more.nodes())
      if (std::ranges::count(one.nodes(), node) == 0) one.add_nodes(node);
    return;
  }
  *sum.add_expenses() = more;
}

void add_outage(pb::Workload& sum, const pb::Outage& more) {
  pb::Outage* const last = sum.outages().empty() ? nullptr : &*sum.mutable_outages()->rbegin();
  if (last == nullptr || last->to_ms() != more.from_ms() || last->is_down() != more.is_down())
    return sum.add_outages()->CopyFrom(more);
  last->set_to_ms(more.to_ms());
  last->set_waited_us(last->waited_us() + more.waited_us());
  last->set_failed(last->failed() + more.failed());
}

void add_workload(pb::Workload& sum, const pb::Workload& more, int expenses_max) {
  sum.set_node(more.node());
  sum.set_minute_ms(more.minute_ms());
  sum.set_syncs(sum.syncs() + more.syncs());
  sum.set_sync_us(sum.sync_us() + more.sync_us());
  for (const Expense& expense : more.expenses()) add_expense(sum, expense);
  for (const pb::Outage& outage : more.outages()) add_outage(sum, outage);
  sum.mutable_timeline()->MergeFrom(more.timeline());
  if (sum.expenses_size() > expenses_max) keep_worst(sum, expenses_max);
}

void keep_worst(pb::Workload& workload, int expenses_max) {
  auto& all = *workload.mutable_expenses();
  std::sort(all.pointer_begin(), all.pointer_end(), [](const Expense* a, const Expense* b) {
    return std::pair(rank_of(*a), b->kind()) > std::pair(rank_of(*b), a->kind());
  });
  if (all.size() > expenses_max) all.DeleteSubrange(expenses_max, all.size() - expenses_max);
}

void count_problems_once(pb::Workload& workload) {
  blame_disk_for_commits(workload);
  keep_worst(workload, kExpensesSummed);
  std::map<std::string, Expense*> worst;  // by its last statement
  for (Expense& one : *workload.mutable_expenses()) {
    if (!one.is_problem() || one.statements().empty() || one.idle_us() > one.time_us() / 2) continue;
    Expense& first = *worst.emplace(*one.statements().rbegin(), &one).first->second;
    if (&first == &one || first.kind() == one.kind()) continue;
    one.set_is_problem(false);
    if (first.indexes().empty()) *first.mutable_indexes() = one.indexes();
  }
}

std::vector<pb::Workload> best_copies(const std::vector<pb::Workload>& copies) {
  const auto total = [](const pb::Workload& workload) {
    std::uint64_t sum = workload.sync_us();
    for (const Expense& expense : workload.expenses()) sum += cost_us(expense);
    for (const pb::Outage& outage : workload.outages())
      sum += outage.waited_us() + (1000 * static_cast<std::uint64_t>(outage.to_ms() - outage.from_ms()));
    return std::pair(sum, workload.timeline_size());  // an earlier release has none
  };
  std::vector<pb::Workload> best;
  for (const pb::Workload& copy : copies) {
    const auto known = std::ranges::find(best, copy.node(), &pb::Workload::node);
    if (known == best.end())
      best.push_back(copy);
    else if (total(copy) > total(*known))
      *known = copy;
  }
  return best;
}

std::vector<Diagnosis> diagnose(const std::vector<pb::Workload>& workloads) {
  pb::Workload sum;
  for (const pb::Workload& workload : workloads) add_workload(sum, workload, kExpensesSummed);
  count_problems_once(sum);
  keep_worst(sum, kExpensesKept);
  std::vector<Diagnosis> out;
  for (const Expense& expense : sum.expenses()) {
    out.push_back(diagnose_expense(expense));
    if (!expense.indexes().empty())
      out.back().advice = "this index was missing then, and the query planner would use it";
  }
  return out;
}

}  // namespace rq::activity
