#include "store/temp_folder.h"

#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "base/spill.h"

namespace rq::store {
namespace {

constexpr std::string_view kSqlitesNames = "etilqs_";

Result<> require_writable(const std::string& folder) {
  struct stat facts {};
  if (::stat(folder.c_str(), &facts) == 0 && S_ISDIR(facts.st_mode) && ::access(folder.c_str(), W_OK | X_OK) == 0)
    return {};
  return fail(Errc::BadRequest, "SQLITE_TMPDIR is " + folder + ", which is not a writable directory");
}

Result<> make_empty(io::Disk& disk, const std::string& folder) {
  RQ_CHECK(disk.make_dirs(folder));
  RQ_TRY(const std::vector<std::string> names, disk.list(folder));
  for (const std::string& name : names)
    if (name.starts_with(kSqlitesNames)) RQ_CHECK(disk.remove(folder + "/" + name));
  return {};
}

}  // namespace

Result<> set_temp_folder(io::Disk& disk, const std::string& data_dir, const char* elsewhere) {
  const bool given = elsewhere != nullptr && *elsewhere != '\0';
  const std::string folder = given ? elsewhere : data_dir + "/" + kTempFolder;
  RQ_CHECK(given ? require_writable(folder) : make_empty(disk, folder));
  char* copy = sqlite3_mprintf("%s", folder.c_str());
  if (copy == nullptr) return fail(Errc::Internal, "out of memory");
  sqlite3_free(std::exchange(sqlite3_temp_directory, copy));
  return {};
}

void spill_into_temp_folder(const char* test_chunk) {
  const std::size_t chunk = test_chunk == nullptr ? 0 : std::strtoul(test_chunk, nullptr, 10);
  configure_spills(chunk == 0 ? SpillOptions{.directory = sqlite3_temp_directory}
                              : SpillOptions::eager(sqlite3_temp_directory, chunk));
}

}  // namespace rq::store
