#include "app/rqlited/config_directory.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "setup/templates.h"

namespace rq::app {
namespace {

void export_directory_of(std::string_view file) {
  std::error_code failed;
  const std::filesystem::path directory = std::filesystem::absolute(file, failed).parent_path();
  if (!failed) ::setenv(setup::kConfigDirectoryVariable, directory.c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
}

}  // namespace

std::string given_path(const config::Options& options, std::string_view flag) {
  const auto found = std::ranges::find(options.given, flag, &config::GivenSetting::name);
  return found == options.given.end() ? "" : found->value.value_or("");
}

void set_config_directory(const config::Options& options) {
  const std::string own = given_path(options, "history");
  export_directory_of(own.empty() ? given_path(options, "history-restore-from") : own);
}

void set_config_directory(const std::vector<std::string_view>& arguments) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::string_view word = arguments[i].substr(arguments[i].starts_with("--") ? 1 : 0);
    if (word == "-config" && i + 1 < arguments.size()) export_directory_of(arguments[i + 1]);
    if (word.starts_with("-config=")) export_directory_of(word.substr(word.find('=') + 1));
  }
}

}  // namespace rq::app
