// A Storage in memory for tests, with a hook that decides the outcome of every call.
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
  Result<> upload(const std::string& name, std::uint64_t /*bytes_max*/, backup::Source& source) override {
    return call<void>(Call::Upload, name, [&]() -> Result<> {
      std::string bytes;
      for (bool last = false; !last;) {
        RQ_TRY(const Piece piece, source.next());
        bytes += piece.bytes;
        last = piece.last;
      }
      files_[name] = {std::move(bytes), clock_.wall()};
      return {};
    });
  }
  Result<> read(const std::string& name, const Sink& sink) override {
    return call<void>(Call::Read, name, [&]() -> Result<> {
      const auto found = files_.find(name);
      if (found == files_.end()) return fail(Errc::NotFound, name + " does not exist");
      return sink(std::string(found->second.bytes));
    });
  }
  Result<std::optional<StoredFile>> find(const std::string& name) override {
    return call<std::optional<StoredFile>>(Call::Find, name, [&]() -> Result<std::optional<StoredFile>> {
      const auto found = files_.find(name);
      if (found == files_.end()) return std::optional<StoredFile>();
      return std::optional(stored(*found));
    });
  }
  Result<std::vector<StoredFile>> list(const std::string& directory) override {
    return call<std::vector<StoredFile>>(Call::List, directory, [&]() -> Result<std::vector<StoredFile>> {
      const std::string prefix = directory + "/";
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
