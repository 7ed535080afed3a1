// Writeback of a file's dirty pages ahead of its sync. It keeps the disk's queue short, so that the syncs of other
// files do not wait behind this one's. Both functions do nothing for a negative descriptor, or where the system call is
// unavailable.
//
// Threads: any that may wait for the disk. Crash behavior: they make nothing durable.
#pragma once

#include <cstdint>

namespace rq::io {

// The next sync reports any error.
void start_writeback(int fd, std::uint64_t offset, std::uint64_t bytes);

// Waits for the pages that are being written, and starts the others. False, with errno: treat it as a failed sync,
// because the next sync would not report the error again.
[[nodiscard]] bool pace_writeback(int fd);

}  // namespace rq::io
