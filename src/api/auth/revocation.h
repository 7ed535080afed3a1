// Revocation: authorization for work that outlasts the check of its request, such as a streamed response, an upload or
// an interactive transaction.
//
// The owner of the work calls the check before each step, and periodically while the work is idle. Access is revoked as
// soon as a new request with the same credentials would be refused: after a logout, the expiry of a session or token,
// or a change of the users that removes the user, the secret or a permission. Revocation is permanent, and the check
// fails closed: credentials that would need a new password hash computed count as changed.
//
// Threads: a check may be called from any thread. It never blocks and never computes a password hash.
#pragma once

#include <functional>
#include <string>

#include "auth/authority.h"

namespace rq::auth {

// Returns true once access is revoked.
using RevocationCheck = std::function<bool()>;

// `permitted` is the rule by which the request was admitted. `authority` must outlive every call of the check.
RevocationCheck revocation_check(Authority& authority, std::string username, std::string password,
                                 std::function<bool(const Caller&)> permitted);

}  // namespace rq::auth
