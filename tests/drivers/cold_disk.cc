// For LD_PRELOAD (cold_disk_test.py). While the file LOG.cold exists, where LOG is the standard output, pages with the
// text "coldcold" are not in the file cache. A read of one appends its thread's name to that file, and waits until the
// file is removed.
#undef _FORTIFY_SOURCE  // with which <unistd.h> defines pread64
#include <fcntl.h>
#include <pthread.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <string>
#include <string_view>
#include <thread>

namespace {

const char* switch_path() {
  static const auto* const path = new std::string(std::filesystem::read_symlink("/proc/self/fd/1") += ".cold");
  return path->c_str();
}

bool is_cold(const void* page, ssize_t bytes) {
  if (bytes <= 0 || access(switch_path(), F_OK) != 0) return false;
  const std::string_view text(static_cast<const char*>(page), static_cast<std::size_t>(bytes));
  return text.find("coldcold") != std::string_view::npos;
}

void wait_for_disk() {
  std::array<char, 16> name{};
  pthread_getname_np(pthread_self(), name.data(), name.size());
  const int file = open(switch_path(), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (file < 0) return;
  dprintf(file, "%s\n", name.data());
  close(file);
  while (access(switch_path(), F_OK) == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
}

}  // namespace

extern "C" ssize_t pread64(int file, void* out, std::size_t bytes, off64_t at) {
  const ssize_t got = syscall(SYS_pread64, file, out, bytes, at);
  if (is_cold(out, got)) wait_for_disk();
  return got;
}

// The server passes one buffer, and RWF_NOWAIT.
extern "C" ssize_t preadv64v2(int file, const iovec* buffer, int /*count*/, off64_t at, int /*flags*/) {
  const ssize_t got = syscall(SYS_pread64, file, buffer->iov_base, buffer->iov_len, at);
  if (!is_cold(buffer->iov_base, got)) return got;
  errno = EAGAIN;
  return -1;
}
