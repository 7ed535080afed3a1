// Space: whether a write fits on the disks (docs/design/0024-full-disks.md). It only decides what the executor asks of
// its supervisor, never what an entry does, so the numbers may differ between the members.
#pragma once

#include <cstdint>

namespace rq::executor {

// In bytes. A room is what a database may still grow by, and is negative while the reserve is in use.
struct Room {
  std::int64_t here = 0;
  std::int64_t quorum = 0;  // the most that a quorum of the voters has
  std::int64_t reserve = 0;
  bool copies_on_write = false;  // here, a checkpoint also needs space for the pages that it overwrites

  // Only a write that does not make the database larger may use the reserve.
  [[nodiscard]] bool quorum_has(std::int64_t bytes, bool grows) const {
    return bytes <= quorum + (grows ? 0 : reserve);
  }
  [[nodiscard]] bool fits_here(std::int64_t bytes) const { return bytes <= here + reserve; }
};

// Threads: any.
class Space {
 public:
  virtual ~Space() = default;
  virtual Room room() = 0;                     // makes no system call while there is plenty
  virtual void claim(std::int64_t bytes) = 0;  // they are about to be written, into the reserve if necessary
  virtual void freed(std::int64_t bytes) = 0;  // a moment ago
};

}  // namespace rq::executor
