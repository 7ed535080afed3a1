#include "archive/backup_search.h"

#include "archive/rules.h"
#include "archive/stamps.h"

namespace rq::archive {

std::int64_t made_ms(const StoredFile& file, const std::string& name) {
  return unix_ms(time_of(file).value_or(stamp_of(file.name, name).value_or(WallTime())));
}

Result<FoundBackups> search_backups(Storage& place, const std::string& name, const BackupSearch& search) {
  RQ_TRY(std::vector<StoredFile> candidates, stamped_files(place, name));
  candidates.insert(candidates.begin(), StoredFile{.name = name});
  FoundBackups found;
  for (const StoredFile& candidate : candidates) {
    RQ_TRY(std::optional<StoredFile> file, place.find(candidate.name));
    if (!file || (search.value && label(*file, search.label) != *search.value)) continue;
    const std::int64_t made = made_ms(*file, name);
    if (made > search.until_ms) {
      if (!found.later || made < made_ms(*found.later, name)) found.later = std::move(file);
      continue;
    }
    if (!found.newest || !is_later(*found.newest, *file)) found.newest = std::move(file);
    if (candidate.name != name) break;  // the remaining ones are older
  }
  if (found.newest) found.later.reset();
  return found;
}

Result<std::optional<StoredFile>> backup_before_cluster(Storage& place, const std::string& name,
                                                        const std::string& cluster) {
  RQ_TRY(std::vector<StoredFile> files, stamped_files(place, name));
  RQ_TRY(const std::optional<StoredFile> plain, place.find(name));
  if (plain) files.insert(files.begin(), *plain);
  // A binary search, because reading a label takes a request. The newest file is the first.
  std::optional<StoredFile> found;
  for (std::size_t low = 0, high = files.size(); low < high;) {
    const std::size_t middle = low + (high - low) / 2;
    RQ_TRY(std::optional<StoredFile> file, place.find(files[middle].name));
    if (file && label(*file, kLabelCluster) != cluster) {
      found = std::move(file);
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  if (!found) return found;
  RQ_TRY(const std::optional<StoredFile> conflict,
         place.find(conflict_name(name, cluster, label(*found, kLabelCluster))));
  return conflict ? std::nullopt : found;
}

}  // namespace rq::archive
