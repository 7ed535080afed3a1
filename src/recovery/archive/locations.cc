#include "archive/locations.h"

#include <functional>
#include <mutex>
#include <utility>

#include "archive/directory.h"
#include "archive/directory_storage.h"
#include "archive/encrypted_storage.h"
#include "archive/object_storage.h"
#include "archive/watched_storage.h"
#include "io/posix_disk.h"

namespace rq::archive {
namespace {

constexpr auto kStallTimeout = std::chrono::seconds(60);

std::string subdirectory(std::string_view database) {
  return std::string(kDatabasesDirectory) + (database.empty() ? "" : "/") + std::string(database);
}

// The files under `prefix` of a storage that is opened at the first call.
class OnDemand final : public Storage {
 public:
  using Open = std::function<Result<std::unique_ptr<Storage>>()>;
  OnDemand(std::string prefix, Open open) : prefix_(std::move(prefix)), open_(std::move(open)) {}

  Result<> create(const std::string& name, std::string_view bytes) override {
    RQ_TRY(Storage* const storage, opened());
    return storage->create(prefix_ + name, bytes);
  }
  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    RQ_TRY(Storage* const storage, opened());
    return storage->put(prefix_ + name, metadata, bytes_max, source, before_commit);
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    RQ_TRY(Storage* const storage, opened());
    return storage->copy(prefix_ + from, prefix_ + to, before_commit);
  }
  Result<> get(const std::string& name, Timeout timeout, const Found& found, const Sink& sink) override {
    RQ_TRY(Storage* const storage, opened());
    const Found found_relative = [&](const StoredFile& file) { return found(relative(file)); };
    return storage->get(prefix_ + name, timeout, found_relative, sink);
  }
  Result<StoredFile> head(const std::string& name, Timeout timeout) override {
    RQ_TRY(Storage* const storage, opened());
    RQ_TRY(StoredFile file, storage->head(prefix_ + name, timeout));
    return relative(std::move(file));
  }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout timeout) override {
    RQ_TRY(Storage* const storage, opened());
    RQ_TRY(std::vector<StoredFile> files, storage->list_prefix(prefix_ + prefix, timeout));
    for (StoredFile& file : files) file = relative(std::move(file));
    return files;
  }
  Result<> remove(const std::string& name) override {
    RQ_TRY(Storage* const storage, opened());
    return storage->remove(prefix_ + name);
  }
  void cancel() override {
    const std::lock_guard lock(mutex_);
    canceled_ = true;
    if (storage_) storage_->cancel();
  }

 private:
  StoredFile relative(StoredFile file) const {
    file.name.erase(0, prefix_.size());
    return file;
  }

  Result<Storage*> opened() {
    std::unique_lock lock(mutex_);
    if (canceled_) return fail(Errc::Canceled);
    if (storage_) return storage_.get();
    lock.unlock();
    Result<std::unique_ptr<Storage>> storage = open_();
    if (!storage) return fail(Errc::Io, storage.error().text());  // a retry may help
    lock.lock();
    if (canceled_) return fail(Errc::Canceled);
    storage_ = *std::move(storage);
    return storage_.get();
  }

  const std::string prefix_;
  const Open open_;
  std::mutex mutex_;  // guards all below
  std::unique_ptr<Storage> storage_;
  bool canceled_ = false;
};

std::shared_ptr<Volume> volume_of(const Target& target, const std::string& root) {
  return target.volume ? target.volume : std::make_shared<Volume>(root);
}

// `own` is `main` or lies below it.
Result<std::unique_ptr<Storage>> open_backups_at(const Target& main, const Target& own, Use use,
                                                 Volume::IfMissing if_missing) {
  if (own.type != "file") return open_object_storage(own, Content::Backups, {});
  const std::string& dir = own.options.at("dir");
  const OpenStorage open = [volume = volume_of(main, main.options.at("dir")), dir, use,
                            if_missing](std::function<void()> on_progress) -> Result<std::unique_ptr<Storage>> {
    // Never destroyed: a blocked thread may resume while the process exits.
    static io::Disk& disk = *new io::PosixDisk;
    static const Clock& clock = *new SystemClock;
    RQ_CHECK(volume->open(if_missing));
    return open_directory(disk, clock, dir, use, {.volume = volume, .on_progress = std::move(on_progress)});
  };
  return open_watched_storage(open, dir, kStallTimeout);
}

Result<std::unique_ptr<Storage>> open_unencrypted_history(const HistoryConfig& config, Use use) {
  if (config.target.type != "file") return open_object_storage(config.target, Content::History, kStallTimeout);
  const std::string root = config.location();
  const OpenStorage open = [volume = volume_of(config.target, root), use](const std::function<void()>&) {
    return open_directory_storage(volume, use);
  };
  return open_watched_storage(open, root, kStallTimeout);
}

}  // namespace

std::string file_name_of(const Target& target) { return target.name.substr(target.name.rfind('/') + 1); }

Target database_target(Target main, std::string_view database) {
  if (main.type == "file") {
    std::string& dir = main.options.at("dir");
    dir += (dir.ends_with('/') ? "" : "/") + subdirectory(database);
  } else {
    main.name.insert(main.name.rfind('/') + 1, subdirectory(database) + "/");
  }
  return main;
}

Result<std::unique_ptr<Storage>> open_backups(const Target& main, Use use) {
  return open_backups_at(main, main, use, use == Use::Write ? Volume::IfMissing::Create : Volume::IfMissing::Fail);
}

std::unique_ptr<Storage> open_main_backups(const Target& main, Use use) {
  return std::make_unique<OnDemand>("", [main, use] { return open_backups(main, use); });
}

std::unique_ptr<Storage> open_database_backups(const Target& main, std::string_view database, Use use) {
  return std::make_unique<OnDemand>("", [main, own = database_target(main, database), use] {
    return open_backups_at(main, own, use, Volume::IfMissing::Fail);
  });
}

Result<std::unique_ptr<Storage>> open_storage(const HistoryConfig& config, Use use) {
  if (!config.database.empty()) return open_database_storage(config, config.database);
  AgeKeys keys;
  if (!config.key_file.empty()) {
    RQ_TRY(keys, read_age_keys(config.key_file));
  }
  RQ_TRY(std::unique_ptr<Storage> storage, open_unencrypted_history(config, use));
  return with_encryption(std::move(storage), std::move(keys));
}

std::unique_ptr<Storage> open_database_storage(const HistoryConfig& main, std::string_view database, Use use) {
  HistoryConfig root = main;
  root.database.clear();
  return std::make_unique<OnDemand>(database.empty() ? "" : subdirectory(database) + "/",
                                    [root, use] { return open_storage(root, use); });
}

}  // namespace rq::archive
