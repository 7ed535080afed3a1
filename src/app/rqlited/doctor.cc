// rqlited doctor [flags] DIR: what the machine and the network lack for a node with these flags, and what to do about
// it. Exit code 0: nothing is bad; 1: something is; 2: wrong flags.
#include "app/rqlited/parts.h"
#include "ops/doctor.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "app/rqlited/commands.h"
#include "app/rqlited/discovery.h"
#include "app/rqlited/doctor_files.h"
#include "app/rqlited/version.h"
#include "base/log.h"
#include "config/flags.h"
#include "connect/profile.h"
#include "io/posix_disk.h"
#include "ops/directory_check.h"
#include "ops/running_node.h"

namespace rq::app {
namespace {

// A profile, RQLITE_USER and RQLITE_PASSWORD mean what they mean to the shell.
Result<ops::Access> access_of(const std::string& path) {
  RQ_TRY(connect::Profile profile, path.empty() ? connect::Profile() : connect::read_profile(path));
  const auto value_of = [&profile](const char* key, const char* variable) {
    const char* value = std::getenv(variable);
    return profile[key].empty() && value != nullptr ? value : profile[key];
  };
  std::string user = value_of("user", "RQLITE_USER");
  if (!user.empty() && user.find(':') == std::string::npos) user += ":" + value_of("password", "RQLITE_PASSWORD");
  return ops::Access{user, value_of("client-cert", "RQLITE_CLIENT_CERT"), value_of("client-key", "RQLITE_CLIENT_KEY")};
}

// The settings of the node that runs on the directory, if there is one. Changes to its working directory.
std::optional<config::Settings> settings_of_running_node(config::Invocation invocation, const std::string& data_dir) {
  std::optional<ops::RunningNode> node = ops::find_running_node(data_dir);
  std::error_code failed;
  if (node) std::filesystem::current_path(node->working_directory, failed);
  if (!node || failed) return std::nullopt;
  node->environment.erase(config::kSavedFileVariable);
  invocation.arguments = std::move(node->arguments);
  invocation.environment.merge(node->environment);
  auto parsed = config::parse(invocation);
  config::Settings* const settings = std::get_if<config::Settings>(&parsed);
  if (settings == nullptr) return std::nullopt;
  settings->origins.insert(settings->origins.begin(), "settings of the running node, process " + node->pid);
  return std::move(*settings);
}

// The service has variables that `sudo -u rqlite` lacks. Root does not take them from a less privileged process.
config::Environment variables_of_running_node(const std::string& data_dir) {
  const std::optional<ops::RunningNode> node = ops::find_running_node(data_dir);
  struct stat process {};
  const bool is_own = node && ::stat(("/proc/" + node->pid).c_str(), &process) == 0 && process.st_uid == ::geteuid();
  return is_own ? node->environment : config::Environment();
}

}  // namespace

int doctor(int argc, char** argv) {
  const std::vector<std::unique_ptr<Part>> parts = make_parts();
  bool config_only = false;
  std::string profile;
  const auto declare = [&](config::FlagSet& flags) {
    flags_of(parts)(flags);
    flags.boolean("config-only", config_only, "Check only the settings and the files that they name");
    flags.text("profile", profile, "Log in with this profile of the shell, or this URL of a driver");
  };
  const config::Invocation invocation{.command = config::Invocation::Command::Doctor,
                                      .arguments = {argv + 1, argv + argc},
                                      .environment = config::process_environment(),
                                      .version_line = version_and_release(),
                                      .more = declare};
  const auto parsed = config::parse(invocation);
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
  const Result<ops::Access> access = access_of(profile);
  if (!access) return std::fputs((access.error().text() + "\n").c_str(), stderr), 2;
  io::PosixDisk disk;
  const SystemClock clock;
  int bad = 0, warnings = 0;
  std::string skipped;  // the end of the summary
  const auto tell = [&](const ops::Finding& finding) {
    bad += finding.level == ops::Finding::Level::Bad ? 1 : 0;
    warnings += finding.level == ops::Finding::Level::Warning ? 1 : 0;
    if (finding.skipped && skipped.empty()) skipped = "; some cluster checks were skipped: " + finding.advice;
    std::fputs(ops::finding_text(finding).c_str(), stdout);
    std::fflush(stdout);
  };
  log::set_level(log::Level::Error);  // the modules would log their remarks
  config::Settings settings = std::get<config::Settings>(parsed);
  const bool only_directory = argc == 2 || (argc == 4 && std::string_view(argv[1]).ends_with("-profile")) ||
                              (argc == 3 && std::string_view(argv[1]).ends_with("-profile=" + profile));
  if (only_directory && argv[argc - 1][0] != '-' && !invocation.environment.contains("RQLITED_CONFIG"))
    settings = settings_of_running_node(invocation, settings.options.data_dir).value_or(settings);
  const config::Options& options = settings.options;
  for (const std::string& line : settings.origins) tell({ops::Finding::Level::Ok, "configuration", line});
  for (const std::string& line : settings.warnings) tell({ops::Finding::Level::Warning, "configuration", line});
  const config::Environment of_node = config_only ? config::Environment() : variables_of_running_node(options.data_dir);
  for (const ops::Finding& finding : check_module_files(options, parts, of_node, disk)) tell(finding);
  log::set_level(log::Level::Warn);
  bool running = false;
  if (config_only) {
    ops::examine_configuration(options, disk, clock, tell);
    if (const auto discovery = Discovery::create(options, disk, clock); !discovery)
      tell({ops::Finding::Level::Bad, "discovery", discovery.error().text(), "correct -disco-config"});
  } else {
    running = ops::examine(options, *access, disk, clock, tell);
    for (const ops::Finding& finding : ops::check_directory(disk, options.data_dir, running)) tell(finding);
    if (const std::optional<ops::Finding> finding = look_at_discovery(options, disk, clock)) tell(*finding);
  }
  if (!running && bad == 0)  // the checks above explain a wrong certificate better
    for (const ops::Finding& finding : check_tls_and_extensions(options, disk)) tell(finding);
  std::printf("%d %s, %d %s%s\n", bad, bad == 1 ? "problem" : "problems", warnings,
              warnings == 1 ? "warning" : "warnings", skipped.c_str());
  return bad > 0 ? 1 : 0;
}

}  // namespace rq::app
