#include "archive/volume.h"

#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/log.h"
#include "io/posix_disk.h"

namespace rq::archive {
namespace {

constexpr std::size_t kRecordBytesMax = 16U << 10;

// nullopt: there is no such directory. The final "." makes an automounter mount it.
Result<std::optional<dev_t>> device_of(const std::string& directory) {
  struct stat status {};
  if (::stat((directory + "/.").c_str(), &status) == 0) return std::optional(status.st_dev);
  if (errno == ENOENT || errno == ESTALE) return std::optional<dev_t>();
  return fail(Errc::Io, "cannot access " + directory + ": " + std::generic_category().message(errno));
}

// A bind mount within one file system, such as systemd makes for ReadWritePaths, does not count.
Result<bool> is_mount_point(const std::string& directory) {
  RQ_TRY(const std::optional<dev_t> own, device_of(directory));
  RQ_TRY(const std::optional<dev_t> parent, device_of(directory + "/.."));
  return own && parent && own != parent;
}

// Empty: the directory is on the root file system.
Result<std::string> find_mount_point(const std::string& directory) {
  std::error_code failed;
  std::filesystem::path path = std::filesystem::canonical(directory, failed);
  if (failed) return fail(Errc::Io, "cannot access " + directory + ": " + failed.message());
  for (; path.has_relative_path(); path = path.parent_path()) {
    RQ_TRY(const bool found, is_mount_point(path.string()));
    if (found) return path.string();
  }
  return std::string();
}

Result<> create_durably(const std::filesystem::path& directory) {
  RQ_TRY(const std::optional<dev_t> device, device_of(directory.string()));
  if (device) return {};
  RQ_CHECK(create_durably(directory.parent_path()));
  if (::mkdir(directory.c_str(), 0755) != 0 && errno != EEXIST)
    return fail(Errc::Io,
                "cannot create the directory " + directory.string() + ": " + std::generic_category().message(errno));
  (void)io::PosixDisk().sync_dir(directory.parent_path().string());  // not every file system can
  return {};
}

}  // namespace

Result<> Volume::open(IfMissing if_missing) {
  RQ_CHECK(check_mounted());
  if (if_missing == IfMissing::Create) RQ_CHECK(create_durably(root_));
  RQ_CHECK(check());
  RQ_TRY(const std::string found, find_mount_point(root_));
  if (!found.empty()) remember(found);
  return {};
}

Result<> Volume::check() {
  RQ_CHECK(check_mounted());
  RQ_TRY(const std::optional<dev_t> device, device_of(root_));
  if (device) return {};
  return fail(Errc::Io, "the directory " + root_ + " does not exist; check the path and that its volume is mounted");
}

Result<> Volume::check_mounted() {
  RQ_TRY(const std::string expected, mount_point());
  if (expected.empty()) return {};
  RQ_TRY(const bool mounted, is_mount_point(expected));
  if (mounted) return {};
  return fail(Errc::Io, "the volume at " + expected + " is no longer mounted" +
                            (record_.empty() ? ""
                                             : "; mount it, or if " + root_ + " has moved to another volume, remove " +
                                                   record_ + " and restart the node"));
}

// The record has two lines: the directory and its mount point.
Result<std::string> Volume::mount_point() {
  const std::lock_guard lock(mutex_);
  if (mount_point_) return *mount_point_;
  io::PosixDisk disk;
  const Result<std::string> read = record_.empty() ? std::string() : io::read_file(disk, record_, kRecordBytesMax);
  if (!read && read.error().code != Errc::NotFound) return fail(Errc::Io, read.error().text());
  const std::string text = read.value_or(""), first = root_ + "\n";
  const bool applies = text.size() > first.size() && text.starts_with(first);
  return mount_point_.emplace(applies ? text.substr(first.size(), text.size() - first.size() - 1) : "");
}

void Volume::remember(const std::string& mount_point) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(mount_point_, mount_point) == mount_point || record_.empty()) return;
  io::PosixDisk disk;
  if (const Result<> written = io::write_file_atomically(disk, record_, root_ + "\n" + mount_point + "\n"); !written)
    log::warn("archive", "cannot record the volume of " + root_ + ": " + written.error().text());
}

WallTime modification_time(const struct stat& status) {
  return WallTime(std::chrono::seconds(status.st_mtim.tv_sec) + std::chrono::nanoseconds(status.st_mtim.tv_nsec));
}

WallTime modification_time(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 ? modification_time(status) : WallTime();
}

}  // namespace rq::archive
