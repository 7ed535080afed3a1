#include "ops/running_node.h"

#include <fstream>

#include "base/strings.h"

namespace rq::ops {
namespace {

namespace fs = std::filesystem;

// Empty if it cannot be read; processes come and go.
std::vector<fs::path> entries_of(const fs::path& directory) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error))
    entries.push_back(at->path());
  return entries;
}

std::vector<std::string> nul_separated(const fs::path& file) {
  std::vector<std::string> items;
  std::ifstream in(file);
  for (std::string item; std::getline(in, item, '\0');) items.push_back(item);
  return items;
}

RunningNode describe_process(const fs::path& process) {
  RunningNode node{
      .pid = process.filename(), .arguments = nul_separated(process / "cmdline"), .working_directory = process / "cwd"};
  if (!node.arguments.empty()) node.arguments.erase(node.arguments.begin());
  for (const std::string& entry : nul_separated(process / "environ"))
    if (const std::size_t equals = entry.find('='); equals != std::string::npos)
      node.environment.emplace(entry.substr(0, equals), entry.substr(equals + 1));
  return node;
}

}  // namespace

std::optional<RunningNode> find_running_node(const std::string& data_dir) {
  std::error_code error;
  const fs::path lock = fs::canonical(data_dir + "/lock", error);
  if (error) return std::nullopt;
  for (const fs::path& process : entries_of("/proc")) {
    if (!to_number<int>(process.filename().string())) continue;
    // The same path can be another file in another container.
    for (const fs::path& descriptor : entries_of(process / "fd"))
      if (fs::read_symlink(descriptor, error) == lock && fs::equivalent(descriptor, lock, error))
        return describe_process(process);
  }
  return std::nullopt;
}

}  // namespace rq::ops
