// The names that a Storage accepts. Pure.
#pragma once

#include <string>

#include "base/result.h"

namespace rq::archive {

// Errc::BadRequest if the name could leave the storage or collide with its temporary files: no element may be empty or
// begin with a dot.
inline Result<> check_storage_name(const std::string& name) {
  const std::string enclosed = "/" + name + "/";
  if (enclosed.find("//") == std::string::npos && enclosed.find("/.") == std::string::npos &&
      name.find('\0') == std::string::npos)
    return {};
  return fail(Errc::BadRequest, "invalid name in the history archive: \"" + name + "\"");
}

}  // namespace rq::archive
