#include "setup/file_set.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <ranges>
#include <system_error>

#include "base/letters.h"
#include "io/posix_disk.h"

namespace rq::setup {
namespace {

namespace fs = std::filesystem;

std::unexpected<Error> cannot_write(const fs::path& path, int code) {
  return fail(Errc::Io, "cannot write " + path.string() + ": " + lower_case(std::generic_category().message(code)));
}

fs::path temporary_name(fs::path path) { return path += ".init-" + std::to_string(::getpid()); }

Result<> make_directories(const fs::path& path, std::vector<fs::path>& created) {
  fs::path prefix;
  for (const fs::path& part : path) {
    prefix /= part;
    if (::mkdir(prefix.c_str(), S_IRWXU) == 0)
      created.push_back(prefix);
    else if (errno != EEXIST)
      return cannot_write(prefix, errno);
  }
  return {};
}

// Returns errno. io::Disk cannot choose the mode of a new file.
int write_new_file(const fs::path& path, std::string_view content, mode_t mode) {
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (file < 0) return errno;
  ssize_t written = 0;
  while (!content.empty() && (written = ::write(file, content.data(), content.size())) > 0)
    content.remove_prefix(static_cast<std::size_t>(written));
  const int code = written < 0 || ::fsync(file) != 0 ? errno : 0;
  ::close(file);
  return code;
}

}  // namespace

void FileSet::put(const std::string& name, std::string content, Access access) {
  files_.insert_or_assign(directory_ / name, File{std::move(content), access});
}

const std::string* FileSet::find(const std::string& name) const {
  const auto found = files_.find(directory_ / name);
  return found == files_.end() ? nullptr : &found->second.content;
}

void FileSet::remove(const std::string& name) { files_.erase(removed_.emplace_back(directory_ / name)); }

Result<> FileSet::write_temporary_files(std::vector<fs::path>& created) const {
  for (const auto& [path, file] : files_) {
    RQ_CHECK(make_directories(path.parent_path(), created));
    created.push_back(temporary_name(path));
    const mode_t mode = file.access == Access::Secret ? 0600 : 0644;
    if (const int code = write_new_file(created.back(), file.content, mode); code != 0) return cannot_write(path, code);
  }
  return {};
}

Result<> FileSet::commit() const {
  std::vector<fs::path> created;
  if (const Result<> written = write_temporary_files(created); !written) {
    std::error_code ignored;
    for (const fs::path& path : std::views::reverse(created)) fs::remove(path, ignored);
    return fail(Errc::Io, written.error().detail + "; nothing was changed");
  }
  io::PosixDisk disk;
  for (const auto& [path, file] : files_) RQ_CHECK(disk.rename(temporary_name(path), path));
  for (const fs::path& path : created) RQ_CHECK(disk.sync_dir(fs::absolute(path).parent_path()));
  for (const fs::path& path : removed_) {
    std::error_code failed;
    const std::uintmax_t count = fs::remove_all(path, failed);
    if (failed) return fail(Errc::Io, "cannot delete " + path.string() + ": " + lower_case(failed.message()));
    if (count > 0) RQ_CHECK(disk.sync_dir(fs::absolute(path).parent_path()));
  }
  return {};
}

}  // namespace rq::setup
