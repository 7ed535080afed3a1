#include "archive/storage.h"

#include <algorithm>
#include <utility>

namespace rq::archive {

Result<> Storage::upload(const std::string& name, std::uint64_t bytes_max, backup::Source& source) {
  return put(name, {}, bytes_max, source, [] { return Result<>(); });
}

Result<> Storage::read(const std::string& name, const Sink& sink) {
  const Found ignore = [](const StoredFile&) { return Result<>(); };
  return get(name, {}, ignore, sink);
}

Result<std::optional<StoredFile>> Storage::find(const std::string& name, Timeout timeout) {
  Result<StoredFile> file = head(name, timeout);
  if (!file && file.error().code == Errc::NotFound) return std::optional<StoredFile>();
  if (!file) return fail(file.error());
  file->name = name;  // an object store may spell it differently
  return std::optional(*std::move(file));
}

Result<std::vector<StoredFile>> Storage::list(const std::string& directory) {
  const std::string prefix = directory + "/";
  RQ_TRY(std::vector<StoredFile> files, list_prefix(prefix, {}));
  // Consoles and copy tools add an empty object that is named like the directory.
  std::erase_if(files, [&prefix](const StoredFile& file) {
    return !file.name.starts_with(prefix) || file.name[prefix.size()] == '.' || file.name.ends_with('/');
  });
  std::ranges::sort(files, {}, &StoredFile::name);
  return files;
}

}  // namespace rq::archive
