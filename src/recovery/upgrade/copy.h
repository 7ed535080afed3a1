// The copy of a claim on the disk of this node, DIR/import.copy: a whole data directory of ours that waits for its
// turn, and in the file `claim` what it is a copy of and where rqlite's log beside it ended. Being there is this node's
// promise; each function returns when the change is durable, and a crash leaves the state before or after it.
#pragma once

#include <optional>
#include <string>

#include "io/disk.h"
#include "upgrade/rules.h"

namespace rq::upgrade {

struct StoredCopy {
  Claim claim;
  Position copied_at;
};
// nullopt: there is none. Errc::Corrupt: there is, and nobody knows of what.
Result<std::optional<StoredCopy>> read_copy(io::Disk& disk, const std::string& dir);
// The database and its ledger lie in the staging folder; they become the copy of this member.
Result<> keep_copy(io::Disk& disk, const std::string& dir, const StoredCopy& copy, const std::string& node_id);

// An empty directory of the member `self` of this cluster is ready to take the place of rqlite's (import/placement.h).
Result<> make_entry(io::Disk& disk, const std::string& dir, std::uint64_t cluster_id,
                    const std::vector<replica::Member>& members, const std::string& node_id);

}  // namespace rq::upgrade
