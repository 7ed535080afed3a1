#include "app/rqlited/commands.h"

#include <unistd.h>

#include <string_view>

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

}  // namespace

std::optional<int> run_command(int argc, char** argv) {
  if (argc < 2) return std::nullopt;
  // Earlier releases took this for a data directory, and such a node must still start.
  if (argc == 2 && std::string_view(argv[1]) == "history" && ::access("history/node.json", F_OK) == 0)
    return std::nullopt;
  if (argc == 2 && std::string_view(argv[1]) == "init" && ::access("init/.", F_OK) == 0) return std::nullopt;
  for (const Command& command : kCommands)
    if (argv[1] == command.name) return command.run(argc - 1, argv + 1);
  return std::nullopt;
}

}  // namespace rq::app
