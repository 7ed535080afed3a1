// The part of a node's status that comes from the files that its options name. It needs no running node, so doctor uses
// it too. Blocks for the disk.
#pragma once

#include "config/options.h"
#include "health/cluster.h"
#include "io/disk.h"

namespace rq::ops {

// Sets `id`, `certificates`, and the first three fields of `access`.
health::Node describe_files(const config::Options& options, io::Disk& disk);

}  // namespace rq::ops
