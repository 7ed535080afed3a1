// Whose fair share of -tx-max-open a transaction uses. Pure.
#pragma once

#include <string>

#include "transaction/transaction_options.h"

namespace rq::transaction {

// Shares can exceed the limit. One that the operator has changed must hold, so all clients then count as one user.
inline std::string slot_user(const TransactionOptions& options, const std::string& user) {
  return options.open_max == TransactionOptions().open_max ? user : std::string();
}

}  // namespace rq::transaction
