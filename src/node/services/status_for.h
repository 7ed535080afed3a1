// The HTTP status for an error of /databases or /access. Pure.
#pragma once

#include "base/error.h"

namespace rq::services {

inline int status_for(Errc code) {
  if (code == Errc::BadRequest) return 400;
  if (code == Errc::NotFound) return 404;
  return code == Errc::AlreadyExists ? 409 : 503;
}

}  // namespace rq::services
