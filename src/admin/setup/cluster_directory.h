// ClusterDirectory: what `rqlited init` does to the directory with a cluster's configuration (docs/setup.md). It uses
// no network. The files are its only state, so people may edit them.
//
// One thread. An operation that fails changes nothing, except as setup/file_set.h says.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "config/go_flags.h"
#include "setup/file_set.h"
#include "setup/hosts.h"
#include "setup/templates.h"
#include "tls/issuer.h"

namespace rq::setup {

struct Node {
  std::string name;  // of its directory
  Host host;
  config::Options options;  // from its file; the defaults if that is still to be written
};
using Nodes = std::vector<Node>;

struct History {
  std::string file;       // the content
  std::string directory;  // of the archive; empty for an object store
};

// The result of an operation.
struct Change {
  Nodes nodes;           // all
  std::string password;  // of a new user
  std::string added;     // the name of a new or replaced node
};

class ClusterDirectory {
 public:
  // `more_flags` is that of config::Invocation.
  ClusterDirectory(std::filesystem::path path, WallTime now, std::function<void(config::FlagSet&)> more_flags)
      : path_(std::move(path)), now_(now), more_flags_(std::move(more_flags)), files_(path_) {}

  // Call one of these, once.
  Result<Change> create(const std::vector<Host>& hosts, const std::optional<History>& history);  // the user is `app`
  Result<Change> add_node(const Host& host, const std::string& replaced);  // `replaced` may be empty
  Result<Change> renew_certificates();
  Result<Change> add_user(const std::string& name, const std::vector<std::string>& permissions);
  Result<Change> remove_user(const std::string& name);

 private:
  [[nodiscard]] Result<std::string> read(const std::string& name) const;
  [[nodiscard]] Result<Node> read_node(const std::string& name) const;
  [[nodiscard]] Result<Nodes> read_nodes() const;
  [[nodiscard]] Result<std::string> read_users(const Nodes& nodes) const;
  [[nodiscard]] Result<tls::Issuer> read_issuer() const;
  Result<> issue_certificate(const tls::Issuer& issuer, const Node& node);
  Result<> copy_files(const std::string& from, const std::string& to);
  Result<> update(const std::string& name, const std::string& source, const Values& values);
  Result<> update_if_present(const std::string& name, const Values& values);
  Result<Change> commit_users(const std::string& users, Change change);

  const std::filesystem::path path_;
  const WallTime now_;
  const std::function<void(config::FlagSet&)> more_flags_;
  FileSet files_;
};

}  // namespace rq::setup
