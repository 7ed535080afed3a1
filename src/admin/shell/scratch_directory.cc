#include "shell/scratch_directory.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "shell/files.h"

namespace rq::shell {

Result<std::string> ScratchDirectory::create() {
  if (!ignores_interrupts()) until_removed_.emplace();
  std::error_code error;
  std::filesystem::path parent = std::filesystem::temp_directory_path(error);
  if (error) return fail(Errc::Io, "cannot use the temporary directory: " + error.message() + "; set TMPDIR");
  // /tmp is often in memory.
  if (parent == "/tmp" && ::access("/var/tmp", W_OK) == 0) parent = "/var/tmp";
  std::string path = parent / "rqlite-restore-XXXXXX";
  if (::mkdtemp(path.data()) == nullptr) return fail(Errc::Io, open_problem(parent, errno) + "; set TMPDIR");
  path_ = path;
  return path;
}

void ScratchDirectory::remove() {
  std::error_code ignored;
  if (!path_.empty()) std::filesystem::remove_all(std::exchange(path_, {}), ignored);
}

}  // namespace rq::shell
