#include "restore/archived_users.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "archive/rules.h"
#include "archive/stamps.h"
#include "auth/access.h"
#include "base/await.h"
#include "base/go_text.h"
#include "base/log.h"
#include "base/log_event.h"
#include "history/continuity.h"
#include "restore/activity.h"
#include "store/store.h"

namespace rq::restore {
namespace {

using Versions = std::vector<archive::CatalogName>;  // of one cluster, in order

// In the order of their first files.
std::vector<Versions> by_cluster(const std::vector<archive::CatalogName>& names) {
  std::vector<Versions> clusters;
  for (const archive::CatalogName& name : names) {
    if (clusters.empty() || clusters.back().front().cluster != name.cluster) clusters.emplace_back();
    clusters.back().push_back(name);
  }
  std::ranges::sort(clusters, {}, [](const Versions& versions) { return versions.front().time_ms; });
  return clusters;
}

// Backups do not record their cluster's predecessor, but a restored or recovered cluster begins with its users.
Result<bool> began_with(archive::UsersFiles& files, const archive::UsersFile& first, const Versions& earlier) {
  if (first.name.time_ms < earlier.back().time_ms) return false;  // the earlier cluster was still running
  for (const archive::CatalogName& name : std::views::reverse(earlier)) {
    if (name.version > first.name.version) continue;
    RQ_TRY(const archive::UsersFile file, files.read(name));
    return file.access == first.access;
  }
  return false;
}

// Whether the file's cluster made backups under the same name as `main`, and was not a drill.
Result<bool> shares_backups(archive::Storage& place, const archive::UsersFile& file, const archive::StoredFile& main) {
  const std::string plain = main.name.substr(0, main.name.rfind('/') + 1) + file.backup_name;
  if (main.name != plain && !archive::stamp_of(main.name, plain)) return false;
  RQ_TRY(const std::vector<archive::StoredFile> conflicts,
         place.list_prefix(archive::conflict_prefix(plain, hex_text(file.name.cluster)), std::chrono::minutes(1)));
  return conflicts.empty();
}

}  // namespace

Result<ArchivedUsers> users_of_timeline(const archive::HistoryConfig& config, history::Reader& reader,
                                        const history::Timeline& timeline) {
  archive::UsersFiles files(config);
  RQ_TRY(const std::vector<archive::CatalogName> names, files.list());
  if (names.empty()) return ArchivedUsers();
  RQ_TRY(history::Catalog catalog, reader.catalog());
  RQ_CHECK(note_activity(config, catalog));
  const std::vector<std::uint64_t> line = history::line_of_clusters(catalog, timeline);
  for (const std::uint64_t cluster : std::views::reverse(line))
    if (const Versions versions = archive::of_cluster(names, cluster); !versions.empty())
      return files.read(versions.back());
  return ArchivedUsers();
}

Result<ArchivedUsers> users_of_latest(const archive::HistoryConfig& config, archive::Storage& storage) {
  history::Reader reader(storage);
  RQ_TRY(history::Catalog catalog, reader.catalog());
  if (catalog.timelines.empty()) return ArchivedUsers();
  RQ_CHECK(note_activity(config, catalog));
  if (const auto latest = history::choose_timeline(catalog, {})) return users_of_timeline(config, reader, **latest);
  std::ranges::sort(catalog.timelines, {}, &history::Timeline::sequence);
  ArchivedUsers newest;
  std::set<std::uint64_t> lineages;
  for (const history::Timeline& timeline : catalog.timelines) {
    if (!lineages.insert(timeline.lineage).second) continue;  // only the first is certainly not a drill
    RQ_TRY(ArchivedUsers users, users_of_timeline(config, reader, timeline));
    if (users && (!newest || users->name.time_ms > newest->name.time_ms)) newest = std::move(users);
  }
  return newest;
}

Result<ArchivedUsers> users_of_backup(const archive::Target& target, archive::Storage& place,
                                      const archive::StoredFile& main) {
  archive::UsersFiles files(target, archive::Use::Read);
  const Result<std::vector<archive::CatalogName>> names = files.list();
  if (!names && names.error().code != Errc::Unauthorized) return fail(names.error());
  if (!names) {
    log::warn("downloader", "auto-restore: no users are restored, because the key may not list databases/");
    return ArchivedUsers();
  }
  const std::vector<Versions> clusters = by_cluster(*names);
  const auto own = std::ranges::find(clusters, archive::label(main, archive::kLabelCluster),
                                     [](const Versions& versions) { return hex_text(versions.front().cluster); });
  const Versions* newest = own == clusters.end() ? nullptr : &*own;
  const std::int64_t made_ms = unix_ms(archive::time_of(main).value_or(WallTime()));
  for (const Versions& other : clusters) {
    if (&other == newest || other.front().time_ms < made_ms) continue;
    RQ_TRY(const archive::UsersFile first, files.read(other.front()));
    RQ_TRY(const bool shares, shares_backups(place, first, main));
    RQ_TRY(const bool follows, newest != nullptr && shares ? began_with(files, first, *newest) : Result<bool>(shares));
    if (follows) newest = &other;
  }
  if (newest == nullptr) return ArchivedUsers();
  return files.read(newest->back());
}

Result<> restore_users(const archive::UsersFile& users, database::Node& node, store::Store& store,
                       const std::atomic<bool>& stopping) {
  const replica::Attachment present = node.record().access;
  if (present.version != 0 && *present.value == users.access) return {};
  const Result<auth::Access> access = auth::decode_access(users.access);
  if (!access) return fail(Errc::Io, "cannot restore the users: " + access.error().text());
  // A token names the version that created it, and a node waits for that version.
  const replica::Attachment next{std::max(users.name.version, present.version + 1),
                                 std::make_shared<const std::string>(users.access)};
  const Result<> attached = await<void>(stopping, [&](const auto& done) { node.attach({.access = next}, done); });
  if (!attached && !store.is_leader()) return fail(Errc::NotLeader);
  if (!attached) return fail(Errc::Io, "cannot restore the users: " + attached.error().text());
  log::info(log::Event::Restore, "rqlited",
            "restored the users as of " + rfc3339_text(WallTime(std::chrono::milliseconds(access->changed_ms))));
  return {};
}

}  // namespace rq::restore
