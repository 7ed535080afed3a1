// The error response of the console's routes and of /activity: {"error":"text"}, never cached. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/json_writer.h"
#include "http/api.h"

namespace rq::http {

inline void respond_error(const Api& api, Exchange& exchange, int status, std::string_view text,
                          std::string_view extra = {}) {
  api.respond(exchange, status, kJson, JsonObject().text("error", text).json() + "\n",
              "Cache-Control: no-store\r\n" + std::string(extra));
}

}  // namespace rq::http
