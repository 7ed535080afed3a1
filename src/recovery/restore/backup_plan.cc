#include "restore/backup_plan.h"

#include <re2/re2.h>

#include <algorithm>

#include "archive/backup_search.h"
#include "archive/checksum.h"
#include "archive/locations.h"
#include "archive/rules.h"
#include "base/go_text.h"
#include "base/log.h"

namespace rq::restore {
namespace {

constexpr std::string_view kBackupSource = "backup:";  // then DATABASE_LABEL:UNTIL_MS:FILE_NAME
constexpr const char* kDownloaderLog = "downloader";

archive::Target renamed(archive::Target target, const std::string& file_name) {
  target.name = target.name.substr(0, target.name.rfind('/') + 1) + file_name;
  return target;
}

// The catalog files of the cluster that made the backup.
Result<std::vector<archive::CatalogName>> catalogs_for(archive::CatalogFiles& files, const archive::StoredFile& main) {
  Result<std::vector<archive::CatalogName>> all = files.list();
  // A key that may read only the backup of `main` is enough for a cluster without other databases.
  if (!all && all.error().code == Errc::Unauthorized) {
    log::warn(kDownloaderLog,
              "auto-restore: only the database main is restored, because the key may not list databases/: " +
                  all.error().text());
    return std::vector<archive::CatalogName>();
  }
  if (!all) return all;
  const std::string cluster = archive::label(main, archive::kLabelCluster);
  if (cluster.empty() && !all->empty() && all->front().cluster == all->back().cluster) {
    log::warn(kDownloaderLog,
              "auto-restore: the backup has no metadata; assuming that the files in databases/ belong to it");
    return all;
  }
  if (cluster.empty() && !all->empty())
    return fail(Errc::BadRequest,
                "the backup has no metadata, and databases/ has the catalog files of several clusters; "
                "move away those that do not belong to it");
  std::erase_if(*all, [&cluster](const archive::CatalogName& name) { return hex_text(name.cluster) != cluster; });
  if (const std::string warning = all->empty() ? archive::unlisted_databases_warning(files) : ""; !warning.empty())
    log::warn(kDownloaderLog, "auto-restore: " + warning);
  return all;
}

Result<std::int64_t> time_to_restore(const archive::RestoreConfig& config, archive::Storage& place,
                                     const archive::Target& plain, const archive::StoredFile& main) {
  if (config.latest || main.name == plain.name) return archive::kLatest;
  RQ_TRY(
      const archive::FoundBackups found,
      archive::search_backups(
          place, plain.name, {archive::kLabelCluster, archive::label(main, archive::kLabelCluster), archive::kLatest}));
  const std::int64_t made = archive::made_ms(main, plain.name);
  const bool is_newest = !found.newest || archive::same_content(*found.newest, main);
  return is_newest ? archive::kLatest : made;
}

// See archive::conflict_name().
Result<> refuse_if_disputed(const archive::Target& target, archive::Storage& place, const archive::StoredFile& main) {
  const std::string cluster = archive::label(main, archive::kLabelCluster);
  if (cluster.empty()) return {};
  const std::string prefix = archive::conflict_prefix(target.name, cluster);
  const Result<std::vector<archive::StoredFile>> conflicts = place.list_prefix(prefix, std::chrono::minutes(1));
  if (!conflicts) return conflicts.error().code == Errc::Unauthorized ? Result<>() : fail(conflicts.error());
  if (conflicts->empty()) return {};
  const std::string& file = conflicts->front().name;
  const std::string other = file.substr(std::min(file.size(), prefix.size()));
  std::string text =
      "two running clusters have written backups under this name, and the newest may be from a drill or "
      "a copy. To restore " +
      target.shown(main.name) + " of cluster " + cluster + ", remove " + target.shown(file);
  RQ_TRY(const archive::FoundBackups found,
         archive::search_backups(place, target.name, {archive::kLabelCluster, other, archive::kLatest}));
  const std::string key = target.type == "s3" ? "path" : "name";
  if (found.newest && other != cluster)
    text += ". To restore cluster " + other + ", which was still running after that one had begun, set \"" + key +
            "\" to \"" + found.newest->name + "\"";
  return fail(Errc::BadRequest, text);
}

// Empty: it had no backup yet.
Result<std::string> source_of(const archive::ListedDatabase& database, const archive::Target& plain,
                              std::int64_t until_ms) {
  const std::unique_ptr<archive::Storage> place = archive::open_database_backups(plain, database.name,
                                                                                 archive::Use::Read);
  const archive::Target target = archive::database_target(plain, database.name);
  const auto search = [&](std::optional<std::string> id) {
    return archive::search_backups(*place, target.name, {archive::kLabelDatabase, std::move(id), until_ms});
  };
  RQ_TRY(archive::FoundBackups found, search(hex_text(database.id)));
  if (!found.newest && !found.later && is_backup_source(database.source)) {
    log::warn(kDownloaderLog, "auto-restore: database " + database.name +
                                  " has no backup since it was last restored, so that restore is repeated");
    return database.source;
  }
  std::string doubt;
  if (!found.newest && !found.later) {
    // A restored database was never empty. Otherwise only a file that has lost its metadata can be the right one.
    RQ_TRY(found, search(database.restored ? std::nullopt : std::optional<std::string>("")));
    doubt = database.restored ? "it was restored before and has no backup of its own yet"
                              : "no file is labelled with its ID";
  }
  if (!found.newest && !found.later && !database.restored) return std::string();
  std::string id = hex_text(database.id);  // without a file the database then reports that its backup is missing
  if (const std::optional<archive::StoredFile>& file = found.newest ? found.newest : found.later) {
    if (!found.newest) doubt = "it has no backup from before that of main";
    if (!doubt.empty())
      log::warn(kDownloaderLog, "auto-restore: database " + database.name + " is restored from " +
                                    target.shown(file->name) + ", because " + doubt);
    id = archive::label(*file, archive::kLabelDatabase);
    if (!found.newest) until_ms = archive::made_ms(*file, target.name);
  }
  return std::string(kBackupSource) + id + ":" + std::to_string(until_ms) + ":" + archive::file_name_of(plain);
}

}  // namespace

std::uint64_t cluster_label(const replica::MembershipRecord& record) {
  if (record.recoveries == 0 || !record.secret) return record.cluster_id;
  const replica::ClusterSecret& secret = *record.secret;
  archive::Sha256 sum;
  for (const std::uint64_t part : {record.cluster_id, secret.peer_key, secret.session_key, secret.baton_key})
    sum.add(hex_text(part) + ' ');
  return std::stoull(sum.value().substr(0, 16), nullptr, 16);
}

bool is_backup_source(std::string_view source) { return source.starts_with(kBackupSource); }

Result<BackupPlan> plan_backup_restore(const archive::RestoreConfig& config, archive::Storage& place,
                                       const archive::StoredFile& main) {
  RQ_CHECK(refuse_if_disputed(config.target, place, main));
  const std::unique_ptr<archive::CatalogFiles> files = archive::open_catalog_files(config.target, archive::Use::Read);
  RQ_TRY(const std::vector<archive::CatalogName> names, catalogs_for(*files, main));
  if (names.empty()) return BackupPlan();
  RQ_TRY(const archive::CatalogFile newest, files->read(names.back()));
  if (newest.backup_name.find('/') != std::string::npos)
    return fail(Errc::Corrupt, names.back().text() + " is corrupt: backup_name is not a file name");
  const archive::Target plain = renamed(config.target, newest.backup_name);
  RQ_TRY(const std::int64_t until_ms, time_to_restore(config, place, plain, main));
  RQ_TRY(const std::vector<archive::ListedDatabase> databases, archive::databases_at(*files, names, until_ms));
  BackupPlan plan{.cluster = names.back().cluster};
  for (const archive::ListedDatabase& database : databases) {
    RQ_TRY(std::string source, source_of(database, plain, until_ms));
    plan.databases.push_back({database, std::move(source)});
  }
  log::info(kDownloaderLog, "auto-restore: found " + std::to_string(databases.size()) +
                                " more databases, which are restored from their newest backups" +
                                (until_ms == archive::kLatest
                                     ? ""
                                     : " until " + rfc3339_text(WallTime(std::chrono::milliseconds(until_ms)))));
  return plan;
}

Result<archive::Download> download_database(DatabaseDownload wanted, archive::Storage& place, io::Disk& disk,
                                            Clock& clock, Metrics& metrics) {
  std::string id, file_name;
  std::int64_t until_ms = 0;
  if (!RE2::FullMatch(wanted.source.substr(kBackupSource.size()), "([^:]*):(\\d+):([^/]*)", &id, &until_ms, &file_name))
    return fail(Errc::Unsupported, "this release cannot restore from " + wanted.source + "; upgrade rqlited");
  archive::RestoreConfig& config = wanted.config;
  config.target = archive::database_target(renamed(config.target, file_name), wanted.database);
  RQ_TRY(const archive::FoundBackups found,
         archive::search_backups(place, config.target.name, {archive::kLabelDatabase, id, until_ms}));
  if (!found.newest)
    return fail(Errc::NotFound, "its backup is missing from " + config.target.shown(config.target.name));
  config.target.name = found.newest->name;
  config.latest = config.continue_if_missing = false;
  RQ_TRY(std::optional<archive::Download> download,
         archive::Downloader(config, place, disk, clock, metrics).run(wanted.dir, wanted.name));
  if (!download || archive::label(download->file, archive::kLabelDatabase) != id)
    return fail(Errc::Busy, "another database has replaced " + config.target.shown(config.target.name));
  return *std::move(download);
}

}  // namespace rq::restore
