#include "io/reserve_file.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace rq::io {
namespace {

constexpr std::uint32_t kBtrfs = 0x9123683e, kZfs = 0x2fc12fc1, kBcachefs = 0xca451a4e;

std::int64_t round_down(std::int64_t bytes, std::uint32_t file_system) {
  constexpr std::int64_t kBlock = 4096;
  return bytes - bytes % (file_system == kBtrfs ? ReserveFile::kPiece : kBlock);
}

bool occupies(int fd, std::int64_t bytes) {
  struct stat file {};
  return ::fstat(fd, &file) == 0 && file.st_blocks * S_BLKSIZE >= bytes;
}

}  // namespace

void ReserveFile::open(int flags) {
  fd_ = ::open(path_.c_str(), flags | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0644);
  if (fd_ < 0) return;
  if (struct statfs disk{}; ::fstatfs(fd_, &disk) == 0) file_system_ = static_cast<std::uint32_t>(disk.f_type);
  const std::int64_t size = round_down(::lseek(fd_, 0, SEEK_END), file_system_);
  if (occupies(fd_, size)) {
    bytes_ = size;
  } else if (::ftruncate(fd_, 0) != 0) {  // a sparse copy reserves nothing
    close();
  }
}

void ReserveFile::close() {
  if (fd_ >= 0) ::close(fd_);
  fd_ = -1;
  bytes_ = 0;
}

void ReserveFile::adopt() {
  struct stat file {};
  if (fd_ >= 0 && ::fstat(fd_, &file) == 0 && (file.st_nlink == 0 || file.st_size < bytes_)) close();
  if (fd_ < 0) open(0);
}

bool ReserveFile::grow_to(std::int64_t bytes) {
  if (fd_ < 0) open(O_CREAT);
  if (fd_ < 0) return false;
  const std::int64_t end = round_down(bytes, file_system_);
  if (end <= bytes_) return true;
  if (allocate(end)) {
    bytes_ = end;
    return true;
  }
  if (::ftruncate(fd_, bytes_) != 0) close();  // frees what was allocated before the failure
  return false;
}

bool ReserveFile::allocate(std::int64_t end) const {
  // btrfs frees an extent only as a whole, and each call makes one.
  const std::int64_t step = file_system_ == kBtrfs ? kPiece : end - bytes_;
  for (std::int64_t at = bytes_; at < end; at += step)
    if (::fallocate(fd_, 0, at, step) != 0) return errno == EOPNOTSUPP && write_noise(end);
  return occupies(fd_, end) || write_noise(end);  // ZFS reports success without allocating
}

// Zeros would be compressed, and equal pieces deduplicated.
bool ReserveFile::write_noise(std::int64_t end) const {
  std::string piece(kPiece, '\0');
  for (std::int64_t at = bytes_; at < end; at += kPiece) {
    piece.resize(static_cast<std::size_t>(std::min(kPiece, end - at)));
    if (::getrandom(piece.data(), piece.size(), GRND_NONBLOCK) != std::ssize(piece)) return false;
    if (::pwrite(fd_, piece.data(), piece.size(), at) != std::ssize(piece)) return false;
  }
  return true;
}

bool ReserveFile::shrink_to(std::int64_t bytes) {
  const std::int64_t end = round_down(bytes, file_system_);
  if (end >= bytes_ || ::ftruncate(fd_, end) != 0) return false;
  bytes_ = end;
  update_free_space();
  return true;
}

// btrfs counts when it commits a transaction, by default every 30 s. An fsync() does not commit one.
void ReserveFile::update_free_space() const {
  if (file_system_ == kBtrfs) (void)::syncfs(fd_);
}

bool ReserveFile::copies_on_write() const {
  return file_system_ == kBtrfs || file_system_ == kZfs || file_system_ == kBcachefs;
}

bool ReserveFile::shares_disk_with(int fd) const {
  struct stat own {};
  struct stat other {};
  return ::fstat(fd_, &own) == 0 && ::fstat(fd, &other) == 0 && own.st_dev == other.st_dev;
}

}  // namespace rq::io
