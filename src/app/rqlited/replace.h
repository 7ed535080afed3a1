// A new process of the same program, with the same arguments and the same id, in the place of this one: how a node
// begins anew after a disk error (docs/design/0012-failed-disk.md). systemd, containers and shells notice nothing.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"

namespace rq::app {

// What a process says to the one that takes its place.
struct Legacy {
  std::int64_t disk_failures = 0;  // counted so far
  Index blameless;                 // executor::Options::blameless
  int starts_in_vain = 0;          // one after the other, up to now
  std::map<std::uint64_t, Index> blameless_in;  // `blameless` of the named databases, by their ID
};

// From the environment. nullopt: this process was started by somebody else.
std::optional<Legacy> legacy();
// Returns only when it can't be done; that is logged.
void replace_process(const std::vector<std::string>& arguments, const Legacy& legacy);

// A file or folder in the data directory that this process may not read or write; nullopt: none. What waits for a disk
// must not wait for rights.
std::optional<std::string> forbidden_path(const std::string& data_dir);

}  // namespace rq::app
