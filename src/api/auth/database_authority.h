// The users of a node as one database sees them: Caller::may("query") means `query@NAME`. Code that serves a database
// with this authority needs to know nothing of the others.
#pragma once

#include <memory>
#include <string>

#include "auth/authority.h"

namespace rq::auth {

// `users` outlives the result, and remains the one to reload and stop. `owner` is kept while a callback is pending, and
// a callback is dropped if it has expired. Threads: as for Authority.
std::unique_ptr<Authority> database_authority(Authority& users, std::string database, std::weak_ptr<const void> owner);

}  // namespace rq::auth
