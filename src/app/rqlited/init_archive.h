// Turns the file of `rqlited init -history` into files that work on any machine: variables get their values from this
// process, and the keys that it names are copied. Reads files; no network.
#pragma once

#include <cstdint>
#include <string>

#include "setup/operations.h"

namespace rq::app {

struct PackedArchive {
  setup::Archive archive;
  std::string steps;  // what the machines need besides these files
};
enum class ClusterAge : std::uint8_t { New, Existing };
// A new cluster's directory gets "shared": true unless the file has that key, and an existing one keeps it.
// Errc::BadRequest also if it would discard a key that the directory has.
Result<PackedArchive> pack_archive(const std::string& path, const setup::ClusterDirectory& directory, ClusterAge age);

}  // namespace rq::app
