#include "restore/origins.h"

#include <cstdlib>

#include "archive/backup_search.h"
#include "archive/locations.h"
#include "archive/rules.h"
#include "base/go_text.h"
#include "history/continuity.h"
#include "history/reader.h"
#include "restore/archived_users.h"
#include "restore/backup_plan.h"
#include "restore/downloads.h"
#include "store/store.h"

namespace rq::restore {
namespace {

constexpr auto kRebuildDownloadTime = std::chrono::hours(24);
constexpr auto kBackupReportedFor = std::chrono::days(30);

Result<EarlierData> find_earlier_backup(archive::Storage& storage, const archive::Target& target, database::Node& node,
                                        bool is_untouched) {
  const replica::MembershipRecord record = node.record();
  if (!is_untouched && record.recoveries != 0) return EarlierData();  // its own earlier backups have another label
  RQ_TRY(const std::optional<archive::StoredFile> file,
         archive::backup_before_cluster(storage, target.name, hex_text(cluster_label(record))));
  if (!file) return EarlierData();
  const WallTime made = archive::time_of(*file).value_or(WallTime());
  // Neither an upgrade from rqlite nor a restore by Release 3 counts as a load, and retention never removes this file.
  if (!is_untouched && node.clock().wall() - made > kBackupReportedFor) return EarlierData();
  pb::health::EarlierData found;
  found.set_description("the backup " + target.shown(file->name) +
                        (made == WallTime() ? "" : " of " + rfc3339_text(made)));
  return found;
}

Result<archive::RestoreConfig> requested_backup(archive::Target target, const pb::HistoryRequest& request) {
  const bool by_point = request.backup().empty();
  if (by_point && (request.at() != "latest" || !request.timeline().empty()))
    return fail(Errc::BadRequest, "the leader runs without -history; choose latest, or a backup by its file name");
  const bool latest = by_point || request.backup() == "latest";
  if (request.backup().find('/') != std::string::npos)
    return fail(Errc::BadRequest, "give the file name of the backup without its directory");
  if (!latest) target.name = target.name.substr(0, target.name.rfind('/') + 1) + request.backup();
  return archive::RestoreConfig{
      .target = std::move(target), .timeout = kRebuildDownloadTime, .continue_if_missing = true, .latest = latest};
}

}  // namespace

Result<EarlierData> find_earlier_timelines(archive::Storage& storage, const std::string& location,
                                           std::uint64_t cluster) {
  RQ_TRY(const history::Catalog catalog, history::Reader(storage).catalog());
  const std::vector<const history::Timeline*> earlier = history::abandoned_timelines(catalog, cluster);
  if (earlier.empty() && !catalog.unreadable.empty()) return fail(catalog.unreadable.front().why);
  if (earlier.empty()) return EarlierData();
  std::string text;
  for (const history::Timeline* const timeline : earlier)
    text += (text.empty() ? "timeline " : " and timeline ") + id_text(timeline->id) + " up to " +
            describe(timeline->tail.end);
  pb::health::EarlierData found;
  found.set_description(text + " in " + location);
  found.set_timeline(earlier.size() == 1 ? id_text(earlier.front()->id) : "ID");
  return found;
}

Result<Origin> backup_origin(const std::string& file, database::Node& node, store::Store& store, Metrics& metrics) {
  RQ_TRY(const std::string text, io::read_file(store.disk(), file, 1U << 20));
  RQ_TRY(const archive::BackupConfig backups, archive::parse_backup_config(text, std::getenv));
  const archive::Target& target = backups.target;
  const auto build = [target, &node, &store, &metrics](archive::Storage& storage,
                                                       const pb::HistoryRequest& request) -> Result<Image> {
    RQ_TRY(const archive::RestoreConfig config, requested_backup(target, request));
    RQ_CHECK(store.disk().make_dirs(downloads_directory(store)));
    archive::Downloader downloader(config, storage, store.disk(), node.clock(), metrics);
    RQ_TRY(const std::optional<archive::Download> download, downloader.run(downloads_directory(store), kDownloadName));
    if (!download) return fail(Errc::NotFound, "there is no backup " + target.shown(config.target.name));
    RQ_TRY(BackupPlan plan, plan_backup_restore(config, storage, download->file));
    Image image = image_of(*download, store);
    image.image.set_name(rebuild_load_name());
    image.databases = std::move(plan.databases);
    RQ_TRY(image.users, users_of_backup(config.target, storage, download->file));
    return image;
  };
  const auto find = [target, &node, &store](archive::Storage& storage) {
    return find_earlier_backup(storage, target, node, store.is_untouched());
  };
  const auto users = [target, &node](archive::Storage& storage) -> Result<ArchivedUsers> {
    RQ_TRY(const std::optional<archive::StoredFile> backup,
           archive::backup_before_cluster(storage, target.name, hex_text(cluster_label(node.record()))));
    return backup ? users_of_backup(target, storage, *backup) : ArchivedUsers();
  };
  return Origin{.has_backups = true,
                .open = [target] { return archive::open_main_backups(target, archive::Use::Read); },
                .find = find,
                .users = users,
                .build = build};
}

}  // namespace rq::restore
