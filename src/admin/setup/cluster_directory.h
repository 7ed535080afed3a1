// ClusterDirectory: the files of a cluster's configuration (docs/operate/setup.md), and one change to them. The files
// are the only state, so people may edit them.
//
// One thread. Nothing is written before commit(), which is as atomic as setup/file_set.h says.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "config/go_flags.h"
#include "setup/file_set.h"
#include "setup/hosts.h"
#include "setup/templates.h"

namespace rq::setup {

struct Node {
  std::string name;  // of its directory
  Host host;
  config::Options options;  // from its file, or from the one that it will be a copy of
};
using Nodes = std::vector<Node>;
std::vector<Host> hosts_of(const Nodes& nodes);

class ClusterDirectory {
 public:
  // `more_flags` is that of config::Invocation.
  ClusterDirectory(std::filesystem::path path, WallTime now, std::function<void(config::FlagSet&)> more_flags)
      : path_(std::move(path)), now_(now), more_flags_(std::move(more_flags)), files_(path_) {}

  [[nodiscard]] const std::filesystem::path& path() const { return path_; }
  [[nodiscard]] WallTime now() const { return now_; }

  // These see the pending change. In the last, a missing file is empty.
  [[nodiscard]] Result<std::string> read(const std::string& name) const;
  [[nodiscard]] Result<std::string> read_users(const Nodes& nodes) const;
  [[nodiscard]] Result<std::string> text_if_present(const std::string& name) const;
  // These do not.
  [[nodiscard]] Result<bool> has(const std::string& name) const;
  [[nodiscard]] Result<std::vector<std::string>> list(const std::string& name) const;  // empty if it is missing
  [[nodiscard]] Result<Nodes> read_nodes() const;                                      // at least one
  [[nodiscard]] Result<std::string> unused_node_name(const Nodes& nodes) const;

  void put(const std::string& name, std::string content);
  void put_users(const Nodes& nodes, const std::string& users);
  void remove(const std::string& name) { files_.remove(name); }
  Result<> append(const std::string& name, const std::string& lines);
  Result<> copy_files(const std::string& from, const std::string& to);
  Result<> update(const std::string& name, const Values& values);
  Result<> update_if_present(const std::string& name, const Values& values);  // it may be where it is used instead

  // Also records the change in each node's `revisions` (docs/design/0030-cluster-setup.md#revisions).
  Result<> commit(const Nodes& nodes, const std::string& description);

 private:
  [[nodiscard]] Result<Node> read_node(const std::string& name) const;
  [[nodiscard]] Result<std::string> base_line(const std::string& node, const std::string& file) const;

  const std::filesystem::path path_;
  const WallTime now_;
  const std::function<void(config::FlagSet&)> more_flags_;
  FileSet files_;
};

}  // namespace rq::setup
