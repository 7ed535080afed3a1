// A file and its labels cannot be replaced in one step. So, under the directory's lock, the new labels are recorded as
// pending, the file is renamed, and the labels are recorded as final. After a crash in between, the file's checksum
// tells which labels are its own. A temporary file is locked while it is written: one that is not was abandoned.
#include "archive/directory.h"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <mutex>

#include "archive/checksum.h"
#include "archive/directory_index.h"
#include "archive/labels.h"
#include "archive/text_source.h"
#include "base/go_text.h"

namespace rq::archive {
namespace {

constexpr const char *kMetadata = "METADATA.json", *kLock = "METADATA.json.lock", *kUnfinished = ".upload-";
constexpr std::size_t kMetadataBytesMax = 64u << 20, kPieceBytes = 1u << 20;
constexpr std::uint64_t kSyncBytes = 32u << 20;  // keeps the final sync of a large file short
constexpr auto kLockTime = std::chrono::minutes(1);
constexpr auto kLockRetry = std::chrono::milliseconds(20);
constexpr int kOpenTries = 5;

class FileSource final : public backup::Source {
 public:
  explicit FileSource(const io::File& file) : file_(file) {}
  Result<Piece> next() override {
    RQ_TRY(std::string bytes, file_.read_at(at_, kPieceBytes));
    at_ += bytes.size();
    const bool last = bytes.size() < kPieceBytes;
    return Piece{std::move(bytes), last};
  }
  void cancel() override {}

 private:
  const io::File& file_;
  std::uint64_t at_ = 0;
};

class Directory final : public Storage {
 public:
  Directory(io::Disk& disk, const Clock& clock, std::string dir, Use use, DirectoryOptions options)
      : disk_(disk), clock_(clock), dir_(std::move(dir)), use_(use), options_(std::move(options)) {}

  Result<> try_to_write() {
    RQ_CHECK(disk_.make_dirs(dir_));
    RQ_CHECK(disk_.open(path(".touch"), io::OpenMode::CreateOrOpen));
    return remove(".touch");
  }

  Result<> create(const std::string& name, std::string_view bytes) override {
    TextSource source{std::string(bytes)};
    return put(name, {}, bytes.size(), source, [&]() -> Result<> {
      RQ_TRY(const bool exists, disk_.exists(path(name)));
      return exists ? fail(Errc::AlreadyExists, path(name) + " already exists") : Result<>();
    });
  }

  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t, backup::Source& source,
               const Check& before_commit) override {
    if (name.starts_with(kBackupProbePrefix)) return put_probe(name, source);
    const std::string scratch = scratch_name();
    RQ_TRY(const FileLock writing, begin_writing(scratch));
    const Result<> stored = [&]() -> Result<> {
      RQ_CHECK(write(scratch, source));
      RQ_TRY(const FileLock lock, lock_directory());
      RQ_CHECK(before_commit());
      return publish(scratch, name, metadata);
    }();
    if (!stored) (void)unlink(scratch);
    return stored;
  }

  Result<StoredFile> head(const std::string& name, std::chrono::nanoseconds) override {
    RQ_TRY(Opened opened, open_file(name));
    return std::move(opened.stored);
  }

  Result<> get(const std::string& name, std::chrono::nanoseconds timeout, const Found& found,
               const Sink& sink) override {
    const SteadyTime end = timeout.count() == 0 ? SteadyTime::max() : clock_.now() + timeout;
    RQ_TRY(const Opened opened, open_file(name));
    RQ_CHECK(found(opened.stored));
    return read(*opened.file, [&](std::string_view piece) -> Result<> {
      if (clock_.now() > end) return fail(Errc::Timeout);
      return sink(piece);
    });
  }

  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, std::chrono::nanoseconds) override {
    RQ_CHECK(may_continue());
    RQ_TRY(const std::vector<std::string> names, all_names());
    RQ_TRY(const std::string text, read_index());
    DirectoryIndex index = parse_index(text);
    std::vector<StoredFile> out;
    for (const std::string& name : names) {
      if (!name.starts_with(prefix)) continue;
      out.push_back({.name = name,
                     .metadata = index.pending.contains(name) ? Metadata() : index.files[name],
                     .modified = modification_time(path(name))});
    }
    return out;
  }

  // A second name, which stays when the first one goes to another file. Without hard links the bytes are copied.
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    RQ_TRY(FileLock lock, lock_directory());
    RQ_CHECK(before_commit());
    RQ_TRY(const Opened opened, open_file(from));
    const std::string scratch = scratch_name();
    if (disk_.link(path(from), path(scratch))) {
      const Result<> published = publish(scratch, to, opened.stored.metadata);
      if (!published) (void)unlink(scratch);
      return published;
    }
    lock.reset();
    FileSource source(*opened.file);
    return put(to, opened.stored.metadata, opened.stored.bytes, source, before_commit);
  }

  Result<> remove(const std::string& name) override {
    RQ_CHECK(may_continue());
    return unlink(name);
  }

  void cancel() override {
    const std::lock_guard lock(mutex_);
    canceled_ = true;
    cancellation_.notify_all();
  }

 private:
  struct Opened {
    std::unique_ptr<io::File> file;
    StoredFile stored;
  };

  std::string path(const std::string& name) const { return dir_ + "/" + name; }
  Result<> may_continue() const {
    options_.on_progress();
    if (canceled_) return fail(Errc::Canceled);
    return options_.volume ? options_.volume->check() : Result<>();
  }
  static std::string scratch_name() { return kUnfinished + hex_text(SystemRng().next()); }

  Result<> unlink(const std::string& name) { return io::remove_if_present(disk_, path(name)); }

  // A missing directory may be a volume that is not mounted, so it does not count as empty.
  Result<std::vector<std::string>> all_names() {
    Result<std::vector<std::string>> names = disk_.list(dir_);
    if (names || names.error().code != Errc::NotFound) return names;
    if (use_ == Use::Write || !options_.volume) return fail(Errc::Io, names.error().text());
    RQ_CHECK(options_.volume->check());
    return std::vector<std::string>();
  }

  Result<FileLock> lock_directory() {
    for (const SteadyTime end = clock_.now() + kLockTime;;) {
      RQ_CHECK(may_continue());
      Result<FileLock> taken = options_.try_lock(path(kLock));
      if (taken || taken.error().code != Errc::Busy || clock_.now() > end) return taken;
      std::unique_lock lock(mutex_);
      cancellation_.wait_for(lock, kLockRetry, [this] { return canceled_.load(); });
    }
  }

  // Also removes what killed processes have left.
  Result<FileLock> begin_writing(const std::string& scratch) {
    RQ_TRY(const FileLock lock, lock_directory());
    RQ_TRY(const std::vector<std::string> names, all_names());
    for (const std::string& name : names)
      if (name.starts_with(kUnfinished) && options_.try_lock(path(name))) RQ_CHECK(remove(name));
    return options_.try_lock(path(scratch));  // creates it with mode 0600: a database is its owner's
  }

  Result<> put_probe(const std::string& name, backup::Source& source) {
    RQ_CHECK(may_continue());
    const std::string scratch = name + ".tmp";
    RQ_TRY(const FileLock writing, options_.try_lock(path(scratch)));  // for the mode of a backup
    RQ_CHECK(write(scratch, source));
    return disk_.rename(path(scratch), path(name));
  }

  Result<> write(const std::string& scratch, backup::Source& source) {
    RQ_TRY(const auto file, disk_.open(path(scratch), io::OpenMode::CreateOrOpen));
    std::uint64_t at = 0;
    for (bool last = false; !last;) {
      RQ_CHECK(may_continue());
      RQ_TRY(const Piece piece, source.next());
      RQ_CHECK(file->write_at(at, piece.bytes));
      if (at / kSyncBytes != (at + piece.bytes.size()) / kSyncBytes) RQ_CHECK(file->sync());
      at += piece.bytes.size();
      last = piece.last;
    }
    return file->sync();
  }

  Result<> read(const io::File& file, const Sink& sink) const {
    FileSource source(file);
    for (bool last = false; !last;) {
      RQ_CHECK(may_continue());
      RQ_TRY(const Piece piece, source.next());
      RQ_CHECK(sink(piece.bytes));
      last = piece.last;
    }
    return {};
  }

  // Readers take no lock. The labels belong to the opened file if the index was the same before and after the open.
  Result<Opened> open_file(const std::string& name) {
    RQ_CHECK(may_continue());
    const auto index = [&] { return name.starts_with(kBackupProbePrefix) ? std::string() : read_index(); };
    for (int tries = 0; tries < kOpenTries; ++tries) {
      RQ_TRY(const std::string before, index());
      Result<std::unique_ptr<io::File>> file = disk_.open(path(name), io::OpenMode::ReadOnly);
      if (!file && file.error().code == Errc::NotFound) RQ_CHECK(all_names());
      if (!file) return fail(file.error());
      RQ_TRY(const std::string after, index());
      if (before != after) continue;
      RQ_TRY(const std::uint64_t bytes, (*file)->size());
      RQ_TRY(Metadata labels, labels_of(parse_index(after), name, **file));
      return Opened{*std::move(file), {name, bytes, std::move(labels), modification_time(path(name))}};
    }
    return fail(Errc::Busy, path(kMetadata) + " keeps changing");
  }

  Result<Metadata> labels_of(DirectoryIndex index, const std::string& name, const io::File& file) {
    const auto pending = index.pending.find(name);
    if (pending == index.pending.end()) return index.files[name];
    // The rename may not be durable yet, and the uploader relies on what it sees.
    if (use_ == Use::Write) RQ_CHECK(disk_.sync_dir(dir_));
    UnpackedSum sum;
    RQ_CHECK(read(file, [&sum](std::string_view piece) { return sum.add(piece), Result<>(); }));
    const std::optional<Checksum> content = sum.end();
    const auto wanted = pending->second.find(kLabelSha256);
    const bool renamed = content && wanted != pending->second.end() && wanted->second == content->sha256;
    return renamed || !index.files.contains(name) ? pending->second : index.files[name];
  }

  // Empty if there is no index. One that cannot be read is an error.
  Result<std::string> read_index() const {
    Result<std::string> text = io::read_file(disk_, path(kMetadata), kMetadataBytesMax);
    if (!text && text.error().code == Errc::NotFound) return std::string();
    return text;
  }

  Result<> write_index(const DirectoryIndex& index) {
    return io::write_file_atomically(disk_, path(kMetadata), index_text(index, dir_, unix_ms(clock_.wall())));
  }

  // With the directory locked.
  Result<> publish(const std::string& scratch, const std::string& name, const Metadata& labels) {
    RQ_TRY(const std::string text, read_index());
    RQ_TRY(const std::vector<std::string> names, all_names());
    const auto exists = [&names](const std::string& file) { return std::ranges::binary_search(names, file); };
    DirectoryIndex index = parse_index(text);
    for (const auto& interrupted : index.pending) {
      if (!exists(interrupted.first)) continue;
      RQ_TRY(const Opened opened, open_file(interrupted.first));
      index.files[interrupted.first] = opened.stored.metadata;
    }
    std::erase_if(index.files, [&exists](const auto& one) { return !exists(one.first); });
    if (exists(name)) index.files.try_emplace(name);  // an unlabelled file must not appear to have the pending labels
    index.pending = {{name, labels}};
    RQ_CHECK(write_index(index));
    RQ_CHECK(disk_.rename(path(scratch), path(name)));
    RQ_CHECK(disk_.sync_dir(dir_));
    index.pending.clear();
    index.files[name] = labels;
    index.newest = name;
    return write_index(index);
  }

  io::Disk& disk_;
  const Clock& clock_;
  const std::string dir_;
  const Use use_;
  const DirectoryOptions options_;
  std::mutex mutex_;  // for cancellation_
  std::condition_variable cancellation_;
  std::atomic<bool> canceled_{false};
};

}  // namespace

Result<std::unique_ptr<Storage>> open_directory(io::Disk& disk, const Clock& clock, const std::string& dir, Use use,
                                                DirectoryOptions options) {
  auto directory = std::make_unique<Directory>(disk, clock, dir, use, std::move(options));
  if (use == Use::Write) RQ_CHECK(directory->try_to_write());
  return std::unique_ptr<Storage>(std::move(directory));
}

}  // namespace rq::archive
