// What `rqlited init` does to a cluster's directory (docs/operate/setup.md). No network is used. Each operation
// prepares its change, which the caller commits. Errors: Errc::BadRequest with the remedy, and those of reading files.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "setup/cluster_directory.h"
#include "setup/node_certificates.h"

namespace rq::setup {

// The secrets that are being replaced in three steps: accept the new ones, use them, refuse the old ones.
struct Rotation {
  bool authority = false, join_password = false;
  int step = 0;  // the last one that was written; 0: there is no rotation
};

struct Change {
  Nodes nodes;           // all
  std::string password;  // of a new user
  std::string added;     // the name of a new or replaced node
  bool revoked = false;  // the key of a replaced or removed node
  Rotation rotation;
};

struct NewNode {
  Host host;
  std::string replaced;  // may be empty
  bool is_read_replica = false;
  NameChanges names;
};

struct Archive {
  std::map<std::string, std::string> files;  // history.json and the keys that it names, with their content
  std::string directory;                     // empty for an object store
};

// In operations.cc.
Result<Change> create(ClusterDirectory& directory, const std::vector<Host>& hosts, const NameChanges& names);
// From only the nodes' directories. It replaces `admin` with a new user, and begins a rotation of all secrets.
Result<Change> recreate(ClusterDirectory& directory);
Result<> set_archive(ClusterDirectory& directory, const Nodes& nodes, const Archive& archive);
Result<Change> add_node(ClusterDirectory& directory, const NewNode& wanted);
Result<Change> remove_node(ClusterDirectory& directory, const std::string& name);
Result<Change> add_user(ClusterDirectory& directory, const std::string& name,
                        const std::vector<std::string>& permissions);
Result<Change> remove_user(ClusterDirectory& directory, const std::string& name);

// In rotation.cc.
Result<Change> renew_certificates(ClusterDirectory& directory, const NameChanges& names);
Result<Change> begin_rotation(ClusterDirectory& directory, Rotation rotation);
// The next step of a rotation, or else the revocation of the certificates that renewals have superseded.
Result<Change> continue_rotation(ClusterDirectory& directory);
Result<> check_no_rotation(const ClusterDirectory& directory);

}  // namespace rq::setup
