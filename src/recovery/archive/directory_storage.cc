#include "archive/directory_storage.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <system_error>
#include <utility>

#include "archive/storage_errors.h"
#include "base/go_text.h"

namespace rq::archive {
namespace {

using FileStatus = struct stat;

constexpr auto kAbandonedAfter = std::chrono::hours(1);
constexpr auto kCleanupInterval = std::chrono::minutes(10);
constexpr std::size_t kReadBytes = std::size_t{256} << 10;
// Writing out a large file as it grows keeps the final sync short.
constexpr std::uint64_t kSyncBytes = std::uint64_t{32} << 20;
// Each retry means that another process has just removed an empty directory.
constexpr int kPublishAttempts = 100;

// NFS reports ESTALE for what another client has removed.
bool is_missing(int number) { return number == ENOENT || number == ESTALE; }

std::unexpected<Error> system_failure(const char* action, const std::string& path, int number = errno) {
  const Errc code = errc_of_errno(number);
  return fail(code, std::string("cannot ") + action + " " + path + ": " + std::generic_category().message(number));
}

std::string parent_path(const std::string& path) { return path.substr(0, std::max<std::size_t>(path.rfind('/'), 1)); }

StoredFile stored_file(std::string name, const FileStatus& status) {
  return {.name = std::move(name),
          .bytes = static_cast<std::uint64_t>(status.st_size),
          .modified = modification_time(status)};
}

class Descriptor {
 public:
  explicit Descriptor(int fd = -1) : fd_(fd) {}
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~Descriptor() {
    if (fd_ >= 0) ::close(fd_);
  }

  static Descriptor of_directory(const std::string& path) {
    return Descriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  }
  explicit operator bool() const { return fd_ >= 0; }
  int get() const { return fd_; }
  bool refers_to(const std::string& path) const {
    FileStatus opened{};
    FileStatus named{};
    return ::fstat(fd_, &opened) == 0 && ::stat(path.c_str(), &named) == 0 && opened.st_dev == named.st_dev &&
           opened.st_ino == named.st_ino;
  }

 private:
  int fd_;
};

// A directory that has been removed needs no sync. EINVAL: the file system has no such operation.
Result<> sync_directory(const std::string& path) {
  const Descriptor directory = Descriptor::of_directory(path);
  if ((directory && ::fsync(directory.get()) == 0) || is_missing(errno) || errno == EINVAL) return {};
  return system_failure("sync", path);
}

// The regular files and subdirectories, without hidden ones such as the ".nfs" files of NFS. nullopt: no such
// directory.
Result<std::optional<std::vector<StoredFile>>> directory_entries(const std::string& path) {
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir(path.c_str()), &::closedir);
  if (!directory && is_missing(errno)) return std::optional<std::vector<StoredFile>>();
  if (!directory) return system_failure("list", path);
  std::vector<StoredFile> files;
  for (;;) {
    errno = 0;
    const dirent* const entry = ::readdir(directory.get());
    if (entry == nullptr && errno != 0) return system_failure("list", path);
    if (entry == nullptr) return std::optional(std::move(files));
    if (entry->d_name[0] == '.') continue;
    FileStatus status{};
    if (::fstatat(::dirfd(directory.get()), entry->d_name, &status, 0) != 0) {
      if (!is_missing(errno)) return system_failure("examine a file in", path);
    } else if (S_ISREG(status.st_mode)) {
      files.push_back(stored_file(entry->d_name, status));
    } else if (S_ISDIR(status.st_mode)) {
      files.push_back(stored_file(std::string(entry->d_name) + "/", status));
    }
  }
}

class TemporaryFile {
 public:
  explicit TemporaryFile(const std::string& directory) : path_(directory + "/" + hex_text(SystemRng().next())) {}
  TemporaryFile(const TemporaryFile&) = delete;
  TemporaryFile& operator=(const TemporaryFile&) = delete;
  ~TemporaryFile() {
    if (!file_) return;
    file_ = Descriptor();  // first, because NFS renames an open file instead of removing it
    ::unlink(path_.c_str());
  }

  Result<> create() {
    const auto open = [this] { return ::open(path_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600); };
    int fd = open();
    if (fd < 0 && is_missing(errno) && (::mkdir(parent_path(path_).c_str(), 0755) == 0 || errno == EEXIST)) fd = open();
    if (fd < 0) return system_failure("create", path_);
    file_ = Descriptor(fd);
    return {};
  }
  Result<> append(std::string_view bytes) {
    unsynced_ += bytes.size();
    while (!bytes.empty()) {
      const ssize_t written = ::write(file_.get(), bytes.data(), bytes.size());
      if (written < 0 && errno != EINTR) return system_failure("write", path_);
      if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
    }
    return unsynced_ < kSyncBytes ? Result<>() : sync();
  }
  Result<> sync() {
    unsynced_ = 0;
    if (::fsync(file_.get()) != 0) return system_failure("sync", path_);
    return {};
  }
  const std::string& path() const { return path_; }
  const Descriptor& file() const { return file_; }

 private:
  const std::string path_;
  Descriptor file_;
  std::uint64_t unsynced_ = 0;
};

class DirectoryStorage final : public Storage {
 public:
  DirectoryStorage(std::shared_ptr<Volume> volume, LinkCall link)
      : volume_(std::move(volume)), root_(volume_->root()), link_(std::move(link)) {}

  Result<> open(Use use) {
    RQ_CHECK(volume_->open(use == Use::Write ? Volume::IfMissing::Create : Volume::IfMissing::Fail));
    return use == Use::Write ? TemporaryFile(path(kTemporaryDirectory)).create() : Result<>();
  }

  Result<> create(const std::string& name, std::string_view bytes) override {
    TemporaryFile temporary(path(kTemporaryDirectory));
    RQ_CHECK(begin_file(name, temporary));
    RQ_CHECK(temporary.append(bytes));
    return publish(temporary, name, link_);
  }

  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t /*bytes_max*/, backup::Source& source,
               const Check& before_commit) override {
    if (!metadata.empty()) return fail(Errc::Unsupported, root_ + " cannot store metadata");
    TemporaryFile temporary(path(kTemporaryDirectory));
    RQ_CHECK(begin_file(name, temporary));
    for (bool last = false; !last;) {
      RQ_TRY(const Piece piece, source.next());
      RQ_CHECK(check_canceled());
      RQ_CHECK(temporary.append(piece.bytes));
      last = piece.last;
    }
    RQ_CHECK(before_commit());
    return publish(temporary, name, ::rename);
  }

  Result<> copy(const std::string& /*from*/, const std::string& /*to*/, const Check& /*before_commit*/) override {
    return fail(Errc::Unsupported, root_ + " cannot copy files");
  }

  Result<> get(const std::string& name, Timeout /*timeout*/, const Found& found, const Sink& sink) override {
    RQ_TRY(const OpenedFile opened, open_file(name));
    RQ_CHECK(found(opened.stored));
    std::string buffer(std::min<std::uint64_t>(opened.stored.bytes + 1, kReadBytes), '\0');
    for (;;) {
      RQ_CHECK(check_canceled());
      const ssize_t size = ::read(opened.file.get(), buffer.data(), buffer.size());
      if (size == 0) return {};
      if (size < 0 && errno != EINTR) return system_failure("read", path(name));
      if (size > 0) RQ_CHECK(sink(std::string_view(buffer.data(), static_cast<std::size_t>(size))));
    }
  }

  Result<StoredFile> head(const std::string& name, Timeout /*timeout*/) override {
    RQ_TRY(OpenedFile opened, open_file(name));
    return std::move(opened.stored);
  }

  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout /*timeout*/) override {
    RQ_CHECK(begin_call(prefix + "any"));
    const std::string directory = prefix.substr(0, prefix.rfind('/') + 1);
    RQ_TRY(std::optional<std::vector<StoredFile>> files, directory_entries(path(directory)));
    if (!files) {
      RQ_CHECK(volume_->check());
      return std::vector<StoredFile>();
    }
    for (StoredFile& file : *files) file.name.insert(0, directory);
    std::erase_if(*files, [&prefix](const StoredFile& file) { return !file.name.starts_with(prefix); });
    return *std::move(files);
  }

  Result<> remove(const std::string& name) override {
    RQ_CHECK(begin_call(name));
    if (::unlink(path(name).c_str()) != 0) {
      if (!is_missing(errno)) return system_failure("remove", path(name));
      RQ_CHECK(volume_->check());
    }
    // rmdir() fails if a writer has added a file, and a writer that loses its directory creates it again.
    std::string directory = parent_path(path(name));
    while (directory.size() > root_.size() && (::rmdir(directory.c_str()) == 0 || errno == ENOENT))
      directory = parent_path(directory);
    return sync_directory(directory);
  }

  void cancel() override { canceled_ = true; }

 private:
  struct OpenedFile {
    Descriptor file;
    StoredFile stored;
  };

  std::string path(const std::string& name) const { return root_ + "/" + name; }
  Result<> check_canceled() const { return canceled_ ? fail(Errc::Canceled) : Result<>(); }
  Result<> begin_call(const std::string& name) const {
    RQ_CHECK(check_canceled());
    RQ_CHECK(check_storage_name(name));
    return volume_->check();
  }

  // An NFS client caches names, including missing ones. Opening the directory and the file makes it check both.
  Result<OpenedFile> open_file(const std::string& name) const {
    RQ_CHECK(begin_call(name));
    const std::string full = path(name);
    for (std::size_t end = root_.size(); end != std::string::npos; end = full.find('/', end + 1))
      if (!Descriptor::of_directory(full.substr(0, end))) break;
    Descriptor file(::open(full.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    FileStatus status{};
    if (!file || ::fstat(file.get(), &status) != 0) {
      if (!is_missing(errno)) return system_failure("open", full);
      RQ_CHECK(volume_->check());
      return fail(Errc::NotFound, full + " does not exist");
    }
    if (!S_ISREG(status.st_mode)) return fail(Errc::Io, full + " is not a regular file");
    return OpenedFile{std::move(file), stored_file(name, status)};
  }

  Result<> begin_file(const std::string& name, TemporaryFile& temporary) {
    RQ_CHECK(begin_call(name));
    RQ_CHECK(temporary.create());
    // The new file tells the time of the file server, whose clock has also dated the files of other writers.
    FileStatus status{};
    if (::fstat(temporary.file().get(), &status) == 0) remove_abandoned_files(modification_time(status));
    return {};
  }

  // Best effort. If a writer was only paused, its call fails when it resumes.
  void remove_abandoned_files(WallTime now) {
    if (std::chrono::abs(now - last_cleanup_) < kCleanupInterval) return;
    last_cleanup_ = now;
    const std::string directory = path(kTemporaryDirectory) + "/";
    const auto files = directory_entries(directory).value_or(std::nullopt);
    if (!files) return;
    for (const StoredFile& file : *files)
      if (now - file.modified > kAbandonedAfter) ::unlink((directory + file.name).c_str());
  }

  // Never creates the root. A parent that vanishes meanwhile is left to the caller's next attempt.
  Result<> create_subdirectories(const std::string& name) const {
    RQ_CHECK(volume_->check());
    for (std::size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
      const std::string directory = path(name.substr(0, end));
      if (::mkdir(directory.c_str(), 0755) != 0 && errno != EEXIST && !is_missing(errno))
        return system_failure("create the directory", directory);
    }
    return {};
  }

  Result<> publish(TemporaryFile& temporary, const std::string& name, const LinkCall& give_name) {
    RQ_CHECK(temporary.sync());
    const std::string target = path(name);
    for (int attempt = 1;; ++attempt) {
      RQ_CHECK(check_canceled());
      const int number = give_name(temporary.path().c_str(), target.c_str()) == 0 ? 0 : errno;
      // If the reply of an NFS server is lost, the repeated request fails although the first one succeeded.
      if (number == 0 || temporary.file().refers_to(target)) return sync_name(target);
      if (number == EEXIST) {
        RQ_CHECK(sync_name(target));  // the caller will rely on a file whose writer may have died before its sync
        return fail(Errc::AlreadyExists, target + " already exists");
      }
      if (number == EPERM || number == EOPNOTSUPP || number == ENOSYS)
        return fail(Errc::Unsupported, "cannot create " + target + ": the file system does not support hard links");
      if (!is_missing(number) || attempt == kPublishAttempts) return system_failure("create", target, number);
      RQ_CHECK(create_subdirectories(name));
    }
  }

  // The first file in a directory also syncs the parents, which any writer may have created a moment ago.
  Result<> sync_name(const std::string& target) {
    const std::string directory = parent_path(target);
    RQ_CHECK(sync_directory(directory));
    if (durable_directory_.refers_to(directory)) return {};
    Descriptor opened = Descriptor::of_directory(directory);
    for (std::string child = directory; child.size() > root_.size(); child = parent_path(child))
      RQ_CHECK(sync_directory(parent_path(child)));
    durable_directory_ = std::move(opened);
    return {};
  }

  const std::shared_ptr<Volume> volume_;
  const std::string root_;
  const LinkCall link_;
  WallTime last_cleanup_;
  Descriptor durable_directory_;  // stays open so that its inode number is not reused
  std::atomic<bool> canceled_{false};
};

}  // namespace

Result<std::unique_ptr<Storage>> open_directory_storage(std::shared_ptr<Volume> volume, Use use, LinkCall link) {
  auto storage = std::make_unique<DirectoryStorage>(std::move(volume), std::move(link));
  if (const Result<> opened = storage->open(use); !opened) return fail(Errc::BadRequest, opened.error().detail);
  return std::unique_ptr<Storage>(std::move(storage));
}

}  // namespace rq::archive
