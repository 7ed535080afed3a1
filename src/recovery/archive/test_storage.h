// A Storage in memory for tests, like a directory of history, with a hook that decides the outcome of every call.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "archive/storage.h"

namespace rq::archive::testing {

struct MemoryFile {
  std::string bytes;
  WallTime modified;
};
using MemoryFiles = std::map<std::string, MemoryFile>;

class MemoryStorage final : public Storage {
 public:
  enum class Call : unsigned char { Create, Upload, Read, Find, List, Remove };
  struct Fault {
    std::optional<Errc> error;
    bool takes_effect = false;  // the call is carried out, but its response is lost
  };
  // Runs before the call takes effect, and may use other storages on the same files.
  using Hook = std::function<Fault(Call call, const std::string& name)>;

  MemoryStorage(MemoryFiles& files, const Clock& store_clock, Hook hook = nullptr)
      : files_(files), clock_(store_clock), hook_(std::move(hook)) {}

  Result<> create(const std::string& name, std::string_view bytes) override {
    return call<void>(Call::Create, name, [&]() -> Result<> {
      if (!files_.emplace(name, MemoryFile{std::string(bytes), clock_.wall()}).second)
        return fail(Errc::AlreadyExists, name + " exists");
      return {};
    });
  }
  Result<> put(const std::string& name, const Metadata& /*metadata*/, std::uint64_t /*bytes_max*/,
               backup::Source& source, const Check& before_commit) override {
    return call<void>(Call::Upload, name, [&]() -> Result<> {
      std::string bytes;
      for (bool last = false; !last;) {
        RQ_TRY(const Piece piece, source.next());
        bytes += piece.bytes;
        last = piece.last;
      }
      RQ_CHECK(before_commit());
      files_[name] = {std::move(bytes), clock_.wall()};
      return {};
    });
  }
  Result<> copy(const std::string& /*from*/, const std::string& /*to*/, const Check& /*before_commit*/) override {
    return fail(Errc::Unsupported);
  }
  Result<> get(const std::string& name, Timeout /*timeout*/, const Found& found, const Sink& sink) override {
    return call<void>(Call::Read, name, [&]() -> Result<> {
      const auto file = files_.find(name);
      if (file == files_.end()) return fail(Errc::NotFound, name + " does not exist");
      const std::string bytes = file->second.bytes;
      RQ_CHECK(found(stored(*file)));
      return sink(bytes);
    });
  }
  Result<StoredFile> head(const std::string& name, Timeout /*timeout*/) override {
    return call<StoredFile>(Call::Find, name, [&]() -> Result<StoredFile> {
      const auto file = files_.find(name);
      if (file == files_.end()) return fail(Errc::NotFound, name + " does not exist");
      return stored(*file);
    });
  }
  Result<std::vector<StoredFile>> list_prefix(const std::string& prefix, Timeout /*timeout*/) override {
    return call<std::vector<StoredFile>>(Call::List, prefix, [&]() -> Result<std::vector<StoredFile>> {
      std::vector<StoredFile> listed;
      for (auto file = files_.lower_bound(prefix); file != files_.end() && file->first.starts_with(prefix); ++file)
        if (file->first.find('/', prefix.size()) == std::string::npos) listed.push_back(stored(*file));
      return listed;
    });
  }
  Result<> remove(const std::string& name) override {
    return call<void>(Call::Remove, name, [&]() -> Result<> {
      files_.erase(name);
      return {};
    });
  }
  void cancel() override {}

 private:
  static StoredFile stored(const MemoryFiles::value_type& file) {
    return {.name = file.first, .bytes = file.second.bytes.size(), .modified = file.second.modified};
  }
  template <class T>
  Result<T> call(Call kind, const std::string& name, const std::function<Result<T>()>& work) {
    const Fault fault = hook_ ? hook_(kind, name) : Fault();
    if (!fault.error) return work();
    if (fault.takes_effect) (void)work();
    return fail(*fault.error, "injected fault");
  }

  MemoryFiles& files_;
  const Clock& clock_;
  const Hook hook_;
};

}  // namespace rq::archive::testing
