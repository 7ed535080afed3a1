// The file of --profile: how to connect to a cluster (docs/reference/shell.md#profiles).
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "shell/options.h"

namespace rq::app {

// Its settings as arguments of the shell, without those that would contradict the flags `given`. Errc::BadRequest.
Result<std::vector<std::string>> profile_arguments(const std::string& path, const shell::Options& given);

// The directory in which a profile's relative paths begin; empty if it is not a regular file.
std::string profile_directory(const std::string& path);

// A profile for that directory with the connection of `options`, but without a database. It has a password only if
// the flags or the first profile have one.
std::string profile_text(const shell::Options& options, const std::string& directory);

}  // namespace rq::app
