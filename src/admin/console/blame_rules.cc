#include "console/blame_rules.h"

#include <algorithm>
#include <utility>

#include "base/letters.h"

namespace rq::console {

using transaction::TransactionFacts;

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

std::vector<std::string> shapes_of(const TransactionFacts& holder) {
  constexpr std::size_t kFirst = 3;
  std::vector<std::string> out;
  const auto add = [&out](std::string_view sql) {
    std::string shape = sql::shape_of(sql, sql::Statements::kTextBytes).text;
    // Frameworks give each savepoint another name, so no two transactions would be alike.
    const std::string start = lower_case(shape.substr(0, 5));
    if (shape.empty() || start == "begin" || start == "savep" || start == "relea" || start == "rollb") return;
    std::erase(out, shape);
    out.push_back(std::move(shape));
  };
  for (std::string_view rest = holder.locking_sql; !rest.empty() && out.size() < kFirst;) {
    const std::string_view sql = rest.substr(0, rest.find('\0'));
    add(sql);
    rest.remove_prefix(std::min(sql.size() + 1, rest.size()));
  }
  add(holder.sql);
  if (out.empty()) out.emplace_back("BEGIN");
  return out;
}

}  // namespace rq::console
