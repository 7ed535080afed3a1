// Responses whose body is a Rope.
#pragma once

#include <memory>

#include "base/rope.h"
#include "http/server.h"

namespace rq::http {

enum class Indent : bool { No, Json };

// Sends `head` with `body` and a Content-Length. A large body is read as the client takes it; if that fails, the
// connection is reset. Any thread; does not block.
void respond_with_rope(const std::shared_ptr<Exchange>& exchange, Response head, Rope body, Indent indent);

}  // namespace rq::http
