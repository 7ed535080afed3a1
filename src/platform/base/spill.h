// Spill files: temporary files for results that are too large to keep in memory (base/rope.h).
//
// A spill file has no name, so it disappears with its last owner and after a crash. It is never synced. Spill files
// share a disk with the Raft log and yield to it: they stop growing when the free space falls to the reserve, and
// evict_spills() empties them when it falls to half of that.
//
// Like SQLite's temporary directory, the options belong to the process. Nothing spills before configure_spills().
// Threads: any, except for configure_spills().
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq {

struct SpillOptions {
  std::string directory;                       // empty: everything stays in memory
  std::size_t chunk_bytes = 64U << 10;         // a smaller result is one string and is not accounted for
  std::size_t memory_bytes = 4U << 20;         // of one result, if the memory budget allows it; the rest spills
  std::size_t head_bytes = 32U << 10;          // the start of a result, which never spills
  std::optional<std::uint64_t> reserve_bytes;  // default: a tenth of the disk, but between 128 MiB and 1 GiB

  // For tests: results spill from their first byte, `chunk` bytes at a time.
  static SpillOptions eager(std::string directory, std::size_t chunk) { return {std::move(directory), chunk, 0, 0, 0}; }
};

// Call it while no other thread works on a result.
void configure_spills(SpillOptions options);
// chunk_bytes is SIZE_MAX if there is no directory.
const SpillOptions& spill_options();

// Runs `task` on one of the threads `spill-N`, which may block on the disk.
void post_spill_io(std::function<void()> task);
// Returns when no task is left. Call it before destroying what tasks refer to.
void wait_for_spill_io();
// Call it periodically. Does not block. Reads of an evicted file fail.
void evict_spills();

struct SpillUsage {
  std::uint64_t files = 0, bytes = 0;  // now
};
SpillUsage spill_usage();

// All functions may block on the disk; the destructor does not. Errors: Errc::NoSpace, Errc::Io.
class SpillFile {
 public:
  static Result<std::shared_ptr<SpillFile>> create();
  explicit SpillFile(int descriptor) : descriptor_(descriptor) {}
  SpillFile(const SpillFile&) = delete;
  SpillFile& operator=(const SpillFile&) = delete;
  ~SpillFile();

  // Returns the offset of the bytes.
  Result<std::uint64_t> append(std::string_view bytes);
  Result<> read(std::uint64_t offset, std::span<char> out) const;
  std::uint64_t size() const;
  void evict();

 private:
  const int descriptor_;
  mutable std::mutex mutex_;  // guards the file and all below
  std::uint64_t size_ = 0;
  bool evicted_ = false;
};

}  // namespace rq
