// What a user may ask for in SQL that another node passes on.
#pragma once

#include "auth/authority.h"
#include "session/permission.h"

namespace rq::database {

inline bool may_run(const auth::Caller& caller, pb::Request::Kind kind) {
  return session::may_run([&caller](std::string_view permission) { return caller.may(permission); }, kind);
}

}  // namespace rq::database
