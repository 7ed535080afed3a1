#include "activity/local_activity.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/go_text.h"
#include "base/strings.h"
#include "transaction/transactions.h"

namespace rq::activity {
namespace {

using sql::Statements;
using transaction::TransactionFacts;

constexpr std::size_t kRowsMax = 200;  // of each list

std::uint64_t microseconds(std::chrono::nanoseconds time) { return static_cast<std::uint64_t>(time.count() / 1000); }
std::uint64_t milliseconds(std::chrono::nanoseconds time) { return microseconds(time) / 1000; }

const char* name_of(pb::Request::Kind kind) {
  return kind == pb::Request::EXECUTE ? "execute" : kind == pb::Request::QUERY ? "query" : "request";
}

const char* name_of(Statements::Waits waits) {
  switch (waits) {
    case Statements::Waits::Connection:
      return "read_pool";
    case Statements::Waits::Lock:
      return "write_lock";
    case Statements::Waits::Log:
      return "log";
    case Statements::Waits::Apply:
      return "apply";
  }
  return "";
}

const char* name_of(TransactionFacts::State state) {
  switch (state) {
    case TransactionFacts::State::Idle:
      return "idle";
    case TransactionFacts::State::Running:
      return "running";
    case TransactionFacts::State::Waiting:
      return "waiting";
    case TransactionFacts::State::Committing:
      return "committing";
  }
  return "";
}

// A transaction's key is a hash of its ticket, so this much of it lets nobody use the transaction.
std::string name_of(const TransactionFacts& transaction) {
  return "t" + hex_text(big_endian(transaction.key.substr(0, 8)));
}

void put_totals(const Statements& statements, const sql::Redactor& redact, pb::LookResponse& out) {
  for (const Statements::Use& use : statements.uses(redact)) {
    if (static_cast<std::size_t>(out.statements_size()) >= kRowsMax) break;
    pb::StatementTimes& row = *out.add_statements();
    row.set_text(use.text);
    row.set_kind(name_of(use.kind));
    row.set_calls(use.calls);
    row.set_errors(use.errors);
    row.set_rows(use.rows);
    row.set_total_us(microseconds(use.sum));
    row.set_mean_us(microseconds(use.sum) / std::max<std::uint64_t>(use.calls, 1));
    row.set_max_us(microseconds(use.longest));
    // A bucket's upper bound may lie beyond what was seen.
    row.set_p95_us(std::min(use.times.quantile(0.95) / 1000, row.max_us()));
  }
}

std::string position_of(const Statements::Seen& seen) {
  return seen.statements > 1 ? "." + std::to_string(seen.id.statement + 1) : "";
}

bool is_applied(const Statements::Seen& seen) { return !seen.can_cancel && !seen.waits; }

Result<> cancel_transaction(transaction::Transactions& transactions, std::string_view name) {
  for (const TransactionFacts& transaction : transactions.list()) {
    if (name_of(transaction) != name) continue;
    if (transactions.cancel(transaction.key)) return {};
    return fail(Errc::Unsupported, "the transaction is already being committed or rolled back");
  }
  return fail(Errc::NotFound);
}

Result<> cancel_write(store::Store& store, std::uint64_t run, int statement) {
  if (statement != command::Progress::kAll) {
    const auto listed = store.statements().running(kRowsMax, [](std::string_view) { return std::string(); }).seen;
    const auto applied = std::ranges::find_if(listed, is_applied);
    if (applied == listed.end() || applied->id.statement != statement) return fail(Errc::NotFound);
  }
  return store.cancel_running(run);
}

// Succeeds once the request has no write here that may still be stopped. Its own response has the outcome.
Result<> interrupt_request(store::Store& store, std::uint64_t cancel_key) {
  // The run is looked up first. If it is still the current one when it is stopped, it is the one that had the key.
  const std::optional<replica::RunningEntry> entry = store.running_entry();
  const Statements::Write write = store.statements().interrupt(cancel_key);
  if (write == Statements::Write::None) return {};
  if (write == Statements::Write::Applying && entry) return store.cancel_running(entry->id);
  return fail(Errc::Busy, "the write waits for earlier ones, and can be stopped only when its turn comes");
}

// `name`: an ID without its process. Errc::NotFound: it has ended.
Result<> cancel_named(store::Store& store, std::string_view name) {
  if (name.starts_with('t')) return cancel_transaction(store.transactions(), name);
  if (!name.starts_with('r') && !name.starts_with('w')) return fail(Errc::NotFound);
  const std::size_t dot = std::min(name.find('.'), name.size());
  const auto number = to_number<std::uint64_t>(name.substr(1, dot - 1));
  const auto position = to_number<int>(name.substr(std::min(dot + 1, name.size())));
  if (!number || (dot < name.size() && position.value_or(0) < 1)) return fail(Errc::NotFound);
  const int statement = position ? *position - 1 : command::Progress::kAll;
  return name.starts_with('w') ? cancel_write(store, *number, statement)
                               : store.statements().cancel({*number, statement});
}

}  // namespace

LocalActivity::LocalActivity(Rng& rng) : prefix_(hex_text(rng.next()).substr(8) + "-") {}

void LocalActivity::report(store::Store& store, const pb::LookRequest& request, pb::LookResponse& out) const {
  out.set_complete(true);
  out.set_leads(store.is_leader());
  out.set_statements_since_ms(unix_ms(store.statements().since()));
  const sql::Redactor redact = store.redactor();
  if (request.part() != pb::LookRequest::TOTALS) {
    put_running(store, redact, out);
    put_transactions(store, redact, out);
  }
  if (request.part() != pb::LookRequest::RUNNING) put_totals(store.statements(), redact, out);
}

// Every member knows the statement on its apply thread. Only the one that proposed it also lists its request, which
// knows the user. The two become one row, unless the apply thread has moved on meanwhile.
void LocalActivity::put_running(store::Store& store, const sql::Redactor& redact, pb::LookResponse& out) const {
  const std::optional<replica::RunningEntry> before = store.running_entry();
  const Statements::Listing listing = store.statements().running(kRowsMax, redact);
  const std::optional<replica::RunningEntry> entry = store.running_entry();
  pb::Running* applied = nullptr;
  if (entry && before && entry->id == before->id) {
    applied = out.add_running();
    applied->set_id(prefix_ + "w" + std::to_string(entry->id));
    applied->set_text(entry->statement);
    applied->set_index(entry->index.value);
    applied->set_since_ms(milliseconds(entry->elapsed));
    if (entry->waiting) applied->set_waits_for("leader");
    applied->set_can_cancel(!entry->cannot_cancel);
    if (entry->cannot_cancel) applied->set_cannot_cancel(entry->cannot_cancel->detail);
  }
  out.set_omitted(listing.omitted);
  for (const Statements::Seen& seen : listing.seen) {
    const bool merged = applied != nullptr && is_applied(seen);
    pb::Running& row = merged ? *std::exchange(applied, nullptr) : *out.add_running();
    row.set_id((merged ? row.id() : prefix_ + "r" + std::to_string(seen.id.request)) + position_of(seen));
    row.set_text(seen.text);
    row.set_user(seen.user);
    row.set_position(static_cast<std::uint32_t>(seen.id.statement + 1));
    row.set_of(static_cast<std::uint32_t>(seen.statements));
    if (merged) continue;
    row.set_since_ms(milliseconds(seen.time));
    if (seen.waits) row.set_waits_for(name_of(*seen.waits));
    row.set_can_cancel(seen.can_cancel);
    if (!seen.can_cancel) row.set_cannot_cancel(Statements::kCannotCancel);
  }
}

void LocalActivity::put_transactions(store::Store& store, const sql::Redactor& redact, pb::LookResponse& out) const {
  std::vector<TransactionFacts> all = store.transactions().list();
  std::ranges::sort(all, std::ranges::greater(),
                    [](const TransactionFacts& one) { return std::pair(one.holds_write_lock, one.age); });
  if (all.size() > kRowsMax) out.set_omitted(out.omitted() + all.size() - kRowsMax);
  for (const TransactionFacts& transaction : std::span(all).first(std::min(all.size(), kRowsMax))) {
    pb::OpenTransaction& row = *out.add_transactions();
    row.set_id(prefix_ + name_of(transaction));
    row.set_user(transaction.user);
    row.set_text(redact(transaction.sql));
    row.set_state(name_of(transaction.state));
    row.set_since_ms(milliseconds(transaction.age));
    row.set_write_lock(transaction.holds_write_lock);
    row.set_row_locks(transaction.holds_row_locks);
    const auto blocker = std::ranges::find_first_of(all, transaction.blocked_by, {}, &TransactionFacts::row_owner);
    if (blocker != all.end()) row.set_blocked_by(prefix_ + name_of(*blocker));
  }
}

void LocalActivity::cancel(store::Store& store, std::string_view id, pb::LookResponse& out) const {
  const std::uint64_t key = id.starts_with('k') ? to_number<std::uint64_t>(id.substr(1)).value_or(0) : 0;
  if (key != 0 && !store.is_leader()) return static_cast<void>(store.statements().interrupt(key));  // it may soon be
  if (key == 0 && !id.starts_with(prefix_)) return;
  const Result<> canceled = key != 0 ? interrupt_request(store, key) : cancel_named(store, id.substr(prefix_.size()));
  out.set_owns_id(true);
  out.set_canceled(canceled.has_value());
  if (!canceled && (key != 0 || canceled.error().code != Errc::NotFound))
    out.set_cannot_cancel(canceled.error().detail);
  out.set_cancel_undecided(!canceled && canceled.error().code == Errc::Timeout);
}

}  // namespace rq::activity
