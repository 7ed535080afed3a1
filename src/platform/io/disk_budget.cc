#include "io/disk_budget.h"

#include <sys/resource.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <utility>

namespace rq::io {
namespace {

// When another program has filled the disk, the margin comes out of the reserve, and a DELETE gets only the rest.
constexpr std::int64_t kReserveMin = 2 * DiskBudget::kMargin, kReserveMax = 64 << 20;
constexpr std::int64_t kLastResort = DiskBudget::kMargin / 2;  // a part of the margin, so no write has counted on it
constexpr std::int64_t kFreeAfterRefill = DiskBudget::kMargin / 8;  // for the log and the ledger, until the next claim
constexpr auto kClaimTime = std::chrono::seconds(5);                // for whoever has claimed space to use it
constexpr std::uint64_t kAllLogsMax = 1U << 30, kLogMax = 256U << 20, kLogMin = 4U << 20;

bool limits_file_sizes() {
  rlimit limit{};
  return ::getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur != RLIM_INFINITY;
}

}  // namespace

DiskBudget::Loan::Loan(DiskBudget& budget, std::int64_t bytes) : budget_(budget) {
  const std::lock_guard lock(budget_.file_mutex_);
  budget_.file_.adopt();
  ++budget_.loans_;
  // Some of what a full file system reports as free cannot be used.
  if (budget_.measure_locked().free >= bytes + kMargin) return;
  const std::int64_t held = budget_.file_.bytes();
  if (budget_.release(bytes, 0)) budget_.lent_ += held - budget_.file_.bytes();
}

DiskBudget::Loan::~Loan() {
  const std::lock_guard lock(budget_.file_mutex_);
  if (--budget_.loans_ == 0) budget_.refill(std::exchange(budget_.lent_, 0));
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
    state.reserve = std::clamp(state.capacity / 16, kReserveMin, kReserveMax) & ~(ReserveFile::kPiece - 1);
    state.room = state.free + file_.bytes() - state.reserve - kMargin;
    state.copies_on_write = file_.copies_on_write();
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
  file_.adopt();
  const State state = measure_locked();
  if (state.capacity != 0 && file_.shrink_to(state.reserve)) return measure_locked();  // copied from a larger disk
  const std::int64_t wanted = std::min(state.reserve, file_.bytes() + state.free - kMargin);
  const bool is_worthwhile = wanted >= file_.bytes() + (wanted == state.reserve ? 1 : ReserveFile::kPiece);
  if (!is_worthwhile || clock_.now() < refill_at_ || limits_file_sizes()) return state;
  if (!file_.grow_to(wanted)) refill_at_ = clock_.now() + kClaimTime;
  if (state.is_short()) file_.update_free_space();
  return measure_locked();
}

void DiskBudget::take_back(std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  if (loans_ > 0) {
    lent_ += bytes;
  } else {
    refill(bytes);
  }
}

void DiskBudget::refill(std::int64_t bytes) {
  if (bytes == 0 || file_.bytes() >= last().reserve || limits_file_sizes()) return;
  file_.update_free_space();
  const State state = measure_locked();
  // A claim may have been rounded up to a piece.
  const std::int64_t taken = std::min(bytes + ReserveFile::kPiece - 1, state.free - kFreeAfterRefill);
  if (taken > 0 && file_.grow_to(std::min(state.reserve, file_.bytes() + taken))) file_.update_free_space();
}

void DiskBudget::claim(std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  const State state = measure_locked();
  if (state.room < bytes) (void)release(bytes - state.free, kLastResort);
}

bool DiskBudget::release_for_file(int fd, std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  return file_.shares_disk_with(fd) && release(bytes, kLastResort);
}

bool DiskBudget::release_for_mapping(std::int64_t bytes) {
  const std::lock_guard lock(file_mutex_);
  return release(bytes, 0);
}

bool DiskBudget::release(std::int64_t bytes, std::int64_t kept_min) {
  refill_at_ = clock_.now() + kClaimTime;
  return file_.shrink_to(std::max(file_.bytes() - bytes, kept_min));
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
