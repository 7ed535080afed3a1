#include "io/disk_budget.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>

namespace rq::io {
namespace {

// When another program has filled the disk, the margin comes out of the reserve, and a DELETE gets only the rest.
constexpr std::int64_t kReserveMin = 2 * DiskBudget::kMargin, kReserveMax = 64 << 20;
constexpr std::int64_t kFreeAfterRefill = DiskBudget::kMargin / 8;  // for the log and the ledger, until the next claim
constexpr auto kClaimTime = std::chrono::seconds(5);                // for whoever has claimed space to use it
constexpr std::uint64_t kAllLogsMax = 1U << 30, kLogMax = 256U << 20, kLogMin = 4U << 20;

bool limits_file_sizes() {
  rlimit limit{};
  return ::getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur != RLIM_INFINITY;
}

}  // namespace

DiskBudget::~DiskBudget() {
  if (file_ >= 0) ::close(file_);
}

DiskBudget::State DiskBudget::measure_locked() {
  struct statvfs disk {};
  State state;
  if (::statvfs(dir_.c_str(), &disk) == 0 && disk.f_blocks != 0) {
    const auto bytes = [&disk](std::uint64_t blocks) {
      return static_cast<std::int64_t>(std::min<std::uint64_t>(blocks, INT64_MAX / 4 / disk.f_frsize) * disk.f_frsize);
    };
    state.capacity = bytes(disk.f_blocks);
    state.free = bytes(disk.f_bavail);
    state.reserve = std::clamp(state.capacity / 16, kReserveMin, kReserveMax) & ~std::int64_t{0xffff};
    state.room = state.free + held_ - state.reserve - kMargin;
  }
  const std::lock_guard lock(mutex_);
  return last_ = state;
}

DiskBudget::State DiskBudget::measure() {
  const std::lock_guard lock(file_mutex_);
  return measure_locked();
}

DiskBudget::State DiskBudget::last() const {
  const std::lock_guard lock(mutex_);
  return last_;
}

DiskBudget::State DiskBudget::maintain() {
  const std::lock_guard lock(file_mutex_);
  const State state = measure_locked();
  const std::int64_t wanted = std::min(state.reserve, held_ + state.free - kMargin);
  if (wanted <= held_ || clock_.now() < refill_at_ || limits_file_sizes()) return state;
  if (file_ < 0) file_ = ::open(dir_.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
  if (hold(wanted)) return measure_locked();
  refill_at_ = clock_.now() + kClaimTime;
  return state;
}

bool DiskBudget::hold(std::int64_t bytes) {
  if (file_ < 0) return false;
  if (::fallocate(file_, 0, 0, bytes) == 0) {
    held_ = bytes;
    return true;
  }
  if (::ftruncate(file_, held_) != 0) held_ = 0;  // frees what was allocated before the failure
  return false;
}

void DiskBudget::take_back(std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  const State state = measure_locked();
  const std::int64_t wanted = std::min(state.reserve, held_ + std::min(bytes, state.free - kFreeAfterRefill));
  if (wanted > held_) (void)hold(wanted);
}

void DiskBudget::claim(std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  const State state = measure_locked();
  if (state.room >= bytes) return;
  refill_at_ = clock_.now() + kClaimTime;
  const std::int64_t kept = std::clamp<std::int64_t>(held_ + state.free - bytes, 0, held_);
  if (kept < held_ && ::ftruncate(file_, kept) == 0) held_ = kept;
}

std::uint64_t DiskBudget::log_limit(const void* owner, const Log& log) {
  const std::lock_guard lock(mutex_);
  logs_[owner] = log.bytes;
  std::uint64_t available = last_.capacity == 0 ? UINT64_MAX / 2 : static_cast<std::uint64_t>(last_.free);
  for (const auto& [other, bytes] : logs_) available += bytes;
  return log_share(available, logs_.size(), log);
}

void DiskBudget::forget_log(const void* owner) {
  const std::lock_guard lock(mutex_);
  logs_.erase(owner);
}

std::uint64_t DiskBudget::log_bytes() const {
  const std::lock_guard lock(mutex_);
  std::uint64_t total = 0;
  for (const auto& [owner, bytes] : logs_) total += bytes;
  return total;
}

std::uint64_t log_share(std::uint64_t available, std::size_t databases, const DiskBudget::Log& log) {
  const std::uint64_t all = std::min(available / 8, kAllLogsMax);
  const std::uint64_t of_main = std::min(databases > 1 ? all / 2 : all, kLogMax);
  if (log.is_main) return of_main;
  const std::uint64_t share = std::min((all - of_main) / std::max<std::size_t>(databases - 1, 1), kLogMax);
  // A snapshot is cheaper to send than a log that is larger than its database.
  return log.quota == 0 ? share : std::min(share, std::max(log.quota, kLogMin));
}

}  // namespace rq::io
