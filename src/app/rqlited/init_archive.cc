#include "app/rqlited/init_archive.h"

#include <cstdlib>
#include <filesystem>
#include <set>
#include <sstream>

#include "archive/age_keys.h"
#include "archive/config.h"
#include "base/expand.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/letters.h"
#include "base/strings.h"
#include "io/posix_disk.h"
#include "restore/history_source.h"
#include "text/decoder.h"

namespace rq::app {
namespace {

constexpr std::string_view kAgeKeyPrefix = "AGE-SECRET-KEY-";

class ArchivePacker {
 public:
  ArchivePacker(const std::string& path, bool requires_sharing)
      : path_(std::filesystem::absolute(path)), parent_(path_.parent_path()), requires_sharing_(requires_sharing) {}

  Result<PackedArchive> pack() {
    RQ_TRY(const std::string text, read(path_));
    const JsonDocument document(expand_variables(text, [this](const char* name) { return value_of(name); }).json);
    std::string& file = packed_.archive.files[setup::kArchiveFile];
    RQ_TRY(file, document.is_object() ? rewritten(document) : text);
    file += '\n';
    RQ_TRY(const archive::HistoryConfig config, archive::parse_history_config(file, [](std::string_view name) {
             return name == restore::kConfigDirectoryVariable ? "/etc/rqlite" : "unset";
           }));
    if (!unset_.empty())
      packed_.steps += "  Provide " + joined(unset_) + ": set them here and repeat -history without -hosts, which " +
                       "stores them in the nodes' files.\n";
    if (config.target.type == "file") {
      packed_.archive.directory = config.target.options.at("dir");
      packed_.steps += "  Mount the shared directory " + packed_.archive.directory +
                       ", writable by the user rqlite. That user needs the same UID on every machine.\n";
    }
    return packed_;
  }

 private:
  // Stands for the "$" of a variable that remains, while that of a value is escaped. A Unicode noncharacter.
  static constexpr std::string_view kVariableMark = "\uFDD0";

  Result<std::string> read(const std::filesystem::path& path) {
    RQ_TRY(const std::string bytes, io::read_file(disk_, path, std::size_t{1} << 20));
    return text::decode(bytes);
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
Result<> check_keeps_keys(const setup::Archive& archive, const setup::ClusterDirectory& directory) {
  const auto keys = archive.files.find(setup::kArchiveKeyFile);
  if (keys == archive.files.end()) return {};
  RQ_TRY(std::string present, directory.text_if_present(setup::kArchiveKeyFile));
  if (const Result<setup::Nodes> nodes = directory.read_nodes(); nodes && present.empty()) {
    RQ_TRY(present, directory.text_if_present(nodes->front().name + "/" + setup::kArchiveKeyFile));
  }
  std::istringstream words(present);
  for (std::string word; words >> word;)
    if (word.starts_with(kAgeKeyPrefix) && keys->second.find(word) == std::string::npos)
      return fail(Errc::BadRequest, "key_file lacks a key of the history.key in " + directory.path().string() +
                                        ", which existing files of the archive may need; append that key");
  return {};
}

}  // namespace

Result<PackedArchive> pack_archive(const std::string& path, const setup::ClusterDirectory& directory, ClusterAge age) {
  RQ_TRY(const std::string present, directory.text_if_present(setup::kArchiveFile));
  const bool requires_sharing = age == ClusterAge::New || JsonDocument(present)["shared"].as<bool>() == true;
  Result<PackedArchive> packed = ArchivePacker(path, requires_sharing).pack();
  if (!packed) return fail(Errc::BadRequest, path + " is not valid for -history: " + packed.error().text());
  RQ_CHECK(check_keeps_keys(packed->archive, directory));
  if (!packed->steps.empty()) packed->steps.insert(0, "First, for the archive, on every machine:\n");
  return packed;
}

}  // namespace rq::app
