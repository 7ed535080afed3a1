#include "io/writeback.h"

#include <fcntl.h>

#include <cerrno>

namespace rq::io {

void start_writeback(int fd, std::uint64_t offset, std::uint64_t bytes) {
  if (fd < 0) return;
  (void)::sync_file_range(fd, static_cast<off_t>(offset), static_cast<off_t>(bytes), SYNC_FILE_RANGE_WRITE);
}

bool pace_writeback(int fd) {
  if (fd < 0 || ::sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0) return true;
  return errno == ENOSYS || errno == EPERM || errno == EINVAL || errno == EOPNOTSUPP;
}

}  // namespace rq::io
