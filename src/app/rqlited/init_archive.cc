#include "app/rqlited/init_archive.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <sstream>

#include "archive/age_keys.h"
#include "archive/object_storage.h"
#include "base/expand.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/localhost.h"
#include "base/strings.h"
#include "io/posix_disk.h"
#include "restore/history_source.h"
#include "setup/backup_location.h"
#include "text/decoder.h"

namespace rq::app {
namespace {

constexpr std::string_view kAgeKeyPrefix = "AGE-SECRET-KEY-";
// Stands for the "$" of a variable that remains, while that of a value is escaped. A Unicode noncharacter.
constexpr std::string_view kVariableMark = "\uFDD0";

class ArchivePacker {
 public:
  ArchivePacker(const std::string& path, bool requires_sharing)
      : path_(std::filesystem::absolute(path)), parent_(path_.parent_path()), requires_sharing_(requires_sharing) {}

  Result<PackedArchive> pack() {
    RQ_TRY(const std::string text, read(path_));
    return pack(expanded(text), text);
  }

  Result<JsonDocument> read_document() {
    RQ_TRY(const std::string text, read(path_));
    return expanded(text);
  }

  // `text` only explains the error if the document is invalid.
  Result<PackedArchive> pack(const JsonValue& document, const std::string& text = {}) {
    std::string& file = packed_.archive.files[setup::kArchiveFile];
    RQ_TRY(file, document.is_object() ? rewritten(document) : text);
    file += '\n';
    RQ_TRY(packed_.config, archive::parse_history_config(file, [](std::string_view name) {
             return name == restore::kConfigDirectoryVariable ? "/etc/rqlite" : "unset";
           }));
    if (!unset_.empty())
      packed_.steps += "  Provide " + joined(unset_) + ": set them here and repeat -history without -hosts, which " +
                       "stores them in the nodes' files.\n";
    if (packed_.config.target.type == "file") {
      packed_.archive.directory = packed_.config.target.options.at("dir");
      packed_.steps += "  Mount the shared directory " + packed_.archive.directory +
                       ", writable by the user rqlite. That user needs the same UID on every machine.\n";
      if (setup::is_hidden_from_service(packed_.archive.directory))
        packed_.steps += "  The Debian package's service cannot use that directory, because its sandbox hides it.\n";
    }
    return packed_;
  }

 private:
  Result<std::string> read(const std::filesystem::path& path) {
    RQ_TRY(const std::string bytes, io::read_file(disk_, path, std::size_t{1} << 20));
    return text::decode(bytes);
  }

  JsonDocument expanded(const std::string& text) {
    return JsonDocument(expand_variables(text, [this](const char* name) { return value_of(name); }).json);
  }

  const char* value_of(const std::string& name) {
    if (name == restore::kConfigDirectoryVariable) return parent_.c_str();
    const char* const value = std::getenv(name.c_str());  // NOLINT(concurrency-mt-unsafe): there is one thread
    if (value != nullptr) return value;
    unset_.insert(name);
    placeholder_ = std::string(kVariableMark) + "{" + name + "}";
    return placeholder_.c_str();
  }

  static std::string with_dollars(std::string json) {
    for (std::size_t at = json.find('$'); at != std::string::npos; at = json.find('$')) json.replace(at, 1, "\\u0024");
    for (std::size_t at = json.find(kVariableMark); at != std::string::npos; at = json.find(kVariableMark))
      json.replace(at, kVariableMark.size(), "$");
    return json;
  }

  Result<std::string> rewritten(const JsonValue& document) {
    JsonObject out;
    bool is_directory = false, states_sharing = false;
    for (const JsonField& field : document.fields()) {
      JsonObject inner;
      for (const JsonField& member : field.value.fields()) {
        RQ_TRY(const std::string value, packed_value(member));
        inner.raw(member.name, value);
      }
      RQ_TRY(const std::string value, field.value.is_object() ? inner.json() : packed_value(field));
      out.raw(field.name, value);
      is_directory |= equal_but_case(field.name, "type") && field.value.text() == "file";
      states_sharing |= equal_but_case(field.name, "shared");
    }
    if (requires_sharing_ && is_directory && !states_sharing) out.raw("shared", "true");
    return out.json();
  }

  // As JSON.
  Result<std::string> packed_value(const JsonField& field) {
    const bool is_key = equal_but_case(field.name, "key_file");
    const std::string given = field.value.text();
    std::string unchanged = with_dollars(field.value.json());
    if (!is_key && !equal_but_case(field.name, "credentials_path")) return unchanged;
    if (given.empty() || given.starts_with(kAgeKeyPrefix) || given.find(kVariableMark) != std::string::npos)
      return unchanged;
    const std::filesystem::path source = parent_ / given;
    const Result<std::string> content = read(source);
    if (!content && is_key && !given.starts_with('/'))
      return fail(content.error().code,
                  content.error().text() + "; `age-keygen -o FILE` creates the key of a new archive");
    if (!content) {
      packed_.steps += "  Provide " + given +
                       ", readable by the user rqlite. It was not copied from here: " + content.error().text() + ".\n";
      return unchanged;
    }
    if (is_key) RQ_CHECK(archive::read_age_keys(source));
    const std::string name = is_key ? setup::kArchiveKeyFile : setup::kArchiveCredentialsFile;
    packed_.archive.files[name] = *content;
    return json_string("$" + std::string(restore::kConfigDirectoryVariable) + "/" + name);
  }

  const std::filesystem::path path_, parent_;
  const bool requires_sharing_;
  io::PosixDisk disk_;
  std::set<std::string> unset_;
  std::string placeholder_;
  PackedArchive packed_;
};

// The archive's older files can be read only with its older keys.
Result<> check_keeps_keys(const setup::Archive& archive, const setup::ClusterDirectory& directory,
                          const std::string& name) {
  const auto keys = archive.files.find(setup::kArchiveKeyFile);
  if (keys == archive.files.end()) return {};
  RQ_TRY(std::string present, directory.text_if_present(name));
  if (const Result<setup::Nodes> nodes = directory.read_nodes(); nodes && present.empty()) {
    RQ_TRY(present, directory.text_if_present(nodes->front().name + "/" + setup::kArchiveKeyFile));
  }
  std::istringstream words(present);
  for (std::string word; words >> word;)
    if (word.starts_with(kAgeKeyPrefix) && keys->second.find(word) == std::string::npos)
      return fail(Errc::BadRequest, "key_file lacks a key of the " + name + " in " + directory.path().string() +
                                        ", which existing files of the archive may need; append that key");
  return {};
}

// The archive that the nodes use now. Both members are empty if there is none.
struct PresentArchive {
  JsonDocument document;
  PackedArchive packed;
};

Result<PresentArchive> present_archive(const setup::ClusterDirectory& directory, const setup::Node& node) {
  const auto setting = std::ranges::find(node.options.given, "history", &config::GivenSetting::name);
  if (setting == node.options.given.end()) return PresentArchive();
  const std::string path = setting->value.value_or(directory.path() / node.name / setup::kArchiveFile);
  if (path.empty()) return PresentArchive();
  ArchivePacker packer(path, false);
  Result<PackedArchive> packed = packer.pack();
  if (!packed)
    return fail(Errc::BadRequest, "cannot read the present archive's " + path + ": " + packed.error().text() +
                                      "; correct that file, or use -history FILE");
  RQ_TRY(JsonDocument document, packer.read_document());
  return PresentArchive{std::move(document), *std::move(packed)};
}

setup::StorageKeys storage_keys(const JsonValue& document) {
  setup::StorageKeys keys;
  for (const JsonField& field : document.fields())
    for (const JsonField& member : field.value.fields())
      if (const std::string text = member.value.is_string() ? member.value.text() : member.value.json();
          !text.empty() && !member.value.is_null())
        keys[lower_case(member.name)] = text;
  return keys;
}

// It has the other settings of `present`, such as its retention.
JsonDocument backup_document(const setup::BackupLocation& location, const JsonValue& present) {
  JsonObject sub, out;
  for (const auto& [key, value] : location.sub) sub.raw(key, key == "force_path_style" ? value : json_string(value));
  out.text("type", location.type).raw("sub", sub.json());
  out.text("key_file",
           std::string(kVariableMark) + std::string(restore::kConfigDirectoryVariable) + "/" + setup::kArchiveKeyFile);
  for (const JsonField& field : present.fields())
    if (const std::string key = lower_case(field.name); key != "type" && key != "sub" && key != "key_file")
      out.raw(key, field.value.json());
  return JsonDocument(out.json());
}

// A new node exits if it cannot open its storage. This sends no request.
Result<> check_opens(archive::Target target, const setup::Nodes& nodes) {
  if (target.type == "file") {
    // A cluster on one machine is a trial, which needs no package.
    if (!setup::is_hidden_from_service(target.options["dir"]) || is_loopback_host(nodes.front().host.http.host))
      return {};
    return fail(Errc::BadRequest, "the service cannot write to " + target.options["dir"] + ", because its sandbox " +
                                      "hides home and temporary directories; mount the storage below /mnt or /srv");
  }
  // The placeholders keep this workstation's own login, which the nodes do not have, out of the check.
  for (const char* const key : {"access_key_id", "secret_access_key", "access_key"})
    if (target.options[key].empty()) target.options[key] = "none";
  const char* const file = std::getenv("GOOGLE_APPLICATION_CREDENTIALS");  // NOLINT(concurrency-mt-unsafe): one thread
  target.options["credentials_path"] = file != nullptr ? file : "";
  if (target.type == "gcs" && target.options["credentials_path"].empty()) return {};
  const auto opened = archive::open_object_storage(target, archive::Content::History, {});
  return opened ? Result<>() : fail(Errc::BadRequest, "the nodes could not use -backup: " + opened.error().text());
}

// Returns a line for the summary.
Result<std::string> leave_archive(const PackedArchive& present, const PackedArchive& wanted, bool is_new_archive,
                                  setup::ClusterDirectory& directory) {
  if (present.archive.files.empty()) return "";
  const std::string location = present.config.location();
  if (location == wanted.config.location()) {
    if (!present.config.key_file.empty()) return "";
    return fail(Errc::BadRequest, "the archive at " + location + " is not encrypted, and cannot be converted; give " +
                                      "another location, and add -new-archive");
  }
  if (!is_new_archive)
    return fail(Errc::BadRequest, "the cluster's archive is at " + location + ", not at " + wanted.config.location() +
                                      "; to start an empty archive there and leave the old one, add -new-archive");
  for (int number = 1;; ++number) {
    const std::string name = "old-history-" + std::to_string(number) + ".json";
    RQ_TRY(const bool is_used, directory.has(name));
    if (is_used) continue;
    directory.put(name, present.archive.files.at(setup::kArchiveFile));
    return "The archive at " + location + " stays until you delete it. `rqlited history` reads it with -config " +
           (directory.path() / name).string() + ".\n";
  }
}

// A key is generated only if the directory has none, and the nodes use none.
Result<std::string> choose_key(const std::string& given, const PackedArchive& present,
                               const setup::ClusterDirectory& directory) {
  if (given.starts_with(kAgeKeyPrefix))
    return fail(Errc::BadRequest, "-backup-key takes the name of a file that contains the key");
  if (!given.empty()) return archive::read_age_key_text(given);
  RQ_TRY(const bool has_key, directory.has(setup::kArchiveKeyFile));
  if (has_key) return archive::read_age_key_text(directory.path() / setup::kArchiveKeyFile);
  if (present.archive.files.contains(setup::kArchiveKeyFile)) return present.archive.files.at(setup::kArchiveKeyFile);
  if (present.config.key_file.empty()) return archive::generate_age_key_text();
  return fail(Errc::BadRequest, "the archive's key is not in this directory; give its file with -backup-key");
}

}  // namespace

Result<PackedArchive> pack_backup(const BackupRequest& request, setup::ClusterDirectory& directory,
                                  const setup::Nodes& nodes) {
  RQ_TRY(setup::BackupLocation location, setup::parse_backup_location(request.location));
  RQ_TRY(const PresentArchive present, present_archive(directory, nodes.front()));
  const bool continues = !request.is_new_archive && present.packed.config.target.type == location.type;
  const setup::StorageKeys stored = continues ? storage_keys(present.document) : setup::StorageKeys();
  RQ_TRY(const std::string credentials, setup::complete_location(location, std::getenv, stored));
  Result<PackedArchive> packed =
      ArchivePacker(setup::kArchiveFile, true).pack(backup_document(location, present.document));
  if (!packed) return fail(Errc::BadRequest, "invalid -backup: " + packed.error().text());
  RQ_CHECK(check_opens(packed->config.target, nodes));
  RQ_TRY(const std::string left, leave_archive(present.packed, *packed, request.is_new_archive, directory));
  RQ_TRY(packed->archive.files[setup::kArchiveKeyFile], choose_key(request.key_file, present.packed, directory));
  RQ_CHECK(check_keeps_keys(packed->archive, directory, setup::kArchiveKeyFile));
  RQ_CHECK(check_keeps_keys(packed->archive, directory, nodes.front().name + "/" + setup::kArchiveKeyFile));
  packed->summary = "The nodes archive every write, encrypted, to " + packed->config.location() + "\n" + credentials +
                    left + "IMPORTANT: Keep a copy of " + (directory.path() / setup::kArchiveKeyFile).string() +
                    " elsewhere, such as in a password manager.\nWithout this key, nothing can be restored.\n";
  return packed;
}

Result<PackedArchive> pack_archive(const std::string& path, const setup::ClusterDirectory& directory, ClusterAge age) {
  RQ_TRY(const std::string present, directory.text_if_present(setup::kArchiveFile));
  const bool requires_sharing = age == ClusterAge::New || JsonDocument(present)["shared"].as<bool>() == true;
  Result<PackedArchive> packed = ArchivePacker(path, requires_sharing).pack();
  if (!packed) return fail(Errc::BadRequest, path + " is not valid for -history: " + packed.error().text());
  RQ_CHECK(check_keeps_keys(packed->archive, directory, setup::kArchiveKeyFile));
  return packed;
}

}  // namespace rq::app
