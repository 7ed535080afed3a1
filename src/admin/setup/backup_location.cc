#include "setup/backup_location.h"

#include <algorithm>
#include <filesystem>
#include <vector>

#include "base/letters.h"
#include "base/strings.h"

namespace rq::setup {
namespace {

constexpr const char* kForms =
    "write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azure://ACCOUNT/CONTAINER/PREFIX, or "
    "the absolute path at which the machines mount a directory, such as /mnt/backups";

std::unexpected<Error> invalid(const std::string& why) { return fail(Errc::BadRequest, "invalid -backup: " + why); }

bool is_name(std::string_view text) {
  return !text.empty() &&
         lower_case(text).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") == std::string::npos;
}

Result<BackupLocation> directory_at(const std::string& path) {
  if (!path.starts_with('/')) return invalid(std::string("it is neither a URL nor an absolute path; ") + kForms);
  const std::string normal = std::filesystem::path(path).lexically_normal();
  return BackupLocation{"file", {{"dir", "/" + std::string(trimmed(normal, "/"))}}};
}

Result<> take_parameters(std::string_view query, BackupLocation& location) {
  while (!query.empty()) {
    const std::string key(take_until(query, '='));
    RQ_TRY(const std::string value, percent_decode(take_until(query, '&')));
    const bool is_for_s3 = key == "region" || (key == "force_path_style" && (value == "true" || value == "false"));
    const bool is_known = key == "endpoint" || (location.type == "s3" && is_for_s3);
    if (!is_known || value.empty() || !location.sub.emplace(key, value).second)
      return invalid(
          "the parameters are endpoint=URL and, for S3, region=NAME and force_path_style=true or false, "
          "each at most once; credentials come from the environment");
  }
  return {};
}

// A key of "sub", and the standard variables for it in the order of their precedence.
struct Source {
  std::string type, key;
  std::vector<const char*> variables;
  bool is_credential = false;
};

const std::vector<Source>& sources() {
  static const std::vector<Source> kSources = {
      {"s3", "region", {"AWS_REGION", "AWS_DEFAULT_REGION"}},
      {"s3", "endpoint", {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}},
      {"s3", "force_path_style", {}},
      {"s3", "access_key_id", {"AWS_ACCESS_KEY_ID"}, true},
      {"s3", "secret_access_key", {"AWS_SECRET_ACCESS_KEY"}, true},
      {"gcs", "endpoint", {}},
      {"gcs", "credentials_path", {"GOOGLE_APPLICATION_CREDENTIALS"}, true},
      {"azure", "endpoint", {}},
      {"azure", "access_key", {"AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY"}, true}};
  return kSources;
}

// The nodes would start with these mistakes, but could not archive.
Result<> complete_s3(StorageKeys& sub, bool took_keys, const std::function<bool(const char*)>& is_set) {
  if (is_set("AWS_ACCESS_KEY_ID") != is_set("AWS_SECRET_ACCESS_KEY"))
    return fail(Errc::BadRequest, "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither");
  if (took_keys && is_set("AWS_SESSION_TOKEN"))
    return fail(Errc::BadRequest,
                "AWS_SESSION_TOKEN is set, so the keys expire and the backups would stop; use "
                "permanent keys, or unset the keys to use the machines' own role");
  if (sub.contains("endpoint")) {
    sub.emplace("region", "us-east-1");
    sub.emplace("force_path_style", "true");  // few servers have a host name and a certificate for each bucket
  }
  if (!is_name(sub["region"]))
    return invalid("S3 needs the bucket's region; append ?region=NAME, such as eu-central-1, or set AWS_REGION");
  return {};
}

}  // namespace

Result<BackupLocation> parse_backup_location(std::string_view text) {
  text = trimmed(text);
  if (text.starts_with('/') || text.find(':') == std::string_view::npos) return directory_at(std::string(text));
  const std::string scheme = lower_case(take_until(text, ':'));
  const bool has_host = text.starts_with("//");
  if (has_host) text.remove_prefix(2);
  if (scheme == "file") {
    RQ_TRY(const std::string path, percent_decode(text.substr(has_host && text.starts_with("localhost/") ? 9 : 0)));
    return directory_at(path);
  }
  if (scheme == "http" || scheme == "https")
    return invalid("for a service that is compatible with S3, write 's3://BUCKET/PREFIX?endpoint=URL'");
  if (!has_host || (scheme != "s3" && scheme != "gs" && scheme != "gcs" && scheme != "azure"))
    return invalid(std::string("unknown kind of location; ") + kForms);

  BackupLocation location{.type = scheme == "gs" ? "gcs" : scheme};
  const std::string place(take_until(text, '?'));
  std::string_view rest = place;
  for (const char* const key : scheme == "azure" ? std::vector{"account", "container"} : std::vector{"bucket"}) {
    location.sub[key] = take_until(rest, '/');
    if (!is_name(location.sub[key]))
      return invalid(std::string("the name of the ") + key +
                     " is missing or invalid; a server goes into ?endpoint=URL, and credentials into the environment");
  }
  rest = trimmed(rest, "/");
  location.sub[scheme == "s3" ? "path" : "name"] = rest.empty() ? "history" : rest;
  RQ_CHECK(take_parameters(text, location));
  return location;
}

Result<std::string> complete_location(BackupLocation& location, const std::function<const char*(const char*)>& variable,
                                      const StorageKeys& stored) {
  if (location.type == "file") return "";
  const auto is_set = [&variable](const char* name) { return variable(name) != nullptr && *variable(name) != '\0'; };
  std::vector<std::string> taken, wanted;
  bool has_credentials = false;
  for (const Source& source : sources()) {
    if (source.type != location.type) continue;
    const auto name = std::ranges::find_if(source.variables, is_set);
    if (name != source.variables.end()) location.sub.emplace(source.key, variable(*name));
    if (stored.contains(source.key)) location.sub.emplace(source.key, stored.at(source.key));
    if (!source.is_credential) continue;
    has_credentials = location.sub.contains(source.key);
    wanted.emplace_back(source.variables.front());
    if (name != source.variables.end()) taken.emplace_back(*name);
  }
  if (const auto endpoint = location.sub.find("endpoint"); endpoint != location.sub.end()) {
    const std::string& url = endpoint->second;
    const bool has_other_scheme = url.find("://") != std::string::npos && !url.starts_with("http://") &&
                                  !url.starts_with("https://");
    if (has_other_scheme || url.find_first_of("@?") != std::string::npos)
      return invalid("write the endpoint as https://HOST or http://HOST:PORT, and separate parameters by &");
  }
  std::string line;
  if (location.type == "s3") {
    RQ_CHECK(complete_s3(location.sub, !taken.empty(), is_set));
    line = "The region is " + location.sub["region"] + ". ";
  }
  if (!taken.empty()) return line + "The nodes' files have the credentials from " + joined(taken, " and ") + ".\n";
  if (has_credentials) return line + "The nodes keep their stored credentials.\n";
  return line + "No credentials were taken, so each machine uses its own role.\nIf the machines have none, set " +
         joined(wanted, " and ") + ", and repeat -backup without -hosts.\n";
}

bool is_hidden_from_service(const std::string& directory) {
  const auto hidden = {"/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"};
  return std::ranges::any_of(hidden, [&directory](const char* top) { return (directory + "/").starts_with(top); });
}

}  // namespace rq::setup
