#include "archive/config.h"

#include <algorithm>
#include <initializer_list>

#include "archive/locations.h"
#include "base/expand.h"
#include "base/letters.h"
#include "base/strings.h"
#include "text/config_object.h"
#include "text/decoder.h"

namespace rq::archive {
namespace {

using std::chrono::nanoseconds;
using text::ConfigObject;
using text::parse_duration;

Result<> parse(std::string_view file, const Environment& environment, JsonDocument& document,
               std::vector<std::string>& remarks) {
  RQ_TRY(const std::string json, text::decode(file));
  const Expanded expanded = expand_variables(json, environment);
  for (const std::string& name : expanded.unset) remarks.push_back("variable " + name + " is not set");
  return text::parse_config(expanded.json, document);
}

// One file may serve both flags: the keys of the other one are known.
constexpr std::string_view kAllKeys[] = {
    "interval",           "no_compress", "vacuum", "timestamp", "keep", "restore", "timeout", "continue_on_failure",
    "continue_if_missing", "shared"};

Result<std::optional<bool>> take_shared(ConfigObject& keys) {
  if (!keys.find("shared")) return std::optional<bool>();
  RQ_TRY(const bool shared, keys.flag("shared"));
  return std::optional(shared);
}

Result<> take_version(ConfigObject& keys) {
  const JsonValue version = keys.find("version");
  if (!version) return {};
  if (!version.as<std::int32_t>()) return keys.wrong("version", "a number");
  if (version.as<std::int32_t>() > 1) return fail(Errc::BadRequest, "invalid version");
  return {};
}

Result<> check_version(ConfigObject& keys) {
  for (const std::string_view key : kAllKeys) (void)keys.find(key);
  return take_version(keys);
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
  RQ_TRY(std::string dir, sub.text("dir"));
  if (!dir.starts_with('/')) return fail(Errc::BadRequest, "directory path must be absolute: " + dir);
  RQ_TRY(target.name, sub.text("name"));
  // As in an object store and in the history archive, the name may begin with subdirectories.
  if (const std::size_t slash = target.name.rfind('/'); slash != std::string::npos && !target.name.starts_with('/')) {
    if (const Result<std::string> below = normal_name(target.name.substr(0, slash))) {
      dir += (dir.ends_with('/') ? "" : "/") + *below;
      target.name.erase(0, slash + 1);
    }
  }
  if (target.name.find('/') != std::string::npos || target.name.starts_with(".upload-") ||
      std::ranges::find(kNoNames, target.name) != std::end(kNoNames))
    return fail(Errc::BadRequest,
                "invalid file parameter: " + target.name + " (must be a simple filename without path separators)");
  target.options.emplace("dir", dir);
  return {};
}

// Sets the type and returns the object "sub".
Result<JsonValue> take_type(ConfigObject& keys, Target& target) {
  RQ_TRY(target.type, keys.text("type"));
  if (target.type != "s3" && target.type != "gcs" && target.type != "azure" && target.type != "file")
    return fail(Errc::BadRequest, "unsupported storage type");
  const JsonValue object = keys.find("sub");
  if (!object) return fail(Errc::BadRequest, "unexpected end of JSON input: sub is missing");
  if (!object.is_object()) return keys.wrong("sub", "an object");
  return object;
}

void remark_on_endpoint(const Target& target, std::vector<std::string>& remarks) {
  const auto endpoint = target.options.find("endpoint");
  if (endpoint != target.options.end() && is_plain(endpoint->second))
    remarks.push_back("the database is transferred via " + endpoint->second + " without encryption");
}

Result<Target> take_target(ConfigObject& keys, std::vector<std::string>& remarks) {
  Target target;
  RQ_TRY(const JsonValue object, take_type(keys, target));
  ConfigObject sub(object, "sub.");
  RQ_CHECK(target.type == "file" ? take_directory(sub, target) : take_object_store(sub, target));
  if (target.type != "file") {
    RQ_TRY(const std::string normal, normal_name(target.name));
    if (normal != target.name) remarks.push_back("the path " + target.name + " is used as " + normal);
    target.name = normal;
  }
  sub.name_unknown(remarks);
  remark_on_endpoint(target, remarks);
  return target;
}

// A number of files, or an age.
Result<Keep> take_keep(ConfigObject& keys, bool timestamp) {
  const JsonValue value = keys.find("keep");
  if (!value) return Keep();
  static constexpr const char* kWanted = "a number of files, at least 1, or an age such as \"30d\"";
  Keep keep;
  if (const auto count = value.as<std::int64_t>(); count > 0) {
    keep.files = static_cast<std::size_t>(*count);
  } else if (const auto files = to_number<std::size_t>(value.text()); files > 0U) {
    keep.files = *files;
  } else if (value.is_string()) {
    keep.age = parse_duration(value.text());
  }
  if (keep.all() || (keep.age && keep.age->count() <= 0)) return keys.wrong("keep", kWanted);
  if (!timestamp)
    return fail(Errc::BadRequest, "keep requires \"timestamp\": true; without it there is only one backup file");
  return keep;
}

// A variable without a value must not move the history archive or turn off its encryption.
Result<> check_history_variables(std::string_view file, const Environment& environment) {
  static constexpr char kMark = '\x01';
  std::string marked;
  const Environment marking = [&](const char* name) {
    const char* const value = environment(name);
    if (value != nullptr && *value != '\0') return value;
    marked = kMark + std::string(name) + kMark;
    return marked.c_str();
  };
  JsonDocument document;
  std::vector<std::string> ignored;
  if (!parse(file, marking, document, ignored))
    return fail(Errc::BadRequest, "a variable outside a JSON string is not set or is empty; set it or remove it");
  const auto check = [](const JsonValue& object, const std::string& where, std::string_view key) -> Result<> {
    const std::string text = ConfigObject(object, where).find(key).text();
    const std::size_t mark = text.find(kMark);
    if (mark == std::string_view::npos) return {};
    const std::string name(text.substr(mark + 1, text.find(kMark, mark + 1) - mark - 1));
    return fail(Errc::BadRequest,
                where + std::string(key) + " uses the variable " + name + ", which is not set or is empty");
  };
  RQ_CHECK(check(document, "", "key_file"));
  const JsonValue sub = ConfigObject(document, "").find("sub");
  if (!sub.is_object()) return {};
  for (const std::string_view key : {"dir", "path", "name", "bucket", "container", "account", "endpoint"})
    RQ_CHECK(check(sub, "sub.", key));
  return {};
}

Result<> refuse_unknown_keys(const JsonValue& object, const std::string& where,
                             const std::vector<std::string_view>& known) {
  std::vector<std::string_view> seen;
  for (const JsonField& member : object.fields()) {
    const std::string_view name = member.name;
    const auto is_it = [name](std::string_view key) { return equal_but_case(key, name); };
    const std::string shown = where + std::string(name);
    if (std::ranges::any_of(seen, is_it)) return fail(Errc::BadRequest, "duplicate key " + shown);
    seen.push_back(name);
    if (std::ranges::any_of(known, is_it)) continue;
    return fail(Errc::BadRequest, "unknown key " + shown + "; the valid keys are " + joined(known));
  }
  return {};
}

std::vector<std::string_view> sub_keys(const std::string& type) {
  if (type == "s3")
    return {"bucket", "path", "region", "endpoint", "access_key_id", "secret_access_key", "force_path_style"};
  if (type == "gcs") return {"bucket", "name", "project_id", "credentials_path", "endpoint"};
  if (type == "azure") return {"account", "container", "name", "access_key", "endpoint"};
  return {"dir", "name"};
}

// A relative path would mean different files to the server and to a command that runs in another directory.
Result<> check_absolute(const std::string& key, const std::string& path) {
  if (path.starts_with('/') && path.find('\0') == std::string::npos) return {};
  // The value is not shown: it may be a secret key that was put in place of its file name.
  return fail(Errc::BadRequest, key + " must be an absolute path, without \"~\"");
}

Result<Target> take_history_target(ConfigObject& keys) {
  Target target;
  RQ_TRY(const std::string type, keys.text("type"));
  if (type != "s3" && type != "gcs" && type != "azure" && type != "file")
    return keys.wrong("type", R"("s3", "gcs", "azure" or "file")");
  if (!keys.find("sub")) return fail(Errc::BadRequest, "sub is missing");
  RQ_TRY(const JsonValue object, take_type(keys, target));
  RQ_CHECK(refuse_unknown_keys(object, "sub.", sub_keys(type)));
  ConfigObject sub(object, "sub.");
  if (type == "file") {
    RQ_TRY(std::string dir, sub.needed_text("dir"));
    RQ_CHECK(check_absolute("sub.dir", dir));
    while (dir.size() > 1 && dir.ends_with('/')) dir.pop_back();
    target.options.emplace("dir", std::move(dir));
    RQ_TRY(target.name, sub.text("name"));
    if (target.name.empty()) return target;
  } else {
    RQ_CHECK(take_object_store(sub, target));
  }
  const Result<std::string> normal = normal_name(target.name);
  if (!normal || std::ranges::any_of(*normal, [](unsigned char c) { return c < ' '; }))
    return sub.wrong(type == "s3" ? "path" : "name", R"(a prefix such as "history/prod", not a URL and without "..")");
  target.name = *normal;
  if (target.name.ends_with('/')) target.name.pop_back();
  return target;
}

// A bare number would count as nanoseconds, or be meant as a number of files as in -auto-backup.
Result<nanoseconds> take_history_duration(ConfigObject& keys, std::string_view key, nanoseconds standard,
                                          nanoseconds least, nanoseconds most, std::string_view wanted) {
  const JsonValue value = keys.find(key);
  if (!value) return standard;
  const std::optional<nanoseconds> parsed = value.is_string() ? parse_duration(value.text()) : std::nullopt;
  if (!parsed || *parsed < least || *parsed > most) return keys.wrong(key, wanted);
  return *parsed;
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
  JsonDocument document;
  RQ_CHECK(parse(file, environment, document, out.remarks));
  ConfigObject keys(document, "");
  RQ_CHECK(check_version(keys));
  RQ_TRY(const std::optional<nanoseconds> interval, keys.duration("interval"));
  if (!interval) return fail(Errc::BadRequest, "interval is missing");
  if (interval->count() <= 0) return fail(Errc::BadRequest, "invalid interval");
  out.interval = *interval;
  RQ_TRY(out.target, take_target(keys, out.remarks));
  RQ_TRY(out.target.shared, take_shared(keys));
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
  JsonDocument document;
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

std::string HistoryConfig::location() const {
  const std::string below = database.empty() ? "" : "/" + std::string(kDatabasesDirectory) + "/" + database;
  if (target.type != "file") return target.shown(target.name + below);
  const std::string& dir = target.options.at("dir");
  if (target.name.empty()) return dir + below;
  return dir + (dir.ends_with('/') ? "" : "/") + target.name + below;
}

Result<HistoryConfig> parse_history_config(std::string_view file, const Environment& environment) {
  using namespace std::chrono_literals;
  HistoryConfig out;
  JsonDocument document;
  if (Result<> parsed = parse(file, environment, document, out.remarks); !parsed) {
    if (document.error()) parsed.error().detail.insert(0, "invalid JSON: ");
    for (const std::string& unset : out.remarks) parsed.error().detail += "; " + unset;
    return fail(parsed.error());
  }
  RQ_CHECK(refuse_unknown_keys(document, "", {"version", "type", "sub", "interval", "keep", "key_file", "shared"}));
  RQ_CHECK(check_history_variables(file, environment));
  ConfigObject keys(document, "");
  RQ_CHECK(take_version(keys));
  RQ_TRY(out.target, take_history_target(keys));
  RQ_TRY(out.target.shared, take_shared(keys));
  RQ_TRY(out.interval, take_history_duration(keys, "interval", out.interval, 10ms, 1h,
                                             R"(a duration with a unit from "10ms" to "1h", such as "1s")"));
  // The upper limit keeps the sum of a time and `keep` within 64 bits of nanoseconds.
  RQ_TRY(out.keep, take_history_duration(keys, "keep", out.keep, 1s, std::chrono::days(36500),
                                         R"(a duration with a unit from "1s" to "36500d", such as "30d")"));
  RQ_TRY(out.key_file, keys.text("key_file"));
  if (keys.find("key_file")) RQ_CHECK(check_absolute("key_file", out.key_file));
  if (out.key_file.empty()) remark_on_endpoint(out.target, out.remarks);
  return out;
}

}  // namespace rq::archive
