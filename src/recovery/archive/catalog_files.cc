#include "archive/catalog_files.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <utility>

#include "archive/checksum.h"
#include "archive/labels.h"
#include "archive/locations.h"
#include "archive/encrypted_storage.h"
#include "archive/text_source.h"
#include "base/database_name.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_tree.h"
#include "base/json_writer.h"
#include "base/strings.h"

namespace rq::archive {
namespace {

constexpr std::string_view kCatalogSuffix = ".json";
constexpr std::uint64_t kCatalogFormat = 1;
constexpr std::size_t kCatalogBytesMax = 64U << 20, kCatalogsKept = 100;
constexpr auto kCatalogTimeout = std::chrono::minutes(1);

// Takes a number and the character after it from the front of `text`.
template <class Number>
bool take_number(std::string_view& text, Number& out, int base) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out, base);
  text.remove_prefix(std::min(text.size(), static_cast<std::size_t>(end - text.data()) + 1));
  return error == std::errc();
}

// Like JsonValue::required().
std::string required_text(const JsonValue& value, bool& valid) {
  valid &= value.is_string();
  return value.c_str();
}

ListedDatabase decode_database(const JsonValue& object, bool& valid) {
  ListedDatabase out{.name = required_text(object["name"], valid),
                     .created_ms = static_cast<std::int64_t>(object["created_ms"].required<std::uint64_t>(valid)),
                     .restored = object["restored"].required<bool>(valid),
                     .foreign_keys = object["foreign_keys"].required<bool>(valid),
                     .max_bytes = object["max_bytes"].required<std::uint64_t>(valid),
                     .replicas = static_cast<std::uint32_t>(object["replicas"].required<std::uint64_t>(valid)),
                     .source = object["source"] ? required_text(object["source"], valid) : ""};
  const std::string id = required_text(object["id"], valid);
  out.id = to_number<std::uint64_t>(id, 16).value_or(0);
  valid &= hex_text(out.id) == id && is_database_name(out.name) && object["nodes"].is_array();
  for (const JsonValue& node : object["nodes"].elements()) out.nodes.insert(required_text(node, valid));
  return out;
}

// Selects the catalog files of one feature. That takes their content, which never changes.
class OwnNames {
 public:
  template <class Files, class IsOwn>
  Result<std::vector<CatalogName>> among(const Files& files, const IsOwn& is_own) {
    std::map<CatalogName, bool> listed;
    for (const auto& file : files) {
      const auto name = CatalogName::parse(std::string_view(file.name).substr(file.name.rfind('/') + 1));
      if (!name) continue;
      const auto known = known_.find(*name);
      const Result<bool> own = known != known_.end() ? known->second : is_own(*name);
      if (!own && own.error().code != Errc::NotFound) return fail(own.error());
      if (own) listed.emplace(*name, *own);
    }
    known_ = std::move(listed);
    std::vector<CatalogName> names;
    for (const auto& [name, own] : known_)
      if (own) names.push_back(name);
    return names;
  }

 private:
  std::map<CatalogName, bool> known_;
};

Result<> append_bounded(std::string& bytes, std::string_view chunk, const std::string& name) {
  if (bytes.size() + chunk.size() > kCatalogBytesMax) return fail(Errc::Corrupt, name + " is corrupt: it is too large");
  bytes += chunk;
  return {};
}

Result<std::vector<std::string>> database_directories(Storage& storage, const std::string& prefix) {
  RQ_TRY(const std::vector<StoredFile> entries, storage.list_prefix(prefix, kCatalogTimeout));
  std::vector<std::string> names;
  for (const StoredFile& entry : entries) {
    const std::string path = entry.name.ends_with('/') ? entry.name.substr(0, entry.name.size() - 1) : entry.name;
    if (std::string name = path.substr(path.rfind('/') + 1); name != kDatabasesDirectory && is_database_name(name))
      names.push_back(std::move(name));
  }
  std::ranges::sort(names);
  return names;
}

void add_created_until(std::int64_t time_ms, const CatalogFile& file, std::vector<ListedDatabase>& databases) {
  for (const ListedDatabase& database : file.databases) {
    if (database.created_ms > time_ms) continue;
    const auto at = std::ranges::lower_bound(databases, database.name, {}, &ListedDatabase::name);
    if (at == databases.end() || at->name != database.name)
      databases.insert(at, database);
    else if (at->id != database.id)
      *at = database;
  }
}

class BackupCatalogs final : public CatalogFiles {
 public:
  BackupCatalogs(Target target, std::unique_ptr<Storage> place)
      : target_(std::move(target)), directory_(target_.name.substr(0, target_.name.rfind('/') + 1)),
        place_(std::move(place)) {}

  Result<std::vector<CatalogName>> list() override {
    RQ_TRY(const std::vector<StoredFile> files,
           place_->list_prefix(directory_ + std::string(kCatalogPrefix), kCatalogTimeout));
    return own_.among(files, [this](const CatalogName& name) { return is_own(name); });
  }
  Result<std::vector<std::string>> directories() override { return database_directories(*place_, directory_); }
  Result<CatalogFile> read(const CatalogName& name) override {
    RQ_TRY(const Content content, download(name));
    return decode_catalog_file(content.bytes, target_.shown(directory_ + name.text()));
  }
  Result<> write(const CatalogName& name, const CatalogFile& file) override {
    const std::string json = encode(file);
    TextSource source(json);
    return place_->put(directory_ + name.text(), {{kLabelSha256, sha256_of(json)}}, json.size(), source,
                       [] { return Result<>(); });
  }
  Result<> remove(const CatalogName& name) override { return place_->remove(directory_ + name.text()); }
  void cancel() override { place_->cancel(); }

 private:
  struct Content {
    std::string bytes;
    bool labelled = false;
  };
  Result<Content> download(const CatalogName& name) {
    const std::string path = directory_ + name.text();
    Content content;
    const auto found = [&content](const StoredFile& file) {
      content.labelled = file.metadata.contains(kLabelSha256);
      return Result<>();
    };
    RQ_CHECK(place_->get(path, kCatalogTimeout, found,
                         [&](std::string_view chunk) { return append_bounded(content.bytes, chunk, path); }));
    return content;
  }
  // A corrupt file counts, so that it is reported. So does one whose backup_name is empty because the backups' is.
  Result<bool> is_own(const CatalogName& name) {
    RQ_TRY(const Content content, download(name));
    if (content.bytes.starts_with(kAgeSignature)) return false;
    const Result<CatalogFile> file = decode_catalog_file(content.bytes, name.text());
    return !file || !file->backup_name.empty() || content.labelled || file_name_of(target_).empty();
  }

  const Target target_;
  const std::string directory_;
  const std::unique_ptr<Storage> place_;
  OwnNames own_;
};

class HistoryCatalogs final : public CatalogFiles {
 public:
  explicit HistoryCatalogs(HistoryConfig config) : storage_(open_database_storage(config, {})) {
    if (!std::exchange(config.key_file, {}).empty()) unencrypted_ = open_database_storage(config, {});
  }

  Result<std::vector<CatalogName>> list() override {
    RQ_TRY(const std::vector<StoredFile> files, storage_->list(std::string(kDatabasesDirectory)));
    return own_.among(files, [this](const CatalogName& name) { return is_own(name); });
  }
  Result<std::vector<std::string>> directories() override {
    return database_directories(*storage_, std::string(kDatabasesDirectory) + "/");
  }
  Result<CatalogFile> read(const CatalogName& name) override { return read_from(*storage_, name); }
  Result<> write(const CatalogName& name, const CatalogFile& file) override {
    return storage_->create(path_of(name), encode(file));
  }
  Result<> remove(const CatalogName& name) override { return storage_->remove(path_of(name)); }
  void cancel() override {
    storage_->cancel();
    if (unencrypted_) unencrypted_->cancel();
  }

 private:
  static std::string path_of(const CatalogName& name) { return std::string(kDatabasesDirectory) + "/" + name.text(); }
  static Result<CatalogFile> read_from(Storage& storage, const CatalogName& name) {
    const std::string path = path_of(name);
    std::string bytes;
    RQ_CHECK(storage.read(path, [&](std::string_view chunk) { return append_bounded(bytes, chunk, path); }));
    return decode_catalog_file(bytes, path);
  }
  // A file that is encrypted or corrupt counts: read() reports what is wrong with it.
  Result<bool> is_own(const CatalogName& name) {
    const Result<CatalogFile> file = read_from(unencrypted_ ? *unencrypted_ : *storage_, name);
    if (file) return file->backup_name.empty();
    const Errc code = file.error().code;
    if (code == Errc::Unauthorized || code == Errc::Corrupt || code == Errc::Unsupported) return true;
    return fail(file.error());
  }

  const std::unique_ptr<Storage> storage_;
  std::unique_ptr<Storage> unencrypted_;  // the same files without the key, as backups write them; null without a key
  OwnNames own_;
};

}  // namespace

std::string encode(const CatalogFile& file) {
  std::string databases;
  for (const ListedDatabase& database : file.databases) {
    JsonTree tree;
    tree["name"] = database.name;
    tree["id"] = hex_text(database.id);
    tree["created_ms"] = std::max<std::int64_t>(database.created_ms, 0);
    tree["restored"] = database.restored;
    if (!database.source.empty()) tree["source"] = database.source;
    tree["foreign_keys"] = database.foreign_keys;
    tree["max_bytes"] = database.max_bytes;
    tree["replicas"] = std::uint64_t{database.replicas};
    tree["nodes"].set_raw(json_strings(database.nodes));
    tree.write(databases += databases.empty() ? "\n" : ",\n");
  }
  JsonTree tree;
  tree["version"] = kCatalogFormat;
  tree["first"] = file.first;
  tree["backup_name"] = file.backup_name;
  tree["databases"].set_raw("[" + databases + "]");
  std::string json;
  tree.write(json);
  return json + "\n";
}

Result<CatalogFile> decode_catalog_file(std::string_view json, const std::string& name) {
  const JsonDocument document(json);
  bool valid = document["databases"].is_array();
  if (document["version"].required<std::uint64_t>(valid) > kCatalogFormat)
    return fail(Errc::Unsupported, name + " was written by a later release; upgrade rqlited");
  CatalogFile file{.first = document["first"].required<bool>(valid),
                   .backup_name = required_text(document["backup_name"], valid)};
  for (const JsonValue& object : document["databases"].elements())
    file.databases.push_back(decode_database(object, valid));
  if (valid) return file;
  return fail(Errc::Corrupt, name + " is corrupt; remove it to use the previous list of databases");
}

std::string CatalogName::text(std::string_view prefix) const {
  return std::string(prefix) + hex_text(cluster) + "-" + std::to_string(recoveries) + "-" + std::to_string(version) +
         "-" + std::to_string(time_ms) + std::string(kCatalogSuffix);
}

std::optional<CatalogName> CatalogName::parse(std::string_view text, std::string_view prefix) {
  std::string_view rest = text.substr(std::min(text.size(), prefix.size()));
  CatalogName name;
  const bool parsed = take_number(rest, name.cluster, 16) && take_number(rest, name.recoveries, 10) &&
                      take_number(rest, name.version, 10) && take_number(rest, name.time_ms, 10);
  return parsed && name.text(prefix) == text ? std::optional(name) : std::nullopt;
}

std::unique_ptr<CatalogFiles> open_catalog_files(const Target& backups, Use use) {
  return std::make_unique<BackupCatalogs>(database_target(backups, {}), open_database_backups(backups, {}, use));
}

std::unique_ptr<CatalogFiles> open_catalog_files(const HistoryConfig& history) {
  return std::make_unique<HistoryCatalogs>(history);
}

std::string unlisted_databases_warning(CatalogFiles& files) {
  const std::string names = joined(files.directories().value_or(std::vector<std::string>()));
  if (names.empty()) return {};
  return "only the database main is restored, because databases/ has no catalog file of this cluster; either they were "
         "deleted, or these databases there belong to other clusters: " +
         names;
}

std::int64_t catalog_time(std::int64_t seen_ms, std::int64_t previous_ms, bool of_backups) {
  const std::int64_t time_ms = std::max(seen_ms, previous_ms + 1);
  return (time_ms % 2 != 0) == of_backups ? time_ms : time_ms + 1;
}

std::vector<CatalogName> of_cluster(std::vector<CatalogName> names, std::uint64_t cluster) {
  std::erase_if(names, [cluster](const CatalogName& name) { return name.cluster != cluster; });
  return names;
}

Result<std::vector<ListedDatabase>> databases_at(CatalogFiles& files, std::span<const CatalogName> names,
                                                 std::int64_t time_ms) {
  std::size_t next = names.size();
  while (next > 0 && names[next - 1].time_ms > time_ms) --next;
  CatalogFile then;
  if (next > 0) {
    RQ_TRY(then, files.read(names[next - 1]));
  }
  if (next == names.size()) return std::move(then.databases);
  RQ_TRY(CatalogFile later, files.read(names[next]));
  if (next == 0 && !later.first)
    return fail(Errc::NotFound, "the list of the databases at that time has expired; the oldest one is from " +
                                    rfc3339_text(WallTime(std::chrono::milliseconds(names[0].time_ms))));
  // A creation is archived a moment after it happened, or much later if the store was unreachable. After a clock was
  // ahead, the times of the files only count up from there.
  add_created_until(time_ms, later, then.databases);
  while (++next < names.size() && names[next].time_ms - names[next - 1].time_ms <= 2) {
    RQ_TRY(later, files.read(names[next]));
    add_created_until(time_ms, later, then.databases);
  }
  return std::move(then.databases);
}

std::size_t expired_catalogs(std::span<const CatalogName> names, std::int64_t superseded_before_ms) {
  std::size_t count = 0;
  while (count + kCatalogsKept < names.size() && names[count + 1].time_ms < superseded_before_ms) ++count;
  return count;
}

}  // namespace rq::archive
