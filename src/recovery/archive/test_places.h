// Storage for tests of backups: an object store in memory, and a wrapper that lets a test decide the outcome of every
// call.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "archive/directory.h"
#include "archive/labels.h"
#include "archive/storage.h"
#include "archive/text_source.h"

namespace rq::archive::testing {

class ManualClock final : public Clock {
 public:
  SteadyTime now() const override { return {}; }
  WallTime wall() const override { return time_; }
  void set(WallTime time) { time_ = time; }

 private:
  WallTime time_ = std::chrono::sys_days(std::chrono::year(2026) / 3 / 1);
};

inline Result<> no_check() { return {}; }

inline Result<> put_text(Storage& place, const std::string& name, const std::string& text,
                         const Metadata& labels = {}) {
  TextSource source(text);
  return place.put(name, labels, text.size(), source, no_check);
}

struct Object {
  std::string content;
  Metadata labels;
};

inline Result<Object> read_object(Storage& place, const std::string& name) {
  Object object;
  const Storage::Found found = [&object](const StoredFile& file) { return object.labels = file.metadata, Result<>(); };
  RQ_CHECK(
      place.get(name, {}, found, [&object](std::string_view bytes) { return object.content += bytes, Result<>(); }));
  return object;
}

// try_lock_file() for a directory on a MemoryDisk.
inline TryLock memory_locks() {
  return [held = std::make_shared<std::set<std::string>>()](const std::string& path) -> Result<FileLock> {
    if (!held->insert(path).second) return fail(Errc::Busy, path + " is locked");
    return FileLock(held.get(), [held, path](void*) { held->erase(path); });
  };
}

using Bucket = std::map<std::string, Object>;

class MemoryPlace final : public Storage {
 public:
  explicit MemoryPlace(Bucket& bucket) : bucket_(bucket) {}
  Result<> create(const std::string&, std::string_view) override { return fail(Errc::Unsupported); }
  Result<> put(const std::string& name, const Metadata& labels, std::uint64_t, backup::Source& source,
               const Check& before_commit) override {
    Object object{.content = {}, .labels = labels};
    for (bool last = false; !last;) {
      RQ_TRY(const Piece piece, source.next());
      object.content += piece.bytes;
      last = piece.last;
    }
    RQ_CHECK(before_commit());
    bucket_[name] = std::move(object);
    return {};
  }
  Result<StoredFile> head(const std::string& name, std::chrono::nanoseconds) override {
    const auto found = bucket_.find(name);
    if (found == bucket_.end()) return fail(Errc::NotFound, "there is no " + name);
    return StoredFile{.name = name, .bytes = found->second.content.size(), .metadata = found->second.labels};
  }
  Result<> get(const std::string& name, std::chrono::nanoseconds, const Found& found, const Sink& sink) override {
    RQ_TRY(const StoredFile file, head(name, {}));
    RQ_CHECK(found(file));
    return sink(bucket_.at(name).content);
  }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, std::chrono::nanoseconds) override {
    std::vector<StoredFile> files;
    for (const auto& [name, object] : bucket_)
      if (name.starts_with(prefix)) files.push_back({.name = name, .bytes = object.content.size(), .metadata = {}});
    return files;
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    RQ_CHECK(before_commit());
    RQ_CHECK(head(from, {}));
    bucket_[to] = bucket_.at(from);
    return {};
  }
  Result<> remove(const std::string& name) override { return bucket_.erase(name), Result<>(); }
  void cancel() override {}

 private:
  Bucket& bucket_;
};

// `Chunk` is a step within a put: the next chunk of its content is read.
enum class Call : unsigned char { Put, Chunk, Head, Get, List, Copy, Remove };

struct Fault {
  std::optional<Errc> error = {};
  bool takes_effect = false;  // the call is carried out, but its response is lost
};

class FaultyPlace final : public Storage {
 public:
  // Asked before every call. `checking`: the call is part of a Check, so the write follows immediately.
  using Decide = std::function<Fault(Call call, bool checking)>;
  FaultyPlace(std::unique_ptr<Storage> place, Decide decide) : place_(std::move(place)), decide_(std::move(decide)) {}

  Result<> create(const std::string& name, std::string_view bytes) override {
    return call<void>(Call::Put, [&] { return place_->create(name, bytes); });
  }
  Result<> put(const std::string& name, const Metadata& labels, std::uint64_t bytes, backup::Source& source,
               const Check& before_commit) override {
    Chunks chunks(*this, source);
    return call<void>(Call::Put, [&] { return place_->put(name, labels, bytes, chunks, marked(before_commit)); });
  }
  Result<StoredFile> head(const std::string& name, std::chrono::nanoseconds timeout) override {
    return call<StoredFile>(Call::Head, [&] { return place_->head(name, timeout); });
  }
  Result<> get(const std::string& name, std::chrono::nanoseconds timeout, const Found& found,
               const Sink& sink) override {
    return call<void>(Call::Get, [&] { return place_->get(name, timeout, found, sink); });
  }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, std::chrono::nanoseconds timeout) override {
    return call<std::vector<StoredFile>>(Call::List, [&] { return place_->list_prefix(prefix, timeout); });
  }
  Result<> copy(const std::string& from, const std::string& to, const Check& before_commit) override {
    return call<void>(Call::Copy, [&] { return place_->copy(from, to, marked(before_commit)); });
  }
  Result<> remove(const std::string& name) override {
    return call<void>(Call::Remove, [&] { return place_->remove(name); });
  }
  void cancel() override { place_->cancel(); }

 private:
  class Chunks final : public backup::Source {
   public:
    Chunks(FaultyPlace& place, backup::Source& source) : place_(place), source_(source) {}
    Result<Piece> next() override {
      return place_.call<Piece>(Call::Chunk, [this] { return source_.next(); });
    }
    void cancel() override { source_.cancel(); }

   private:
    FaultyPlace& place_;
    backup::Source& source_;
  };

  template <class T>
  Result<T> call(Call kind, const std::function<Result<T>()>& work) {
    const Fault fault = decide_(kind, checking_);
    if (!fault.error) return work();
    if (fault.takes_effect) (void)work();
    return fail(*fault.error, "injected fault");
  }
  Check marked(const Check& check) {
    return [this, &check] {
      checking_ = true;
      Result<> result = check();
      checking_ = false;
      return result;
    };
  }

  const std::unique_ptr<Storage> place_;
  const Decide decide_;
  bool checking_ = false;
};

}  // namespace rq::archive::testing
