// Which tokens an operator should replace (docs/reference/findings.md). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "auth/access.h"

namespace rq::access {

struct ExpiringToken {
  std::string user, id;
  std::int64_t expires_ms = 0;
};

// The earliest expiry comes first, and may have passed.
std::vector<ExpiringToken> expiring_tokens(const auth::Access& access, const auth::TokenUses& uses,
                                           std::int64_t now_ms);

}  // namespace rq::access
