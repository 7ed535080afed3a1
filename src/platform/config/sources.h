// The sources of flag values other than the command line (docs/reference/configuration.md). A function sets only flags
// that are not set yet, so the source with the highest precedence is applied first. Every error is Errc::BadRequest,
// leaves the flags partly set, and never quotes the value of a string flag, which may be secret. Used by one thread, at
// startup.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "config/go_flags.h"

namespace rq::config {

using Environment = std::map<std::string, std::string, std::less<>>;
Environment process_environment();

using Names = std::vector<std::string>;

// Sets each flag that has a non-empty variable (-http-addr: RQLITED_HTTP_ADDR), and returns those variables' names.
Result<Names> apply_variables(FlagSet& flags, const Environment& environment);

// A warning for each RQLITED_* variable that is neither a setting nor known to belong to another program.
std::vector<std::string> unknown_variables(const FlagSet& flags, const Environment& environment);

// Returns the file as UTF-8. It may be a pipe. Fails if it is unreadable, too large, or not text.
Result<std::string> read_config_file(const std::string& path);

// Applies `text`, the content of the TOML file `path`, and returns the names of the flags that it set. Relative paths
// are resolved against the file's directory. Errors have the form "PATH:LINE: problem".
Result<Names> apply_file(FlagSet& flags, const std::string& path, std::string_view text);

// Applies "name=value,name=value": the defaults of a package or container image.
Result<> apply_defaults(FlagSet& flags, std::string_view defaults);

}  // namespace rq::config
