#include "access/expiry_rules.h"

#include <algorithm>

namespace rq::access {
namespace {

constexpr std::int64_t kDayMs = 86'400'000, kWarnBeforeMs = 21 * kDayMs, kWarnAfterMs = 7 * kDayMs;

bool has_successor(const auth::Account& account, const auth::Token& token) {
  return account.file_passwords || std::ranges::any_of(account.tokens, [&token](const auth::Token& other) {
           return other.expires_ms == 0 || other.expires_ms > token.expires_ms;
         });
}

// The warning period of a short-lived token is shorter, so that a regular rotation causes no finding.
bool is_due(const auth::Account& account, const auth::Token& token, const auth::TokenUses& uses, std::int64_t now_ms) {
  const std::int64_t from = token.expires_ms - std::min(kWarnBeforeMs, (token.expires_ms - token.created_ms) / 3);
  if (token.expires_ms == 0 || now_ms < from || now_ms >= token.expires_ms + kWarnAfterMs) return false;
  const auto use = uses.find(token.id());
  const bool in_use = use != uses.end() && use->second >= from;
  return in_use || (!token.expired(now_ms) && !has_successor(account, token));
}

}  // namespace

std::vector<ExpiringToken> expiring_tokens(const auth::Access& access, const auth::TokenUses& uses,
                                           std::int64_t now_ms) {
  std::vector<ExpiringToken> out;
  for (const auto& [name, account] : access.accounts)
    for (const auth::Token& token : account.tokens)
      if (is_due(account, token, uses, now_ms)) out.push_back({name, token.id(), token.expires_ms});
  std::ranges::stable_sort(out, {}, &ExpiringToken::expires_ms);
  return out;
}

}  // namespace rq::access
