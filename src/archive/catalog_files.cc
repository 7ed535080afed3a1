#include "archive/catalog_files.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "archive/checksum.h"
#include "archive/database_places.h"
#include "base/database_name.h"
#include "base/go_text.h"
#include "base/json_tree.h"

namespace rq::archive {
namespace {

constexpr std::string_view kCatalogPrefix = "catalog.", kCatalogSuffix = ".json";  // no database has a dot in its name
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

// Reads the fields of a JSON object, and remembers whether all of them had the expected type.
class Fields {
 public:
  Fields(const rapidjson::Value& object, bool& valid) : object_(object), valid_(valid) {}

  std::uint64_t number(const char* key) {
    const rapidjson::Value* const value = find(key, &rapidjson::Value::IsUint64);
    return value != nullptr ? value->GetUint64() : 0;
  }
  bool flag(const char* key) {
    const rapidjson::Value* const value = find(key, &rapidjson::Value::IsBool);
    return value != nullptr && value->GetBool();
  }
  std::string text(const char* key) {
    const rapidjson::Value* const value = find(key, &rapidjson::Value::IsString);
    return value != nullptr ? value->GetString() : "";
  }
  std::span<const rapidjson::Value> array(const char* key) {
    const rapidjson::Value* const value = find(key, &rapidjson::Value::IsArray);
    return value != nullptr ? std::span(value->Begin(), value->Size()) : std::span<const rapidjson::Value>();
  }

 private:
  const rapidjson::Value* find(const char* key, bool (rapidjson::Value::*has_type)() const) {
    if (object_.IsObject())
      if (const auto found = object_.FindMember(key); found != object_.MemberEnd() && (found->value.*has_type)())
        return &found->value;
    valid_ = false;
    return nullptr;
  }

  const rapidjson::Value& object_;
  bool& valid_;
};

ListedDatabase decode_database(const rapidjson::Value& object, bool& valid) {
  Fields fields(object, valid);
  ListedDatabase out{.name = fields.text("name"),
                     .created_ms = static_cast<std::int64_t>(fields.number("created_ms")),
                     .restored = fields.flag("restored"),
                     .foreign_keys = fields.flag("foreign_keys"),
                     .max_bytes = fields.number("max_bytes"),
                     .replicas = static_cast<std::uint32_t>(fields.number("replicas"))};
  const std::string id = fields.text("id");
  std::string_view digits = id;
  valid &= take_number(digits, out.id, 16) && hex_text(out.id) == id && is_database_name(out.name);
  for (const rapidjson::Value& node : fields.array("nodes")) {
    valid &= node.IsString();
    if (node.IsString()) out.nodes.emplace(node.GetString());
  }
  return out;
}

template <class Files>
std::vector<CatalogName> catalog_names(const Files& files) {
  std::vector<CatalogName> names;
  for (const auto& file : files)
    if (const auto name = CatalogName::parse(std::string_view(file.name).substr(file.name.rfind('/') + 1)))
      names.push_back(*name);
  std::ranges::sort(names);
  return names;
}

Result<> append_bounded(std::string& bytes, std::string_view chunk, const std::string& name) {
  if (bytes.size() + chunk.size() > kCatalogBytesMax) return fail(Errc::Corrupt, name + " is corrupt: it is too large");
  bytes += chunk;
  return {};
}

class TextSource final : public backup::Source {
 public:
  explicit TextSource(std::string text) : text_(std::move(text)) {}
  Result<Piece> next() override { return Piece{std::exchange(text_, {}), true}; }
  void cancel() override {}

 private:
  std::string text_;
};

class BackupCatalogs final : public CatalogFiles {
 public:
  BackupCatalogs(Target target, std::unique_ptr<Place> place)
      : target_(std::move(target)), directory_(target_.name.substr(0, target_.name.rfind('/') + 1)),
        place_(std::move(place)) {}

  Result<std::vector<CatalogName>> list() override {
    RQ_TRY(const std::vector<Stored> files, place_->list(directory_ + std::string(kCatalogPrefix), kCatalogTimeout));
    return catalog_names(files);
  }
  Result<CatalogFile> read(const CatalogName& name) override {
    const std::string path = directory_ + name.text();
    std::string bytes;
    RQ_CHECK(place_->get(
        path, kCatalogTimeout, [](const Stored&) { return Result<>(); },
        [&](std::string_view chunk) { return append_bounded(bytes, chunk, path); }));
    return decode_catalog_file(bytes, target_.shown(path));
  }
  Result<> write(const CatalogName& name, const CatalogFile& file) override {
    const std::string json = encode(file);
    Sha256 sum;
    sum.add(json);
    TextSource source(json);
    return place_->put(directory_ + name.text(), {{kLabelSha256, sum.value()}}, json.size(), source,
                       [] { return Result<>(); });
  }
  Result<> remove(const CatalogName& name) override { return place_->remove(directory_ + name.text()); }
  void cancel() override { place_->cancel(); }

 private:
  const Target target_;
  const std::string directory_;
  const std::unique_ptr<Place> place_;
};

class HistoryCatalogs final : public CatalogFiles {
 public:
  explicit HistoryCatalogs(std::unique_ptr<Storage> storage) : storage_(std::move(storage)) {}

  Result<std::vector<CatalogName>> list() override {
    RQ_TRY(const std::vector<StoredFile> files, storage_->list(std::string(kDatabasesDirectory)));
    return catalog_names(files);
  }
  Result<CatalogFile> read(const CatalogName& name) override {
    const std::string path = path_of(name);
    std::string bytes;
    RQ_CHECK(storage_->read(path, [&](std::string_view chunk) { return append_bounded(bytes, chunk, path); }));
    return decode_catalog_file(bytes, path);
  }
  Result<> write(const CatalogName& name, const CatalogFile& file) override {
    return storage_->create(path_of(name), encode(file));
  }
  Result<> remove(const CatalogName& name) override { return storage_->remove(path_of(name)); }
  void cancel() override { storage_->cancel(); }

 private:
  static std::string path_of(const CatalogName& name) { return std::string(kDatabasesDirectory) + "/" + name.text(); }

  const std::unique_ptr<Storage> storage_;
};

}  // namespace

std::string encode(const CatalogFile& file) {
  std::string databases;
  for (const ListedDatabase& database : file.databases) {
    std::string nodes;
    for (const std::string& node : database.nodes) append_json_string(nodes += nodes.empty() ? "" : ",", node);
    JsonTree tree;
    tree["name"] = database.name;
    tree["id"] = hex_text(database.id);
    tree["created_ms"] = std::max<std::int64_t>(database.created_ms, 0);
    tree["restored"] = database.restored;
    tree["foreign_keys"] = database.foreign_keys;
    tree["max_bytes"] = database.max_bytes;
    tree["replicas"] = std::uint64_t{database.replicas};
    tree["nodes"].set_raw("[" + nodes + "]");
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
  rapidjson::Document document;
  bool valid = !document.Parse<rapidjson::kParseIterativeFlag>(json.data(), json.size()).HasParseError();
  Fields fields(document, valid);
  if (fields.number("version") > kCatalogFormat)
    return fail(Errc::Unsupported, name + " was written by a later release; upgrade rqlited");
  CatalogFile file{.first = fields.flag("first"), .backup_name = fields.text("backup_name")};
  for (const rapidjson::Value& object : fields.array("databases"))
    file.databases.push_back(decode_database(object, valid));
  if (valid) return file;
  return fail(Errc::Corrupt, name + " is corrupt; remove it to use the previous list of databases");
}

std::string CatalogName::text() const {
  return std::string(kCatalogPrefix) + hex_text(cluster) + "-" + std::to_string(recoveries) + "-" +
         std::to_string(version) + "-" + std::to_string(time_ms) + std::string(kCatalogSuffix);
}

std::optional<CatalogName> CatalogName::parse(std::string_view text) {
  std::string_view rest = text.substr(std::min(text.size(), kCatalogPrefix.size()));
  CatalogName name;
  const bool parsed = take_number(rest, name.cluster, 16) && take_number(rest, name.recoveries, 10) &&
                      take_number(rest, name.version, 10) && take_number(rest, name.time_ms, 10);
  return parsed && name.text() == text ? std::optional(name) : std::nullopt;
}

std::unique_ptr<CatalogFiles> open_catalog_files(const Target& backups, io::Disk& disk, const Clock& clock, Use use) {
  return std::make_unique<BackupCatalogs>(database_target(backups, {}),
                                          open_database_place(backups, {}, disk, clock, use));
}

std::unique_ptr<CatalogFiles> open_catalog_files(const HistoryConfig& history) {
  return std::make_unique<HistoryCatalogs>(open_database_storage(history, {}));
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
  RQ_TRY(const CatalogFile later, files.read(names[next]));
  if (next == 0 && !later.first)
    return fail(Errc::NotFound, "the list of the databases at that time has expired; the oldest one is from " +
                                    rfc3339_text(WallTime(std::chrono::milliseconds(names[0].time_ms))));
  // A creation is archived a moment after it happened, or much later if the store was unreachable.
  for (const ListedDatabase& database : later.databases) {
    if (database.created_ms > time_ms) continue;
    const auto at = std::ranges::lower_bound(then.databases, database.name, {}, &ListedDatabase::name);
    if (at == then.databases.end() || at->name != database.name)
      then.databases.insert(at, database);
    else if (at->id != database.id)
      *at = database;
  }
  return std::move(then.databases);
}

std::size_t expired_catalogs(std::span<const CatalogName> names, std::int64_t superseded_before_ms) {
  std::size_t count = 0;
  while (count + kCatalogsKept < names.size() && names[count + 1].time_ms < superseded_before_ms) ++count;
  return count;
}

}  // namespace rq::archive
