#include "restore/activity.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "archive/catalog_files.h"
#include "archive/locations.h"
#include "history/reader.h"

namespace rq::restore {
namespace {

// By the Timeline::cluster of their `main`.
struct Clusters {
  std::map<std::uint64_t, std::int64_t> active_until_ms;
  std::map<std::uint64_t, std::uint64_t> owners;  // by the ID of a database
  std::set<std::string> databases{""};            // their names

  std::int64_t& of(const history::Timeline& timeline) {
    const auto owner = owners.find(timeline.cluster);
    return active_until_ms[owner == owners.end() ? timeline.cluster : owner->second];
  }
};

Result<Clusters> read_clusters(archive::CatalogFiles& files) {
  const Result<std::vector<archive::CatalogName>> names = files.list();
  if (!names && names.error().code != Errc::Unauthorized) return fail(names.error());  // a key only for `main`
  std::map<std::uint64_t, archive::CatalogName> newest;
  for (const archive::CatalogName& name : names.value_or(std::vector<archive::CatalogName>()))
    newest[name.cluster] = name;
  Clusters clusters;
  for (const auto& [cluster, name] : newest) {
    clusters.active_until_ms[cluster] = name.time_ms;
    const Result<archive::CatalogFile> file = files.read(name);
    if (!file && !history::is_unreadable(file.error())) return fail(file.error());
    for (const archive::ListedDatabase& database : file.value_or(archive::CatalogFile()).databases) {
      clusters.owners[database.id] = cluster;
      clusters.databases.insert(database.name);
    }
  }
  return clusters;
}

}  // namespace

Result<> note_activity(const archive::HistoryConfig& config, history::Catalog& catalog) {
  std::vector<history::Timeline>& timelines = catalog.timelines;
  if (std::ranges::all_of(timelines, [&](const auto& one) { return one.cluster == timelines.front().cluster; }))
    return {};
  RQ_TRY(Clusters clusters, read_clusters(*archive::open_catalog_files(config)));
  clusters.databases.erase(config.database);
  for (const std::string& name : clusters.databases) {
    RQ_TRY(const history::Catalog other, history::Reader(*archive::open_database_storage(config, name)).catalog());
    for (const history::Timeline& timeline : other.timelines)
      clusters.of(timeline) = std::max(clusters.of(timeline), timeline.tail.end.time_ms);
  }
  for (history::Timeline& timeline : timelines) timeline.active_until_ms = clusters.of(timeline);
  return {};
}

}  // namespace rq::restore
