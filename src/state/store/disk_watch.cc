#include "store/disk_watch.h"

#include <algorithm>

#include "base/log.h"
#include "ledger/recovery.h"

namespace rq::store {
namespace {

constexpr std::size_t kTriedBytes = 64u << 10;
constexpr std::size_t kPieceBytes = 1u << 20;
constexpr int kReadsInVain = 3;  // each with a good write before it

}  // namespace

Result<> try_disk(io::Disk& disk, const std::string& dir) {
  const std::string path = dir + "/disk-probe";
  RQ_CHECK(disk.make_dirs(dir));
  const Result<> written = [&]() -> Result<> {
    RQ_TRY(const auto file, disk.open(path, io::OpenMode::CreateOrOpen));
    RQ_CHECK(file->write_at(0, std::string(kTriedBytes, '+')));
    return file->sync();
  }();
  const Result<> removed = disk.remove(path);  // also what a full disk took of it
  return written ? removed : written;
}

bool is_disk_failure(io::Disk& disk, const std::string& dir, const Error& apply_error) {
  if (apply_error.code != Errc::Io) return false;
  const Result<> probed = try_disk(disk, dir);
  return !probed && probed.error().code == Errc::Io;
}

std::optional<std::string> lost_part(io::Disk& disk, const std::string& dir, const std::function<bool()>& go_on) {
  const ledger::Paths paths = ledger::paths_in(dir);
  for (const std::string& path : {paths.database, paths.wal}) {
    const auto file = disk.open(path, io::OpenMode::ReadOnly);
    if (!file) continue;
    int in_vain = 0;
    for (std::uint64_t at = 0; go_on();) {
      const Result<std::string> piece = (*file)->read_at(at, kPieceBytes);
      if (!piece) {
        if (in_vain == kReadsInVain) return piece.error().text() + ", from byte " + std::to_string(at) + " on";
        if (!try_disk(disk, dir + "/staging")) return std::nullopt;
        ++in_vain;
        continue;
      }
      in_vain = 0;
      if (piece->empty()) break;
      at += piece->size();
    }
  }
  return std::nullopt;
}

bool DiskWatch::works_again() {
  const SteadyTime now = clock_.now();
  if (!next_) next_ = std::max(now + pauses_.next(), earliest_);
  if (now < *next_) return false;
  std::optional<io::DiskBudget::Loan> loan;
  if (budget_ != nullptr) loan.emplace(*budget_);
  const Result<> tried = try_disk(disk_, dir_);
  if (tried) return true;
  if (const std::string why = tried.error().text(); why != said_) {
    log::warn("store", "the disk is still not writable: " + why);
    said_ = why;
  }
  next_ = clock_.now() + pauses_.next();
  return false;
}

}  // namespace rq::store
