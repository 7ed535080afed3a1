#include "archive/users_files.h"

#include <algorithm>
#include <tuple>

#include "archive/checksum.h"
#include "archive/locations.h"
#include "archive/text_source.h"
#include "base/json_reader.h"
#include "base/json_tree.h"
#include "base/log.h"

namespace rq::archive {
namespace {

constexpr std::string_view kUsersPrefix = "users.";
constexpr std::uint64_t kUsersFormat = 1;
constexpr std::size_t kUsersBytesMax = 8U << 20;

std::string users_json(const UsersFile& file) {
  JsonTree tree;
  tree["version"] = kUsersFormat;
  tree["backup_name"] = file.backup_name;
  tree["access"] = file.access;
  tree["sha256"] = sha256_of(file.access);
  std::string json;
  tree.write(json);
  return json + "\n";
}

}  // namespace

UsersFiles::UsersFiles(const Target& backups, Use use)
    : storage_(open_database_backups(backups, {}, use)), directory_(database_target(backups, {}).name),
      of_backups_(true) {
  directory_.resize(directory_.rfind('/') + 1);
}

UsersFiles::UsersFiles(const HistoryConfig& history)
    : storage_(open_database_storage(history, {})), directory_(std::string(kDatabasesDirectory) + "/"),
      of_backups_(false) {}

std::string UsersFiles::path_of(const CatalogName& name) const { return directory_ + name.text(kUsersPrefix); }

Result<std::vector<CatalogName>> UsersFiles::list() {
  RQ_TRY(const std::vector<StoredFile> files,
         storage_->list_prefix(directory_ + std::string(kUsersPrefix), std::chrono::minutes(1)));
  std::vector<CatalogName> names;
  for (const StoredFile& file : files) {
    const auto name = CatalogName::parse(std::string_view(file.name).substr(file.name.rfind('/') + 1), kUsersPrefix);
    if (name && (name->time_ms % 2 != 0) == of_backups_) names.push_back(*name);  // see catalog_time()
  }
  std::ranges::sort(names);
  return names;
}

Result<UsersFile> UsersFiles::read(const CatalogName& name) {
  const std::string path = path_of(name);
  const Error corrupt{Errc::Corrupt, path + " is corrupt; remove it to use the previous version of the users, and " +
                                         "then repeat their last change"};
  std::string json;
  const Result<> downloaded = storage_->read(path, [&](std::string_view chunk) {
    return json.append(chunk).size() > kUsersBytesMax ? fail(corrupt) : Result<>();
  });
  if (!downloaded) return fail(downloaded.error().code == Errc::Corrupt ? corrupt : downloaded.error());
  const JsonDocument document(json);
  if (document["version"].as<std::uint64_t>() > kUsersFormat)
    return fail(Errc::Unsupported, path + " was written by a later release; upgrade rqlited");
  UsersFile file{name, document["access"].text(), document["backup_name"].text()};
  if (document["sha256"].text() != sha256_of(file.access)) return fail(corrupt);
  return file;
}

Result<bool> UsersFiles::supersedes(const CatalogName& stored, const CatalogName& name) {
  const auto order = std::tie(stored.recoveries, stored.version) <=> std::tie(name.recoveries, name.version);
  if (std::is_neq(order)) return std::is_gt(order);
  const Result<UsersFile> file = read(stored);
  if (!file && file.error().code != Errc::Corrupt && file.error().code != Errc::Unauthorized) return fail(file.error());
  return file.has_value();
}

Result<> UsersFiles::save(UsersFile file, std::optional<std::chrono::nanoseconds> keep) {
  const Result<std::vector<CatalogName>> all = list();
  if (!all && all.error().code != Errc::Unauthorized) return fail(all.error());  // the key may only write
  const std::vector<CatalogName> names = of_cluster(all.value_or(std::vector<CatalogName>()), file.name.cluster);
  RQ_TRY(const bool saved, names.empty() ? Result<bool>(false) : supersedes(names.back(), file.name));
  if (saved) return {};
  const std::int64_t now_ms = file.name.time_ms;
  file.name.time_ms = catalog_time(now_ms, names.empty() ? 0 : names.back().time_ms, of_backups_);
  const std::string json = users_json(file);
  TextSource source(json);
  RQ_CHECK(storage_->upload(path_of(file.name), json.size(), source));
  if (!keep) return {};
  const std::int64_t before_ms = now_ms - std::chrono::ceil<std::chrono::milliseconds>(*keep).count();
  for (std::size_t i = 1, end = expired_catalogs(names, before_ms); i < end; ++i) {
    if (const Result<> removed = storage_->remove(path_of(names[i])); !removed) {
      log::warn("rqlited", "cannot remove an old version of the users: " + removed.error().text());
      break;
    }
  }
  return {};
}

}  // namespace rq::archive
