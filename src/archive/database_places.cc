#include "archive/database_places.h"

#include <functional>
#include <mutex>
#include <utility>

namespace rq::archive {
namespace {

std::string subdirectory(std::string_view database) {
  return std::string(kDatabasesDirectory) + (database.empty() ? "" : "/") + std::string(database);
}

template <class T>
class OnDemand {
 public:
  explicit OnDemand(std::function<Result<std::unique_ptr<T>>()> open) : open_(std::move(open)) {}

  Result<T*> get() {
    std::unique_lock lock(mutex_);
    if (canceled_) return fail(Errc::Canceled);
    if (opened_) return opened_.get();
    lock.unlock();
    RQ_TRY(std::unique_ptr<T> opened, open_());
    lock.lock();
    if (canceled_) return fail(Errc::Canceled);
    opened_ = std::move(opened);
    return opened_.get();
  }
  void cancel() {
    const std::lock_guard lock(mutex_);
    canceled_ = true;
    if (opened_) opened_->cancel();
  }

 private:
  const std::function<Result<std::unique_ptr<T>>()> open_;
  std::mutex mutex_;  // guards all below
  std::unique_ptr<T> opened_;
  bool canceled_ = false;
};

// Null for an object store.
std::shared_ptr<Volume> volume_of(const Target& main) {
  if (main.type != "file") return nullptr;
  return main.volume ? main.volume : std::make_shared<Volume>(main.options.at("dir"));
}

class DatabasePlace final : public Place {
 public:
  DatabasePlace(const Target& main, Target own, io::Disk& disk, const Clock& clock, Use use, Volume::IfMissing root)
      : target_(std::move(own)), volume_(volume_of(main)), disk_(disk), use_(use),
        place_([this, &clock, root]() -> Result<std::unique_ptr<Place>> {
          if (volume_) RQ_CHECK(volume_->open(root));
          return open(target_, disk_, clock, use_);
        }) {}

  Result<Place*> usable() {
    RQ_TRY(Place* const place, place_.get());
    RQ_CHECK(check_volume());
    return place;
  }

  Result<> put(const std::string& name, const Metadata& metadata, std::uint64_t bytes_max, backup::Source& source,
               const Check& before_commit) override {
    RQ_TRY(Place* const place, usable());
    return place->put(name, metadata, bytes_max, source, before_commit);
  }
  Result<Stored> head(const std::string& name, std::chrono::nanoseconds timeout) override {
    RQ_TRY(const bool absent, is_absent());
    if (absent) return fail(Errc::NotFound, target_.shown(name) + " does not exist");
    RQ_TRY(Place* const place, usable());
    return place->head(name, timeout);
  }
  Result<> get(const std::string& name, std::chrono::nanoseconds timeout, const Found& found,
               const Sink& sink) override {
    RQ_TRY(Place* const place, usable());
    return place->get(name, timeout, found, sink);
  }
  Result<std::vector<Stored>> list(const std::string& prefix, std::chrono::nanoseconds timeout) override {
    RQ_TRY(const bool absent, is_absent());
    if (absent) return std::vector<Stored>();
    RQ_TRY(Place* const place, usable());
    return place->list(prefix, timeout);
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    RQ_TRY(Place* const place, usable());
    return place->copy(from, to, before_commit);
  }
  Result<> remove(const std::string& name) override {
    RQ_TRY(Place* const place, usable());
    return place->remove(name);
  }
  void cancel() override { place_.cancel(); }

 private:
  Result<> check_volume() { return volume_ ? volume_->check() : Result<>(); }
  Result<bool> is_absent() {
    if (!volume_ || use_ != Use::Read) return false;
    RQ_CHECK(check_volume());
    RQ_TRY(const bool exists, disk_.exists(target_.options.at("dir")));
    return !exists;
  }

  const Target target_;
  const std::shared_ptr<Volume> volume_;
  io::Disk& disk_;
  const Use use_;
  OnDemand<Place> place_;
};

class DatabaseStorage final : public Storage {
 public:
  DatabaseStorage(const HistoryConfig& main, std::string_view database, Use use)
      : prefix_(database.empty() ? "" : subdirectory(database) + "/"), storage_([config = main, use]() mutable {
          config.database.clear();
          Result<std::unique_ptr<Storage>> opened = open_storage(config, use);
          if (!opened) opened.error().code = Errc::Io;  // a retry may help
          return opened;
        }) {}

  Result<> create(const std::string& name, std::string_view bytes) override {
    RQ_TRY(Storage* const storage, storage_.get());
    return storage->create(prefix_ + name, bytes);
  }
  Result<> upload(const std::string& name, std::uint64_t bytes_max, backup::Source& source) override {
    RQ_TRY(Storage* const storage, storage_.get());
    return storage->upload(prefix_ + name, bytes_max, source);
  }
  Result<> read(const std::string& name, const Sink& sink) override {
    RQ_TRY(Storage* const storage, storage_.get());
    return storage->read(prefix_ + name, sink);
  }
  Result<std::optional<StoredFile>> find(const std::string& name) override {
    RQ_TRY(Storage* const storage, storage_.get());
    RQ_TRY(std::optional<StoredFile> file, storage->find(prefix_ + name));
    if (file) file->name = name;
    return file;
  }
  Result<std::vector<StoredFile>> list(const std::string& directory) override {
    RQ_TRY(Storage* const storage, storage_.get());
    RQ_TRY(std::vector<StoredFile> files, storage->list(prefix_ + directory));
    for (StoredFile& file : files) file.name.erase(0, prefix_.size());
    return files;
  }
  Result<> remove(const std::string& name) override {
    RQ_TRY(Storage* const storage, storage_.get());
    return storage->remove(prefix_ + name);
  }
  void cancel() override { storage_.cancel(); }

 private:
  const std::string prefix_;
  OnDemand<Storage> storage_;
};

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

std::unique_ptr<Place> open_database_place(const Target& main, std::string_view database, io::Disk& disk,
                                           const Clock& clock, Use use) {
  return std::make_unique<DatabasePlace>(main, database_target(main, database), disk, clock, use,
                                         Volume::IfMissing::Fail);
}

std::unique_ptr<Place> open_main_place(const Target& main, io::Disk& disk, const Clock& clock) {
  return std::make_unique<DatabasePlace>(main, main, disk, clock, Use::Write, Volume::IfMissing::Create);
}

Result<> try_main_place(const Target& main, io::Disk& disk, const Clock& clock) {
  RQ_CHECK(DatabasePlace(main, main, disk, clock, Use::Write, Volume::IfMissing::Create).usable());
  return {};
}

std::unique_ptr<Storage> open_database_storage(const HistoryConfig& main, std::string_view database, Use use) {
  return std::make_unique<DatabaseStorage>(main, database, use);
}

}  // namespace rq::archive
