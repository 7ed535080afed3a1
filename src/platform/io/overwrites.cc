#include "io/overwrites.h"

#include <fcntl.h>
#include <linux/futex.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdint>
#include <ctime>
#include <string_view>

#include "base/assert.h"
#include "io/disk_budget.h"

namespace rq::io {
namespace {

constexpr timespec kPagePause{.tv_sec = 0, .tv_nsec = 50'000'000};
constexpr int kPausesUntilStuck = 40;

std::atomic<DiskBudget*> guarded_budget{nullptr};
std::atomic<int> stuck_threads{0};
struct sigaction previous_action;

// A line of /proc/self/maps begins like "7f2abdfc4000-7f2abdfcc000 rw-s".
bool describes_shared_mapping(std::string_view line, std::uintptr_t address) {
  const std::size_t dash = line.find('-'), mode = line.find(" rw-s");
  if (mode == std::string_view::npos) return false;
  std::uintptr_t begin = 0, end = 0;
  std::from_chars(line.begin(), line.begin() + dash, begin, 16);
  std::from_chars(line.begin() + dash + 1, line.end(), end, 16);
  return begin <= address && address < end;
}

// Async-signal-safe.
bool is_in_shared_mapping(std::uintptr_t address) {
  const int maps = ::open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
  if (maps < 0) return false;
  std::array<char, 4096> chunk{};
  std::array<char, 40> line{};
  std::size_t length = 0;
  bool found = false;
  while (!found) {
    const ssize_t got = ::read(maps, chunk.data(), chunk.size());
    if (got <= 0) break;
    for (const char c : std::string_view(chunk.data(), static_cast<std::size_t>(got))) {
      if (length < line.size()) line[length++] = c;
      if (c != '\n') continue;
      found = found || describes_shared_mapping({line.data(), length}, address);
      length = 0;
    }
  }
  ::close(maps);
  return found;
}

// The kernel atomically adds 0 to the word, and reports EFAULT where a store would raise SIGBUS. MADV_POPULATE_WRITE
// would need Linux 5.14.
bool make_writable(std::uintptr_t address) {
  const std::uintptr_t word = address - address % sizeof(std::uint32_t);
  constexpr int kAddZero = FUTEX_OP(FUTEX_OP_ADD, 0, FUTEX_OP_CMP_EQ, 0);
  return ::syscall(SYS_futex, word, FUTEX_WAKE_OP_PRIVATE, 0, nullptr, word, kAddZero) >= 0;
}

// The interrupted code was accessing the mapping, so it holds no lock of the budget or of the C library.
void await_page(std::uintptr_t address) {
  int pauses = 0;
  for (std::int64_t step = ReserveFile::kPiece; !make_writable(address);) {
    if (guarded_budget.load()->release_for_mapping(step)) {
      step += ReserveFile::kPiece;
      continue;
    }
    if (++pauses == kPausesUntilStuck) ++stuck_threads;
    ::nanosleep(&kPagePause, nullptr);
  }
  if (pauses >= kPausesUntilStuck) --stuck_threads;
}

void on_bus_error(int number, siginfo_t* info, void* context) {
  const int interrupted_errno = errno;
  const auto address = reinterpret_cast<std::uintptr_t>(info->si_addr);
  if (info->si_code == BUS_ADRERR && is_in_shared_mapping(address)) {
    await_page(address);  // returning repeats the instruction
  } else if ((previous_action.sa_flags & SA_SIGINFO) != 0) {
    previous_action.sa_sigaction(number, info, context);
  } else {
    ::sigaction(number, &previous_action, nullptr);
    (void)std::raise(number);
  }
  errno = interrupted_errno;
}

bool has_blocks_up_to(int fd, off_t end) {
  constexpr off_t kBlock = 4096;
  struct stat file {};
  return ::fstat(fd, &file) == 0 && end <= (file.st_size + kBlock - 1) / kBlock * kBlock;
}

}  // namespace

OverwriteGuard::OverwriteGuard(DiskBudget& budget) {
  RQ_ASSERT(guarded_budget == nullptr);
  guarded_budget = &budget;
  struct sigaction action {};
  action.sa_sigaction = on_bus_error;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  ::sigaction(SIGBUS, &action, &previous_action);
}

OverwriteGuard::~OverwriteGuard() {
  ::sigaction(SIGBUS, &previous_action, nullptr);
  guarded_budget = nullptr;
}

bool mapping_is_stuck() { return stuck_threads > 0; }

ssize_t pwrite_with_reserve(int fd, const void* bytes, std::size_t size, off_t offset) {
  const auto length = static_cast<off_t>(size);
  for (std::int64_t step = length;; step += ReserveFile::kPiece) {
    const ssize_t written = ::pwrite(fd, bytes, size, offset);
    if (written >= 0 || (errno != ENOSPC && errno != EDQUOT)) return written;
    const int reason = errno;
    DiskBudget* const budget = guarded_budget;
    if (budget == nullptr || !has_blocks_up_to(fd, offset + length) || !budget->release_for_file(fd, step)) {
      errno = reason;
      return written;
    }
  }
}

}  // namespace rq::io
