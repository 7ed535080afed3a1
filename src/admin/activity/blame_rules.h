// Decides whom the writers of a database are waiting for at one moment. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "transaction/open_transaction.h"

namespace rq::activity {

struct LockWaits {
  std::vector<transaction::TransactionFacts> transactions;
  std::size_t for_write_lock = 0;
  std::map<std::uint64_t, std::uint64_t> for_rows;  // LockTable::waits()
};

// The number of waiters for each of `waits.transactions` that is the end of a chain of waits. Null stands for the log:
// a holder that commits, or waits for an earlier commit, is not at fault.
std::map<const transaction::TransactionFacts*, std::size_t> blame(const LockWaits& waits);

struct HeldStatements {
  std::vector<std::string> shapes;  // the first since it took its lock, and then the latest, as sql::Shape::text
  std::string last_sql;             // the last of them with its values; empty if it may be truncated
};
HeldStatements statements_of(const transaction::TransactionFacts& holder);

}  // namespace rq::activity
