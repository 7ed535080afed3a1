// What the error of a write that was proposed says of it. Pure.
#pragma once

#include "base/error.h"

namespace rq::transaction {

// It has no place in the log, and never will have. Other errors leave that open.
inline bool surely_without_effect(Errc code) {
  return code == Errc::NotLeader || code == Errc::LeaderNotFound || code == Errc::TransferInProgress ||
         code == Errc::TooLarge || code == Errc::NotOpen;
}

}  // namespace rq::transaction
