#include "app/rqlite/profile.h"

#include <filesystem>

#include "base/json_writer.h"
#include "connect/profile.h"

namespace rq::app {

Result<std::vector<std::string>> profile_arguments(const std::string& path, const shell::Options& given) {
  RQ_TRY(connect::Profile values, connect::read_profile(path));
  if (given.host_given) values.erase("alternatives");  // the command is meant for that node
  if (given.database) {
    values.erase("database");
    shell::take_database(values["prefix"]);
  }
  std::vector<std::string> arguments;
  for (const auto& [key, value] : values)
    if (!value.empty()) arguments.insert(arguments.end(), {"--" + key, value});
  return arguments;
}

std::string profile_directory(const std::string& path) {
  std::error_code not_a_file;
  const std::filesystem::path file = std::filesystem::canonical(path, not_a_file);
  return std::filesystem::is_regular_file(file, not_a_file) ? file.parent_path().string() : "";
}

std::string profile_text(const shell::Options& options, const std::string& directory) {
  std::string text = "# Written by .app add, for `rqlite --profile`.\nport = " + std::to_string(options.port) + "\n";
  const auto add = [&](const std::string& key, const std::string& value) {
    if (!value.empty()) text += key + " = " + json_string(value) + "\n";
  };
  const auto add_path = [&](const std::string& key, const std::string& path) {
    std::error_code ignored;
    const std::filesystem::path whole = std::filesystem::absolute(path, ignored);
    const bool is_beside = std::filesystem::equivalent(whole.parent_path(), directory, ignored);
    add(key, is_beside ? whole.filename() : whole);  // so that the directory can be moved
  };
  add("scheme", options.scheme);
  add("host", options.host);
  add("alternatives", options.alternatives);
  add("prefix", options.prefix == "/" ? "" : options.prefix);
  add_path("ca-cert", options.ca_cert);
  add_path("client-cert", options.client_cert);
  add_path("client-key", options.client_key);
  const std::size_t colon = options.user.find(':');
  add("user", options.user.substr(0, colon));
  if (colon != std::string::npos) add("password", options.user.substr(colon + 1));
  return text;
}

}  // namespace rq::app
