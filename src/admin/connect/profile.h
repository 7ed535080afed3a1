// How a program connects to a cluster: a TOML file or a driver's URL (docs/reference/shell.md#profiles). Any thread.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::connect {

// By the names of the shell's flags. A value can be empty, and `user` includes the password, as in NAME:PASSWORD.
using Profile = std::map<std::string, std::string>;

bool is_driver_url(std::string_view text);  // judged by its scheme alone

// `path` can also be such a URL. Errors: Errc::BadRequest, which never quotes a password.
Result<Profile> read_profile(const std::string& path);

}  // namespace rq::connect
