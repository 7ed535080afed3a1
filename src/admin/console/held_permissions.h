// The permissions of a caller in all databases, as the credentials file spells them (auth/permissions.h). The console
// needs them for what concerns more than the database that it serves.
//
// Threads: any.
#pragma once

#include <optional>

#include "auth/authority.h"
#include "auth/permissions.h"

namespace rq::console {

// Includes those of the user `*`. `user`: the result of Sessions::who(). Without an authority: `all`.
inline auth::Permissions held_permissions(const auth::Authority* authority, const std::optional<auth::User>& user) {
  if (authority == nullptr) return {"all"};
  const auth::Caller anybody = authority->anybody();
  auth::Permissions held;
  for (const auth::User* one : {anybody.users().everybody(), user ? anybody.users().find(user->name) : nullptr})
    if (one != nullptr) held.insert(one->permissions.begin(), one->permissions.end());
  return held;
}

}  // namespace rq::console
