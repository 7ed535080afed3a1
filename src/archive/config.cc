#include "archive/config.h"

#include <algorithm>
#include <charconv>
#include <initializer_list>

#include "base/expand.h"
#include "text/config_object.h"
#include "text/decoder.h"

namespace rq::archive {
namespace {

using rapidjson::Value;
using std::chrono::nanoseconds;
using text::ConfigObject;
using text::parse_duration;
using text::text_of;

Result<> parse(std::string_view file, const Environment& environment, rapidjson::Document& document,
               std::vector<std::string>& remarks) {
  RQ_TRY(const std::string json, text::decode(file));
  const Expanded expanded = expand_variables(json, environment);
  for (const std::string& name : expanded.unset) remarks.push_back("variable " + name + " is not set");
  return text::parse_config(expanded.json, document);
}

// One file may serve both flags: the keys of the other one are known.
constexpr std::string_view kAllKeys[] = {
    "interval",           "no_compress", "vacuum", "timestamp", "keep", "restore", "timeout", "continue_on_failure",
    "continue_if_missing"};

Result<> check_version(ConfigObject& keys) {
  for (const std::string_view key : kAllKeys) (void)keys.find(key);
  const Value* const version = keys.find("version");
  if (version == nullptr) return {};
  if (!version->IsInt()) return keys.wrong("version", "a number");
  if (version->GetInt() > 1) return fail(Errc::BadRequest, "invalid version");
  return {};
}

// Without "://" an endpoint is one of https.
std::string with_scheme(std::string endpoint) {
  while (endpoint.ends_with('/')) endpoint.pop_back();
  return endpoint.empty() || endpoint.find("://") != std::string::npos ? endpoint : "https://" + endpoint;
}

// Over a network: what stays on this machine needs no encryption.
bool is_plain(std::string_view endpoint) {
  constexpr std::string_view kHttp = "http://";
  if (!endpoint.starts_with(kHttp)) return false;
  const std::string_view host = endpoint.substr(kHttp.size());
  return !host.starts_with("localhost") && !host.starts_with("127.") && !host.starts_with("[::1]");
}

Result<> take_texts(ConfigObject& keys, std::initializer_list<std::string_view> names, Target& target) {
  for (const std::string_view name : names) {
    RQ_TRY(std::string value, keys.text(name));
    target.options.emplace(name, std::move(value));
  }
  return {};
}

Result<> take_object_store(ConfigObject& sub, Target& target) {
  target.options.emplace("type", target.type);
  RQ_TRY(std::string endpoint, sub.text("endpoint"));
  target.options.emplace("endpoint", with_scheme(std::move(endpoint)));
  if (target.type == "s3") {
    RQ_CHECK(take_texts(sub, {"region", "access_key_id", "secret_access_key"}, target));
    RQ_TRY(const bool by_path, sub.flag("force_path_style"));
    target.options.emplace("force_path_style", by_path ? "true" : "false");
    RQ_TRY(target.name, sub.needed_text("path"));
  } else if (target.type == "gcs") {
    RQ_CHECK(take_texts(sub, {"project_id", "credentials_path"}, target));
    RQ_TRY(target.name, sub.needed_text("name"));
  } else {
    RQ_TRY(target.options["account"], sub.needed_text("account"));
    RQ_CHECK(take_texts(sub, {"access_key"}, target));
    RQ_TRY(target.options["bucket"], sub.needed_text("container"));
    RQ_TRY(target.name, sub.needed_text("name"));
    return {};
  }
  RQ_TRY(target.options["bucket"], sub.needed_text("bucket"));
  return {};
}

// One spelling for uploads, listings and downloads: without empty and "." elements. A final "/" stays, since it
// decides where a timestamp goes.
Result<std::string> normal_name(const std::string& name) {
  const auto invalid = [&name](const char* why) { return fail(Errc::BadRequest, "invalid path " + name + ": " + why); };
  if (name.find("://") != std::string::npos) return invalid("use the name within the bucket, not a URL");
  std::string out;
  for (std::size_t begin = 0; begin < name.size();) {
    const std::size_t end = std::min(name.find('/', begin), name.size());
    const std::string element = name.substr(begin, end - begin);
    if (element == "..") return invalid("object stores do not resolve \"..\"; write the name without it");
    if (!element.empty() && element != ".") out += element + (end < name.size() ? "/" : "");
    begin = end + 1;
  }
  if (out.empty()) return invalid("add a file name, such as db.sqlite.gz");
  return out;
}

// The last four, and names that begin with ".upload-", are ours.
constexpr std::string_view kNoNames[] = {"",      ".", "..", "METADATA.json", "METADATA.json.tmp", "METADATA.json.lock",
                                         ".touch"};

Result<> take_directory(ConfigObject& sub, Target& target) {
  RQ_TRY(const std::string dir, sub.text("dir"));
  if (!dir.starts_with('/')) return fail(Errc::BadRequest, "directory path must be absolute: " + dir);
  RQ_TRY(target.name, sub.text("name"));
  if (target.name.find('/') != std::string::npos || target.name.starts_with(".upload-") ||
      std::ranges::find(kNoNames, target.name) != std::end(kNoNames))
    return fail(Errc::BadRequest,
                "invalid file parameter: " + target.name + " (must be a simple filename without path separators)");
  target.options.emplace("dir", dir);
  return {};
}

Result<Target> take_target(ConfigObject& keys, std::vector<std::string>& remarks) {
  Target target;
  RQ_TRY(target.type, keys.text("type"));
  if (target.type != "s3" && target.type != "gcs" && target.type != "azure" && target.type != "file")
    return fail(Errc::BadRequest, "unsupported storage type");
  const Value* const object = keys.find("sub");
  if (object == nullptr) return fail(Errc::BadRequest, "unexpected end of JSON input: sub is missing");
  if (!object->IsObject()) return keys.wrong("sub", "an object");
  ConfigObject sub(*object, "sub.");
  RQ_CHECK(target.type == "file" ? take_directory(sub, target) : take_object_store(sub, target));
  if (target.type != "file") {
    RQ_TRY(const std::string normal, normal_name(target.name));
    if (normal != target.name) remarks.push_back("the path " + target.name + " is used as " + normal);
    target.name = normal;
  }
  sub.name_unknown(remarks);
  const auto endpoint = target.options.find("endpoint");
  if (endpoint != target.options.end() && is_plain(endpoint->second))
    remarks.push_back("the database is transferred via " + endpoint->second + " without encryption");
  return target;
}

// A number of files, or an age.
Result<Keep> take_keep(ConfigObject& keys, bool timestamp) {
  const Value* const value = keys.find("keep");
  if (value == nullptr) return Keep();
  static constexpr const char* kWanted = "a number of files, at least 1, or an age such as \"30d\"";
  Keep keep;
  if (value->IsInt64() && value->GetInt64() > 0) {
    keep.files = static_cast<std::size_t>(value->GetInt64());
  } else if (value->IsString()) {
    const std::string_view text = text_of(*value);
    std::size_t files = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), files);
    if (error == std::errc() && end == text.data() + text.size() && files > 0)
      keep.files = files;
    else
      keep.age = parse_duration(text);
  }
  if (keep.all() || (keep.age && keep.age->count() <= 0)) return keys.wrong("keep", kWanted);
  if (!timestamp)
    return fail(Errc::BadRequest, "keep requires \"timestamp\": true; without it there is only one backup file");
  return keep;
}

}  // namespace

std::string Target::shown(std::string_view file_name) const {
  const auto option = [this](const char* key) {
    const auto found = options.find(key);
    return found == options.end() ? std::string() : found->second;
  };
  const std::string file(file_name);
  if (type == "file") return "dir:" + option("dir") + ", file:" + file;
  if (type == "gcs") return "gs://" + option("bucket") + "/" + file;
  if (type == "azure") return "azure://" + option("account") + "/" + option("bucket") + "/" + file;
  const std::string endpoint = option("endpoint");
  const std::string place = endpoint.empty() || endpoint.ends_with("amazonaws.com") ? "s3:/" : endpoint;
  return place + "/" + option("bucket") + "/" + file;
}

Result<BackupConfig> parse_backup_config(std::string_view file, const Environment& environment) {
  BackupConfig out;
  rapidjson::Document document;
  RQ_CHECK(parse(file, environment, document, out.remarks));
  ConfigObject keys(document, "");
  RQ_CHECK(check_version(keys));
  RQ_TRY(const std::optional<nanoseconds> interval, keys.duration("interval"));
  if (!interval) return fail(Errc::BadRequest, "interval is missing");
  if (interval->count() <= 0) return fail(Errc::BadRequest, "invalid interval");
  out.interval = *interval;
  RQ_TRY(out.target, take_target(keys, out.remarks));
  RQ_TRY(const bool plain, keys.flag("no_compress"));
  out.compress = !plain;
  RQ_TRY(out.timestamp, keys.flag("timestamp"));
  RQ_TRY(out.vacuum, keys.flag("vacuum"));
  RQ_TRY(out.keep, take_keep(keys, out.timestamp));
  keys.name_unknown(out.remarks);
  return out;
}

Result<RestoreConfig> parse_restore_config(std::string_view file, const Environment& environment) {
  RestoreConfig out;
  rapidjson::Document document;
  RQ_CHECK(parse(file, environment, document, out.remarks));
  ConfigObject keys(document, "");
  RQ_CHECK(check_version(keys));
  RQ_TRY(out.target, take_target(keys, out.remarks));
  RQ_TRY(const std::optional<nanoseconds> timeout, keys.duration("timeout"));
  if (timeout && timeout->count() <= 0) return fail(Errc::BadRequest, "invalid timeout");
  if (timeout) out.timeout = *timeout;
  RQ_TRY(out.continue_on_failure, keys.flag("continue_on_failure"));
  RQ_TRY(out.continue_if_missing, keys.flag("continue_if_missing"));
  RQ_TRY(const std::string which, keys.text("restore"));
  if (!which.empty() && which != "latest") return keys.wrong("restore", "\"latest\", or left out");
  out.latest = which == "latest";
  keys.name_unknown(out.remarks);
  return out;
}

Result<std::unique_ptr<Place>> open(const Target& target, io::Disk& disk, const Clock& clock, Use use) {
  if (target.type == "file") return open_directory(disk, clock, target.options.at("dir"), use);
  return open_object_store(target.options);
}

}  // namespace rq::archive
