// doctor's findings about the files of the databases in a node's data directory. Changes nothing; blocks.
#pragma once

#include <string>
#include <vector>

#include "io/disk.h"
#include "ops/doctor.h"

namespace rq::ops {

// Logs and database files are read only while the node is stopped. A running node reports on them itself.
std::vector<ops::Finding> check_directory(io::Disk& disk, const std::string& dir, bool running);

}  // namespace rq::ops
