// How the node that runs on a data directory was started, according to /proc.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "config/sources.h"

namespace rq::ops {

struct RunningNode {
  std::string pid;
  std::vector<std::string> arguments;  // without the program
  config::Environment environment;
  std::filesystem::path working_directory;
};

// nullopt unless a process that this user may inspect has the directory's lock file open.
std::optional<RunningNode> find_running_node(const std::string& data_dir);

}  // namespace rq::ops
