// The options in the body of PUT and PATCH /databases/NAME. Pure.
#pragma once

#include <string_view>

#include "catalog/request_rules.h"

namespace rq::services {

// An empty body sets nothing. Errc::BadRequest, also for an unknown or repeated key.
Result<> read_database_options(std::string_view body, catalog::Request& request);

}  // namespace rq::services
