// -auto-restore for the databases besides `main`: which of their backups belong to a backup of `main`, and how one is
// downloaded. The calls block. Errors: those of archive::CatalogFiles and archive::Downloader.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "archive/downloader.h"
#include "io/disk.h"
#include "replica/membership.h"
#include "restore/database_creation.h"

namespace rq::restore {

// What backups are labelled with. The ID of a recovered cluster follows from its peers file, so a later, unrelated
// cluster could get the same one and take these backups for its own. A hash of the secret tells the two apart.
std::uint64_t cluster_label(const replica::MembershipRecord& record);

// Whether a catalog::Entry::restore_from names a backup.
bool is_backup_source(std::string_view source);

struct BackupPlan {
  std::uint64_t cluster = 0;  // that made the backups
  std::vector<PlannedDatabase> databases;
};
// `main`: the backup of `main` that is restored, from `place`. If it is the newest of its cluster, so are the others.
// Otherwise they are those of its time.
Result<BackupPlan> plan_backup_restore(const archive::RestoreConfig& config, archive::Storage& place,
                                       const archive::StoredFile& main);

// `place`: that of `database`. The image becomes the file `name` in `dir`, which exists.
struct DatabaseDownload {
  archive::RestoreConfig config;  // of `main`
  std::string database, source;
  std::string dir, name;
};
Result<archive::Download> download_database(DatabaseDownload wanted, archive::Storage& place, io::Disk& disk,
                                            Clock& clock, Metrics& metrics);

}  // namespace rq::restore
