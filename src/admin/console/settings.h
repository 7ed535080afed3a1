// GET /console/api/settings: what the console's page "Settings" shows and /status doesn't say.
//
// {"certificates":[{"port":"http","file":"node.pem","subject":"db1","names":["db1","10.0.0.1"],"not_after":MS}],
//  "settings":[{"name":"fk","source":"file","value":"true"}],"users":[{"name":"ann","permissions":["all"]}]}
// A certificate that can't be read has `error` in place of the last three. `users` is null without a file of users, and
// absent for callers without the permission `all`. Passwords and hashes never leave the file.
// A user with a default database also has `database`. Only `main` has this route.
#pragma once

#include "hosting/part.h"

namespace rq::console {

// The disk outlives the server. The values of `given` must have no secrets.
void add_settings(const hosting::Surroundings& around, io::Disk& disk, const std::vector<config::GivenSetting>& given);

}  // namespace rq::console
