// The file of --profile: how to connect to a cluster (docs/reference/shell.md#profiles).
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "shell/options.h"

namespace rq::app {

// Its settings as arguments of the shell, without those that would contradict the flags `given`. Errc::BadRequest.
Result<std::vector<std::string>> profile_arguments(const std::string& path, const shell::Options& given);

}  // namespace rq::app
