// Viewer: which databases, and which facts of the machine, the caller of a monitoring route may know about.
//
// Threads: any. A Viewer is a value that does not change when the credentials file does.
#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "auth/authority.h"
#include "http/api.h"

namespace rq::ops {

struct Viewer {
  std::optional<auth::Caller> caller;  // none: the node has no users

  [[nodiscard]] bool sees_cluster() const { return !caller || caller->sees_cluster(); }
  [[nodiscard]] bool sees(std::string_view database) const { return sees_cluster() || caller->may("status", database); }
};

// Calls `done` once, on any thread. A caller that cannot be identified now is treated as anonymous.
void identify_viewer(const http::Api& api, const http::Call& call, std::function<void(const Viewer&)> done);

}  // namespace rq::ops
