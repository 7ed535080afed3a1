// Limits of transactions that clients hold open over several requests (transactions.h).
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace rq::transaction {

struct TransactionLimits {
  std::chrono::nanoseconds total = std::chrono::seconds(60);  // from its opening to COMMIT
  std::size_t statements = 0;                                 // 0: no limit
  std::size_t bytes = std::size_t{4} << 30;                   // of them, with their parameters
};

struct TransactionOptions {
  TransactionLimits limits;
  std::chrono::nanoseconds turn = std::chrono::seconds(5);  // that one may keep others from writing, once they wait
  std::chrono::nanoseconds drain = std::chrono::seconds(5);  // for which a leadership transfer waits for open ones
  std::uint64_t changed_bytes = std::uint64_t{1} << 30;     // that one may have changed
  std::size_t open_max = 128;                               // each takes a read connection while it has read something
  bool open_max_is_strict = false;                          // no fair share exceeds it
  std::uint64_t wal_bytes = 256u << 20;                     // beyond it new readers wait for a restart (wal_limit.h)
  std::chrono::nanoseconds wal_patience = std::chrono::seconds(5);  // a reader that takes longer is not waited for
  std::chrono::nanoseconds write_timeout{0};                        // -write-timeout, of one statement; 0: none
};

}  // namespace rq::transaction
