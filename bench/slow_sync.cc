// For LD_PRELOAD: adds Delay::Sync to each fsync and fdatasync.
#include <sys/syscall.h>

#include <thread>

#include "delays.h"

namespace {

int sync_slowly(long call, int file) {
  std::this_thread::sleep_for(current(Delay::Sync));
  return static_cast<int>(syscall(call, file));
}

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
extern "C" int fsync(int file) { return sync_slowly(SYS_fsync, file); }
extern "C" int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
