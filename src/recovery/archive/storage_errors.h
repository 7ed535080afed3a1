// Errors that all kinds of Storage report alike. Pure.
#pragma once

#include <chrono>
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

inline std::string stall_text(std::chrono::milliseconds timeout) {
  return "timeout: no progress for " + std::to_string(std::chrono::ceil<std::chrono::seconds>(timeout).count()) + " s";
}

}  // namespace rq::archive
