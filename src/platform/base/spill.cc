#include "base/spill.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <system_error>
#include <vector>

#include "base/log.h"
#include "base/workers.h"

namespace rq {
namespace {

constexpr std::uint64_t kReserveMin = 128U << 20;  // two segments of the Raft log
constexpr std::uint64_t kReserveMax = 1U << 30;
constexpr unsigned kIoThreads = 4;

struct Spills {
  SpillOptions options{.chunk_bytes = SIZE_MAX};
  std::atomic<std::uint64_t> open_files{0}, bytes{0};
  std::mutex mutex;  // guards files and tasks
  std::vector<std::weak_ptr<SpillFile>> files;
  std::size_t tasks = 0;
  std::condition_variable idle;
  Workers workers{"spill", kIoThreads};  // last: its tasks use the other members
};

Spills& spills() {
  static Spills all;
  return all;
}

std::unexpected<Error> system_error(std::string_view operation) {
  const int code = errno;
  return fail(errc_of_errno(code),
              "cannot " + std::string(operation) + " a temporary file: " + std::generic_category().message(code));
}

std::unexpected<Error> evicted() {
  return fail(Errc::NoSpace, "a temporary file was deleted because the disk is almost full");
}

struct Space {
  std::uint64_t free = 0, reserve = 0;
};

Result<Space> disk_space() {
  const SpillOptions& options = spill_options();
  struct statvfs disk {};
  if (::statvfs(options.directory.c_str(), &disk) != 0) return system_error("create");
  const std::uint64_t tenth = std::uint64_t{disk.f_blocks} * disk.f_frsize / 10;
  return Space{std::uint64_t{disk.f_bavail} * disk.f_frsize,
               options.reserve_bytes.value_or(std::clamp(tenth, kReserveMin, kReserveMax))};
}

// For file systems without O_TMPFILE. The name is one of SQLite's, so the next start removes it after a crash.
int create_and_unlink(const std::string& directory) {
  std::string path = directory + "/etilqs_result_XXXXXX";
  const int descriptor = ::mkostemp(path.data(), O_CLOEXEC);
  if (descriptor >= 0) ::unlink(path.c_str());
  return descriptor;
}

// Largest first, so that few clients are affected.
void evict_while_short() {
  std::vector<std::pair<std::uint64_t, std::shared_ptr<SpillFile>>> files;
  {
    const std::lock_guard lock(spills().mutex);
    for (const std::weak_ptr<SpillFile>& file : spills().files) files.emplace_back(0, file.lock());
  }
  for (auto& [size, file] : files) size = file ? file->size() : 0;
  std::ranges::sort(files, std::greater());
  for (const auto& [size, file] : files) {
    const Result<Space> space = disk_space();
    if (size == 0 || !space || space->free >= space->reserve / 2) return;
    log::warn("results", "the disk is almost full, aborting a large response to free its temporary file, bytes=" +
                             std::to_string(size));
    file->evict();
  }
}

}  // namespace

void configure_spills(SpillOptions options) {
  wait_for_spill_io();
  if (options.directory.empty()) options.chunk_bytes = SIZE_MAX;
  spills().options = std::move(options);
}

const SpillOptions& spill_options() { return spills().options; }

void post_spill_io(std::function<void()> task) {
  Spills& all = spills();
  {
    const std::lock_guard lock(all.mutex);
    ++all.tasks;
  }
  const auto finish = [](Spills* of) {
    const std::lock_guard lock(of->mutex);
    if (--of->tasks == 0) of->idle.notify_all();
  };
  struct Counted {
    std::shared_ptr<Spills> finished;  // released after the task and its captures, also if it throws
    std::function<void()> task;
    void operator()() const { task(); }
  };
  all.workers.post(Counted{{&all, finish}, std::move(task)});
}

void wait_for_spill_io() {
  Spills& all = spills();
  std::unique_lock lock(all.mutex);
  all.idle.wait(lock, [&all] { return all.tasks == 0; });
}

void evict_spills() {
  if (spills().bytes.load() != 0) post_spill_io(evict_while_short);
}

SpillUsage spill_usage() { return {spills().open_files.load(), spills().bytes.load()}; }

Result<std::shared_ptr<SpillFile>> SpillFile::create() {
  Spills& all = spills();
  int descriptor = ::open(all.options.directory.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (descriptor < 0) descriptor = create_and_unlink(all.options.directory);
  if (descriptor < 0) return system_error("create");
  auto file = std::make_shared<SpillFile>(descriptor);
  ++all.open_files;
  const std::lock_guard lock(all.mutex);
  std::erase_if(all.files, [](const std::weak_ptr<SpillFile>& known) { return known.expired(); });
  all.files.push_back(file);
  return file;
}

// Freeing the pages of a large file takes too long for a net thread.
SpillFile::~SpillFile() {
  post_spill_io([descriptor = descriptor_, size = size_] {
    ::close(descriptor);
    spills().bytes -= size;
    --spills().open_files;
  });
}

Result<std::uint64_t> SpillFile::append(std::string_view bytes) {
  RQ_TRY(const Space space, disk_space());
  if (space.free < space.reserve + bytes.size())
    return fail(Errc::NoSpace, "not enough disk space for a temporary file: the last " +
                                   std::to_string(space.reserve >> 20) + " MiB are reserved for the database");
  const std::lock_guard lock(mutex_);
  if (evicted_) return evicted();
  const std::uint64_t offset = size_;
  while (!bytes.empty()) {
    const ssize_t written = ::pwrite(descriptor_, bytes.data(), bytes.size(), static_cast<off_t>(size_));
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return system_error("write");
    bytes.remove_prefix(static_cast<std::size_t>(written));
    size_ += static_cast<std::uint64_t>(written);
    spills().bytes += static_cast<std::uint64_t>(written);
  }
  return offset;
}

Result<> SpillFile::read(std::uint64_t offset, std::span<char> out) const {
  const std::lock_guard lock(mutex_);
  if (evicted_) return evicted();
  while (!out.empty()) {
    const ssize_t count = ::pread(descriptor_, out.data(), out.size(), static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return system_error("read");
    if (count == 0) return fail(Errc::Io, "a temporary file is shorter than what was written to it");
    out = out.subspan(static_cast<std::size_t>(count));
    offset += static_cast<std::uint64_t>(count);
  }
  return {};
}

std::uint64_t SpillFile::size() const {
  const std::lock_guard lock(mutex_);
  return size_;
}

void SpillFile::evict() {
  const std::lock_guard lock(mutex_);
  evicted_ = true;
  if (::ftruncate(descriptor_, 0) == 0) spills().bytes -= std::exchange(size_, 0);
}

}  // namespace rq
