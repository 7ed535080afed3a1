// Probes of the network for the doctor: blocking, with a deadline each. No TLS.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "base/result.h"

namespace rq::ops {

// The IP addresses of a name. Errc::Unreachable, Timeout with the reason.
Result<std::vector<std::string>> resolve(const std::string& host, std::chrono::milliseconds timeout);
// Connects and closes again. Errc::Unreachable with the reason, Errc::Timeout.
Result<> reach(const std::string& addr, std::chrono::milliseconds timeout);
// Binds and lets go again. Errc::AlreadyExists: the port is taken; Io: other reasons.
Result<> can_bind(const std::string& addr, std::chrono::milliseconds timeout);

}  // namespace rq::ops
