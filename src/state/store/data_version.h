// The data version of a database, on which a load can be made conditional (docs/design/0007-snapshots.md). Pure.
#pragma once

#include <cstdint>

#include "base/result.h"
#include "executor/executor.h"
#include "ledger/effect.h"

namespace rq::store {

inline constexpr std::uint64_t kUntouchedVersion = ledger::kFirstChain;  // of a database that was never written

// Differs after every entry that writes a page. It is the effect chain, so it survives restarts and failovers. While a
// SQLite upgrade has left the chain unknown, every entry changes it. Never 0.
inline std::uint64_t data_version(const executor::Status& status) {
  return status.chain != ledger::kUnknownChain ? status.chain : ledger::chain_anew(status.applied);
}

// Errc::TransactionConflict, without an effect.
inline Result<> require_data_version(const executor::Status& status, std::uint64_t expected) {
  if (data_version(status) == expected) return {};
  return fail_without_effect(Errc::TransactionConflict,
                             "the file was not loaded, because the database has changed since it was copied");
}

}  // namespace rq::store
