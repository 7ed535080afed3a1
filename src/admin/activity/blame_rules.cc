#include "activity/blame_rules.h"

#include <algorithm>
#include <utility>

#include "sql/statement_facts.h"

namespace rq::activity {
namespace {

using transaction::TransactionFacts;

// Without transaction control: frameworks give each savepoint another name, so no two transactions would be alike.
std::vector<std::string_view> work_in(std::string_view text) {
  std::vector<std::string_view> out;
  sql::StatementScanner scanner(text);
  for (sql::StatementFacts facts; scanner.next(facts);)
    if ((sql::examine(facts.text) & (sql::kTransactionControl | sql::kEmpty)) == 0) out.push_back(facts.text);
  return out;
}

}  // namespace

std::map<const TransactionFacts*, std::size_t> blame(const LockWaits& waits) {
  std::map<std::uint64_t, const TransactionFacts*> by_owner;
  const TransactionFacts* first = nullptr;  // has the write lock, or else has shared it for longest
  for (const TransactionFacts& one : waits.transactions) {
    if (!one.holds_write_lock && !one.holds_row_locks) continue;
    by_owner[one.row_owner] = &one;
    if (first == nullptr || std::pair(one.holds_write_lock, one.age) > std::pair(first->holds_write_lock, first->age))
      first = &one;
  }
  const auto end_of_chain = [&](std::uint64_t owner) {
    for (std::size_t left = waits.for_rows.size(); left > 0 && waits.for_rows.contains(owner); --left)
      owner = waits.for_rows.at(owner);
    const TransactionFacts* const holder = by_owner[owner];
    return holder != nullptr && holder->state <= TransactionFacts::State::Running ? holder : nullptr;
  };
  std::map<const TransactionFacts*, std::size_t> out;
  if (waits.for_write_lock > 0) out[first == nullptr ? nullptr : end_of_chain(first->row_owner)] = waits.for_write_lock;
  for (const auto& [waiter, blocker] : waits.for_rows) ++out[end_of_chain(blocker)];
  return out;
}

HeldStatements statements_of(const TransactionFacts& holder) {
  constexpr std::size_t kFirst = 3;
  HeldStatements out;
  const auto add = [&out](std::string_view sql, bool is_complete) {
    std::string shape = sql::shape_of(sql, sql::Statements::kTextBytes).text;
    std::erase(out.shapes, shape);
    out.shapes.push_back(std::move(shape));
    out.last_sql = is_complete ? sql : "";
  };
  for (std::string_view rest = holder.locking_sql; !rest.empty();) {
    const std::string_view text = rest.substr(0, rest.find('\0'));
    for (const std::string_view sql : work_in(text))
      if (out.shapes.size() < kFirst) add(sql, text.size() < 2 * sql::Statements::kTextBytes);
    rest.remove_prefix(std::min(text.size() + 1, rest.size()));
  }
  if (const auto latest = work_in(holder.sql); !latest.empty())
    add(latest.back(), holder.sql.size() < sql::Statements::kRawBytes);
  if (out.shapes.empty()) out.shapes.emplace_back("BEGIN");
  return out;
}

}  // namespace rq::activity
