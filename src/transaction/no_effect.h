// What the error of a write that was proposed says of it. Pure.
#pragma once

#include "base/error.h"

namespace rq::transaction {

// It has no place in the log, and never will have. Other errors leave that open.
inline bool surely_without_effect(Errc code) {
  return code == Errc::NotLeader || code == Errc::LeaderNotFound || code == Errc::TransferInProgress ||
         code == Errc::TooLarge || code == Errc::NotOpen;
}

// The transaction is over without any effect, and a retry of the request would not change that.
inline bool ends_transaction(Errc code) {
  return code == Errc::TransactionTimeout || code == Errc::TransactionLost || code == Errc::TransactionConflict;
}

}  // namespace rq::transaction
