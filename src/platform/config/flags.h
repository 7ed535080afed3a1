// A node's settings, from the command line, the environment and a configuration file (docs/reference/configuration.md).
// Validation has rqlite v10's order and messages (docs/reference/commands.md#refused-flags).
#pragma once

#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "config/go_flags.h"
#include "config/options.h"
#include "config/sources.h"

namespace rq::config {

// If this variable is set, its value is used as the content of the configuration file. A node sets it to
// Settings::file_text, so that it keeps its settings when it re-executes itself, whatever has happened to the file.
inline constexpr const char* kSavedFileVariable = "RQLITED_SAVED_CONFIG";

struct Invocation {
  enum class Command { Server, Doctor, Recover };  // Recover needs only data_dir, so nothing is validated
  Command command = Command::Server;
  std::vector<std::string> arguments;  // without the name of the program or command
  Environment environment;
  std::string version_line;
  std::function<void(FlagSet&)> more;  // declares the flags whose values aren't in Options; may be empty
};

struct Settings {
  Options options;
  std::string file_text;  // of the configuration file, as UTF-8
  // Lines for the log. They name settings but never show values, which may be secret.
  std::vector<std::string> origins, warnings;
};

// Reads the configuration file. Other files are only checked for read permission.
std::variant<Settings, Exit> parse(const Invocation& invocation);

}  // namespace rq::config
