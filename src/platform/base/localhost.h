// Names that mean this machine whatever a resolver says or lacks (RFC 6761 section 6.3): a bare system may have no
// /etc/hosts.
#pragma once

#include <string_view>

#include "base/letters.h"

namespace rq {

inline constexpr const char* kLoopback = "127.0.0.1";  // what such a name stands for when it can't be resolved

inline bool is_localhost(std::string_view host) {
  constexpr std::string_view kName = "localhost";
  if (host.size() < kName.size()) return false;
  const bool named = equal_but_case(host.substr(host.size() - kName.size()), kName);
  return named && (host.size() == kName.size() || host[host.size() - kName.size() - 1] == '.');
}

// A name of is_localhost(), or a loopback address in its usual form.
inline bool is_loopback_host(std::string_view host) {
  return is_localhost(host) || host == "::1" ||
         (host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string_view::npos);
}

}  // namespace rq
