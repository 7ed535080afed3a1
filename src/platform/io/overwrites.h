// Lets the process overwrite its files on a full disk (docs/design/0024-full-disks.md#copy-on-write-file-systems).
//
// The Raft log and SQLite assume that bytes which a file already has need no more space. With copy-on-write they do: a
// write fails with ENOSPC, and a store into a shared mapping raises SIGBUS. Both are retried here with the reserve.
//
// The state is global, because neither a signal handler nor SQLite's table of system calls takes a context.
// Threads: any.
#pragma once

#include <sys/types.h>

#include <cstddef>

namespace rq::io {

class DiskBudget;

// At most one exists, and it must outlive all threads that write. Any other SIGBUS goes to the previous handler.
class OverwriteGuard {
 public:
  explicit OverwriteGuard(DiskBudget& budget);
  ~OverwriteGuard();
  OverwriteGuard(const OverwriteGuard&) = delete;
  OverwriteGuard& operator=(const OverwriteGuard&) = delete;
};

// Whether a thread has been waiting for seconds, with the reserve used up, to store into a mapping. It holds its locks
// until the page is writable, so the process should restart.
bool mapping_is_stuck();

// pwrite(2). Without an OverwriteGuard, or if the file needs more blocks, it is nothing else.
ssize_t pwrite_with_reserve(int fd, const void* bytes, std::size_t size, off_t offset);

}  // namespace rq::io
