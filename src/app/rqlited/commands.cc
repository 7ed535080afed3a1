#include "app/rqlited/commands.h"

#include <unistd.h>

#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "config/go_flags.h"

namespace rq::app {
namespace {

struct Command {
  std::string_view name;
  int (*run)(int argc, char** argv);
};
constexpr Command kCommands[] = {
    {"doctor", doctor},
    {"history", history_command},
    {"import", import_command},
    {"init", init_command},
    {"recover", recover},
};

// Only a hint, because a new data directory may have any name.
void suggest_command(const std::string& word) {
  if (word.starts_with('-') || word.find('/') != std::string::npos || ::access(word.c_str(), F_OK) == 0) return;
  constexpr std::string_view kOfShell =
      " activity backup cluster databases dump leader nodes ready rebuild restore rewind slow status users ";
  std::vector<std::string_view> names{"help", "version"};  // config::parse() runs these
  for (const Command& command : kCommands) names.push_back(command.name);
  const bool of_shell = kOfShell.find(" " + word + " ") != std::string_view::npos;
  const std::string meant = of_shell ? "." + word : config::nearest_name(word, names);
  if (meant.empty() || meant == word) return;
  std::fprintf(stderr, "%s is not a command, so it names a new data directory; did you mean \"%s %s\"?\n",
               config::go_quoted(word).c_str(), of_shell ? "rqlite -e" : "rqlited", meant.c_str());
}

}  // namespace

std::optional<int> run_command(int argc, char** argv) {
  if (argc < 2) return std::nullopt;
  // Earlier releases took this for a data directory, and such a node must still start.
  if (argc == 2 && std::string_view(argv[1]) == "history" && ::access("history/node.json", F_OK) == 0)
    return std::nullopt;
  if (argc == 2 && std::string_view(argv[1]) == "init" && ::access("init/.", F_OK) == 0) return std::nullopt;
  for (const Command& command : kCommands)
    if (argv[1] == command.name) return command.run(argc - 1, argv + 1);
  suggest_command(argv[1]);
  return std::nullopt;
}

}  // namespace rq::app
