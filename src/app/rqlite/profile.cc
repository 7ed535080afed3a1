#include "app/rqlite/profile.h"

#include <map>

#include "config/sources.h"

namespace rq::app {

Result<std::vector<std::string>> profile_arguments(const std::string& path) {
  std::map<std::string, std::string> values;
  std::string password;
  config::FlagSet keys("rqlite", {});
  for (const char* const key : {"scheme", "host", "port", "prefix", "user", "database"})
    keys.text(key, values[key], {});
  for (const char* const key : {"ca-cert", "client-cert", "client-key"}) keys.path(key, values[key], {});
  keys.list("alternatives", values["alternatives"], {});
  keys.text("password", password, {});
  RQ_TRY(const std::string text, config::read_config_file(path));
  RQ_CHECK(config::apply_file(keys, path, text));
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
