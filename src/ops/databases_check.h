// doctor's findings about the databases besides `main` of a running node, from responses that doctor has collected.
// Pure, except that it calls `status_of`.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ops/doctor.h"

namespace rq::ops {

// The body of GET /status?key=databases of another node; none if it could not be read.
using StatusOfPeer = std::function<std::optional<std::string>(const std::string& node_id)>;

// `json` is that body of the examined node. Backups, archiving and CDC run on each database's leader, so `status_of` is
// called once for each other node that leads one. Returns nothing if the cluster has only `main`.
std::vector<Finding> check_databases(const std::string& json, const StatusOfPeer& status_of);

Finding unlisted_directory(const std::string& path);  // of a database that the catalog does not know

}  // namespace rq::ops
