// Finds the files that a timeline needs and the archive lacks, from listings. It reads only the segments beside a gap,
// so it does not notice a corrupt file; verify.h does.
//
// Others may write, pack and expire the archive meanwhile. Threads: the call blocks on the storage.
// Errors: those of archive::Storage.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "archive/storage.h"
#include "history/timeline.h"

namespace rq::history {

struct Inventory {
  std::uint64_t bytes = 0;
  std::uint64_t missing = 0;               // images and segments that its bases and ranges need
  std::vector<std::string> first_missing;  // the names of a few
  std::vector<Damage> damage;
  bool outdated = false;  // the manifest of a base is gone, as after retention: read the timeline again
};

enum class Scope : std::uint8_t { All, FromLastBase };
Result<Inventory> inventory(archive::Storage& storage, const Timeline& timeline, Scope scope = Scope::All);

}  // namespace rq::history
