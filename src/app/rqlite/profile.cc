#include "app/rqlite/profile.h"

#include <filesystem>
#include <map>

#include "config/sources.h"

namespace rq::app {

Result<std::vector<std::string>> profile_arguments(const std::string& path, const shell::Options& given) {
  std::map<std::string, std::string> values;
  std::string password;
  config::FlagSet keys("rqlite", {});
  for (const char* const key : {"scheme", "host", "port", "prefix", "user", "database"})
    keys.text(key, values[key], {});
  for (const char* const key : {"ca-cert", "client-cert", "client-key"}) keys.path(key, values[key], {});
  keys.list("alternatives", values["alternatives"], {});
  keys.text("password", password, {});
  RQ_TRY(const std::string text, config::read_config_file(path));
  std::error_code not_a_file;  // relative paths begin at the target of a symbolic link
  const bool is_link = std::filesystem::is_symlink(path, not_a_file) &&
                       std::filesystem::is_regular_file(path, not_a_file);
  RQ_CHECK(config::apply_file(keys, is_link ? std::filesystem::canonical(path, not_a_file).string() : path, text));
  if (values["host"].empty()) return fail(Errc::BadRequest, path + " must set host");
  if (given.host_given) values.erase("alternatives");  // the command is meant for that node
  if (given.database) {
    values.erase("database");
    shell::take_database(values["prefix"]);
  }
  if (keys.given("password")) {
    if (values["user"].empty() || values["user"].find(':') != std::string::npos)
      return fail(Errc::BadRequest, path + ": with password, set user to a name without a colon");
    values["user"] += ":" + password;
  }
  std::vector<std::string> arguments;
  for (const auto& [key, value] : values)
    if (!value.empty()) arguments.insert(arguments.end(), {"--" + key, value});
  return arguments;
}

}  // namespace rq::app
