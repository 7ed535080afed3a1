#include "activity/workload_meter.h"

#include <algorithm>
#include <utility>

#include "activity/diagnosis_rules.h"
#include "activity/index_advisor.h"
#include "sql/statement_facts.h"
#include "transaction/transactions.h"

namespace rq::activity {
namespace {

using pb::Expense;
using sql::Statements;
using transaction::TransactionFacts;

constexpr auto kLongWrite = std::chrono::milliseconds(100);
constexpr auto kAdviceTime = std::chrono::seconds(1);  // of each minute
constexpr std::uint64_t kLeastCostUs = 10'000;         // so that a database with little to do writes no record
constexpr int kExpensesTaken = 12;                     // each is compiled
constexpr std::size_t kRequestsListed = 300;           // more than the read pool runs

Expense sampled_expense(Expense::Kind kind, std::uint64_t interval_us, std::size_t waiters) {
  Expense out;
  out.set_kind(kind);
  out.set_time_us(interval_us);
  out.set_waited_us(interval_us * waiters);
  return out;
}

Expense holder_expense(const TransactionFacts& holder, std::uint64_t interval_us, std::size_t waiters) {
  Expense out = sampled_expense(holder.holds_row_locks ? Expense::ROW_LOCKS : Expense::WRITE_LOCK, interval_us,
                                waiters);
  out.set_user(holder.user);
  HeldStatements statements = statements_of(holder);
  for (std::string& shape : statements.shapes) out.add_statements(std::move(shape));
  out.set_plan(statements.last_sql);
  if (holder.state == TransactionFacts::State::Idle) out.set_idle_us(interval_us);
  return out;
}

Expense exclusive_expense(const transaction::ExclusiveUses::Use& use, std::uint64_t interval_us, std::size_t waiters) {
  Expense out = sampled_expense(Expense::EXCLUSIVE, interval_us, waiters);
  out.set_user(use.user);
  out.set_reason(std::string(transaction::ExclusiveUses::kReasons.at(static_cast<std::size_t>(use.reason)).name));
  if (!use.sql.empty()) out.add_statements(sql::shape_of(use.sql, Statements::kTextBytes).text);
  return out;
}

// SQLite carries out some PRAGMAs while it compiles them, even for EXPLAIN.
bool has_query_plan(std::string_view sql) {
  using enum sql::Verb;
  sql::StatementFacts first;
  sql::StatementScanner(sql).next(first);
  const auto verbs = {Select, With, Insert, Replace, Update, Delete};
  return std::ranges::count(verbs, first.verb) != 0;
}

// Only statements count the rows that they scan, and not those of an automatic index.
bool may_need_index(const Expense& one, const std::string& plan) {
  if (one.kind() != Expense::STATEMENT)
    return one.max_us() >= whole_us(kLongWrite) && one.idle_us() <= one.time_us() / 2;
  return is_selective_scan(one) || plan.find(" USING AUTOMATIC ") != std::string::npos;
}

Result<std::vector<std::string>> read_schema(store::Store& store) {
  Result<std::vector<std::string>> script = fail(Errc::NotOpen);
  store.with_database([&] {
    const auto reader = sql::Connection::open(
        sql::Purpose::Reader, {.path = store.database_path(), .cache_kib = 64, .extensions = store.extensions()});
    if (reader) script = schema_script(**reader);
  });
  return script;
}

}  // namespace

WorkloadMeter::Seen WorkloadMeter::sample(std::chrono::nanoseconds interval) {
  Seen seen;
  seen.is_in_use = sample_log() || store_.statements().has_recent();
  if (!store_.is_leader()) return seen;
  const std::uint64_t interval_us = whole_us(interval);
  const transaction::Gate::Stats gate = store_.transactions().stats().gate;
  const LockWaits waits{store_.transactions().list(), gate.waiting_turns + gate.held_back,
                        store_.row_locks().table().waits()};
  auto held_before = std::exchange(held_us_, {});
  for (const TransactionFacts& one : waits.transactions)
    if (one.holds_write_lock || one.holds_row_locks) held_us_[one.key] = held_before[one.key] + interval_us;
  auto blamed = blame(waits);
  const std::size_t queued = blamed[nullptr];
  for (const auto& [holder, waiters] : blamed) {
    if (holder == nullptr) continue;
    Expense expense = holder_expense(*holder, interval_us, waiters);
    expense.set_max_us(std::min(held_us_[holder->key], whole_us(holder->age)));
    add_expense(sum_, expense);
    if (expense.max_us() > seen.holder.max_us()) seen.holder = std::move(expense);
  }
  if (const auto use = store_.row_locks().exclusive_uses().oldest())
    add_expense(sum_, exclusive_expense(*use, interval_us, waits.for_write_lock + waits.for_rows.size()));
  const bool has_long_write = sample_long_write(waits, queued, interval_us);
  if (!has_long_write && queued > 0) add_expense(sum_, sampled_expense(Expense::COMMITS, interval_us, queued));
  keep_worst(sum_, kExpensesSummed);
  seen.is_in_use |= has_long_write || !held_us_.empty();
  return seen;
}

WorkloadMeter::Timed WorkloadMeter::Timed::advance(const Histogram& to) {
  const Histogram::Snapshot now = to.snapshot();
  const Timed before = std::exchange(*this, {now.count, now.sum / 1000});
  return {count - before.count, time_us - before.time_us};
}

// Each interval is judged alone, because the mean of a minute hides a few slow syncs among thousands of fast ones.
bool WorkloadMeter::sample_log() {
  const replica::Stats& stats = store_.raft_stats();
  const std::int64_t before = std::exchange(proposals_, stats.proposals.value());
  const auto add_if_slow = [this](Expense::Kind kind, Timed timed, std::uint64_t waiters) {
    if (timed.count == 0 || timed.time_us / timed.count < kSlowSyncUs) return;
    Expense expense = sampled_expense(kind, timed.time_us / timed.count, waiters);
    expense.set_count(timed.count);
    expense.set_time_us(timed.time_us);
    add_expense(sum_, expense);
  };
  const Timed syncs = syncs_.advance(stats.fsync), commits = commits_.advance(stats.commit);
  add_if_slow(Expense::DISK, syncs, 0);
  add_if_slow(Expense::COMMITS, commits, std::max(commits.count, static_cast<std::uint64_t>(proposals_ - before)));
  sum_.set_syncs(sum_.syncs() + syncs.count);
  sum_.set_sync_us(sum_.sync_us() + syncs.time_us);
  return syncs.count > 0;
}

// `queued`: the writers that wait for a lock whose holder waits for the log.
bool WorkloadMeter::sample_long_write(const LockWaits& waits, std::size_t queued, std::uint64_t interval_us) {
  const std::optional<replica::RunningEntry> entry = store_.running_entry();
  if (!entry || entry->waiting || entry->elapsed < kLongWrite || entry->statement.empty()) return false;
  auto [writes, omitted] = store_.statements().running(kRequestsListed, [](auto sql) { return std::string(sql); });
  std::erase_if(writes, [](const auto& one) { return one.can_cancel || one.waits == Statements::Waits::Lock; });
  // A COMMIT or VACUUM is not listed as running. It is then taken to be the oldest request in the log.
  const bool is_listed = !writes.empty() && !writes.front().waits;
  std::pair<std::chrono::nanoseconds, std::string> author;
  if (!writes.empty()) author = {writes.front().time, writes.front().user};
  std::size_t writers = writes.size() + omitted + queued;
  for (const TransactionFacts& one : waits.transactions) {
    const bool commits = one.state == TransactionFacts::State::Committing;
    const bool is_next = one.state == TransactionFacts::State::Waiting && held_us_.contains(one.key);
    writers += commits || (is_next && one.blocked_by.empty()) ? 1 : 0;
    if (commits && !is_listed && one.age > author.first) author = {one.age, one.user};
  }
  const std::string& sql = is_listed ? writes.front().text : entry->statement;
  Expense expense = sampled_expense(Expense::LONG_WRITE, interval_us, std::max<std::size_t>(writers, 1) - 1);
  expense.set_user(author.second);
  expense.add_statements(sql::shape_of(sql, Statements::kTextBytes).text);
  expense.set_plan(sql);
  expense.set_max_us(whole_us(entry->elapsed));
  add_expense(sum_, expense);
  return true;
}

void WorkloadMeter::add_statements() {
  std::vector<Statements::Recent> all = store_.statements().take_recent();
  std::uint64_t calls = 0;
  for (const Statements::Recent& one : all) calls += one.calls;
  all.resize(std::min<std::size_t>(all.size(), kExpensesTaken));
  for (const Statements::Recent& one : all) {
    Expense& out = *sum_.add_expenses();
    out.set_user(one.user);
    out.add_statements(one.shape);
    out.set_plan(one.example.empty() ? one.shape : one.example);
    out.set_count(one.calls);
    out.set_time_us(whole_us(one.sum));
    out.set_max_us(whole_us(one.longest));
    out.set_requests(one.requests);
    out.set_rows(one.rows);
    out.set_scanned(one.scanned);
    out.set_all_calls(calls);
  }
}

// `expense.plan()` is still the SQL with its values, on which the use of a partial index or LIKE depends.
void WorkloadMeter::add_indexes(Expense& expense) {
  const SteadyTime begun = clock_.now();
  if (begun >= advice_until_) {
    advice_.clear();
    advice_until_ = begun + std::chrono::minutes(1);
    advice_time_left_ = kAdviceTime;
  }
  const auto [known, is_new] = advice_.try_emplace(*expense.statements().rbegin(), fail(Errc::Timeout));
  if (is_new && advice_time_left_.count() > 0) {
    if (const auto schema = read_schema(store_))
      known->second = advise_indexes(*schema, expense.plan(),
                                     {clock_, begun + advice_time_left_, store_.foreign_keys()});
    advice_time_left_ -= clock_.now() - begun;
  }
  if (!known->second) return;
  expense.set_has_tried_indexes(true);
  for (const std::string& index : *known->second) expense.add_indexes(index);
}

pb::Workload WorkloadMeter::take() {
  sample_log();
  add_statements();
  pb::Workload out = std::exchange(sum_, {});
  keep_worst(out, kExpensesTaken);
  auto& expenses = *out.mutable_expenses();
  while (!expenses.empty() && cost_us(*expenses.rbegin()) < kLeastCostUs) expenses.RemoveLast();
  const sql::Redactor redact = store_.redactor();
  for (Expense& expense : expenses) {
    for (std::string& sql : *expense.mutable_statements()) sql = redact(sql);
    const std::string plan = has_query_plan(expense.plan()) ? store_.plan_of(expense.plan()) : "";
    if (has_query_plan(expense.plan()) && may_need_index(expense, plan)) add_indexes(expense);
    expense.set_plan(plan.substr(0, Statements::kTextBytes));
  }
  return out;
}

}  // namespace rq::activity
