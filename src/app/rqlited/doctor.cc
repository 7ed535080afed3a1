// rqlited doctor [flags] DIR: what the machine and the network lack for a node with these flags, and what to do about
// it. Exit code 0: nothing is bad; 1: something is; 2: wrong flags.
#include "app/rqlited/parts.h"
#include "ops/doctor.h"

#include <cstdio>
#include <cstdlib>

#include "app/rqlited/commands.h"
#include "app/rqlited/discovery.h"
#include "app/rqlited/version.h"
#include "base/log.h"
#include "config/flags.h"
#include "io/posix_disk.h"
#include "ops/directory_check.h"

namespace rq::app {
namespace {

// RQLITE_USER and RQLITE_PASSWORD mean what they mean to the shell.
ops::Access access_from_environment() {
  const auto value_of = [](const char* name) {
    const char* value = std::getenv(name);
    return std::string(value == nullptr ? "" : value);
  };
  std::string user = value_of("RQLITE_USER");
  if (!user.empty() && user.find(':') == std::string::npos) user += ":" + value_of("RQLITE_PASSWORD");
  return {.user = user, .client_cert = value_of("RQLITE_CLIENT_CERT"), .client_key = value_of("RQLITE_CLIENT_KEY")};
}

}  // namespace

int doctor(int argc, char** argv) {
  const std::vector<std::unique_ptr<Part>> parts = make_parts();
  const auto declare = [&parts](config::FlagSet& flags) {
    for (const auto& part : parts) part->flags(flags);
  };
  const auto parsed = config::parse({.command = config::Invocation::Command::Doctor,
                                     .arguments = {argv + 1, argv + argc},
                                     .environment = config::process_environment(),
                                     .version_line = version_line(),
                                     .more = declare});
  if (const auto* exit = std::get_if<config::Exit>(&parsed)) {
    std::fputs(exit->text.c_str(), stderr);
    return exit->code;
  }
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
  log::set_level(log::Level::Warn);
  const auto& settings = std::get<config::Settings>(parsed);
  const config::Options& options = settings.options;
  for (const std::string& line : settings.origins) tell({ops::Finding::Level::Ok, "configuration", line});
  for (const std::string& line : settings.warnings) tell({ops::Finding::Level::Warning, "configuration", line});
  const bool running = ops::examine(options, access_from_environment(), disk, clock, tell);
  for (const ops::Finding& finding : ops::check_directory(disk, options.data_dir, running)) tell(finding);
  if (const std::optional<ops::Finding> finding = look_at_discovery(options, disk, clock)) tell(*finding);
  std::printf("%d %s, %d %s%s\n", bad, bad == 1 ? "problem" : "problems", warnings,
              warnings == 1 ? "warning" : "warnings", skipped.c_str());
  return bad > 0 ? 1 : 0;
}

}  // namespace rq::app
