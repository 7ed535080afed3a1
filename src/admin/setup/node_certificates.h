// The certificates in a cluster's directory: their names, their issuing and their revocation. One thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "setup/cluster_directory.h"
#include "tls/issuer.h"

namespace rq::setup {

// It holds a revocation list for each node, which the nodes get when none of them uses those certificates any more.
inline constexpr const char* kSupersededDirectory = "superseded";

using Names = std::set<std::string>;  // as tls::alternative_name() writes them
// Comma-separated lists of NAME, for all nodes, or ID=NAME.
struct NameChanges {
  std::string added, dropped;
};

Result<tls::Issuer> open_authority(const ClusterDirectory& directory);
// Replaces ca.key, and appends its certificate to every ca.pem.
Result<tls::Issuer> add_authority(ClusterDirectory& directory, const Nodes& nodes);

Result<Names> names_of(const ClusterDirectory& directory, const Node& node);  // none if it has no certificate
Result<Names> changed_names(Names names, const NameChanges& changes, const Node& node, const Nodes& nodes);
// For `names` and the node's own hosts.
Result<> issue_certificate(ClusterDirectory& directory, const tls::Issuer& issuer, const Node& node, Names names);

// Lists the node's current certificate for revocation. False: it has none from this issuer.
Result<bool> supersede_certificate(ClusterDirectory& directory, const tls::Issuer& issuer, const Node& node);
Result<> revoke_superseded(ClusterDirectory& directory, const std::string& owner, const Nodes& nodes);

}  // namespace rq::setup
