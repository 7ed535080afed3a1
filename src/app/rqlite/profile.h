// The file of --profile: how to connect to a cluster (docs/reference/shell.md#profiles).
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace rq::app {

// Its settings as arguments of the shell. Errc::BadRequest, naming the line.
Result<std::vector<std::string>> profile_arguments(const std::string& path);

}  // namespace rq::app
