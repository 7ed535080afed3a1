// Why a token was refused. Only its holder learns that, because the check needs the secret. Any thread.
#pragma once

#include <algorithm>

#include "auth/authority.h"

namespace rq::auth {

inline bool is_expired_token(Authority& authority, std::string_view user, std::string_view secret, WallTime now) {
  const std::string hash = token_hash(secret);
  const std::shared_ptr<const Access> access = authority.replicated().current().access;
  const auto account = access->accounts.find(user);
  const auto matches = [&](const Token& token) { return token.hash == hash && token.expired(unix_ms(now)); };
  return account != access->accounts.end() && std::ranges::any_of(account->second.tokens, matches);
}

}  // namespace rq::auth
