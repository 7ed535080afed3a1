// The doctor: looks at what a node with these options needs from its machine and its network, and says what to do.
// Changes nothing but a scratch file in the data directory (and its removal). May run beside the node.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "config/options.h"
#include "health/findings.h"
#include "io/disk.h"

namespace rq::ops {

using health::Finding;

// What the operator provides for requests to the running node, where the node's own files do not suffice.
struct Access {
  std::string user;  // NAME:PASSWORD, or empty
  std::string client_cert, client_key;
};

// Blocks for a few seconds at most for each unreachable address. `told` is called for each finding as it is made.
// Returns whether a node is running on the data directory.
bool examine(const config::Options& options, const Access& access, io::Disk& disk, const Clock& clock,
             const std::function<void(const Finding&)>& told);

// Only the users file, the certificates, and that the node's addresses belong to this machine. Contacts no node.
void examine_configuration(const config::Options& options, io::Disk& disk, const Clock& clock,
                           const std::function<void(const Finding&)>& told);

// One line (or two) for a terminal: "[ ok ] disk: ..." and "       what to do: ...".
std::string finding_text(const Finding& finding);

}  // namespace rq::ops
