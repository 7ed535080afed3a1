#include "archive/file_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

namespace rq::archive {
namespace {

class OpenFile {
 public:
  OpenFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;
  ~OpenFile() {
    if (locked_ && has_its_name()) ::unlink(path_.c_str());
    ::close(fd_);
  }

  bool try_lock() {
    // The previous holder may have removed the file since it was opened here. A lock on it would exclude nobody.
    locked_ = (::flock(fd_, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) && has_its_name();
    return locked_;
  }

 private:
  bool has_its_name() const {
    struct stat opened {};
    struct stat named {};
    return ::fstat(fd_, &opened) == 0 && ::stat(path_.c_str(), &named) == 0 && opened.st_dev == named.st_dev &&
           opened.st_ino == named.st_ino;
  }

  const int fd_;
  const std::string path_;
  bool locked_ = false;
};

}  // namespace

Result<FileLock> try_lock_file(const std::string& path) {
  // NFS grants an exclusive lock only on a file that is open for writing.
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (fd < 0) return fail(Errc::Io, "open " + path + ": " + std::generic_category().message(errno));
  auto file = std::make_shared<OpenFile>(fd, path);
  if (!file->try_lock()) return fail(Errc::Busy, path + " is locked by another process");
  return FileLock(std::move(file));
}

}  // namespace rq::archive
