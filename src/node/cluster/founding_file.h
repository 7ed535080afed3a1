// founding.json of a data directory: the one future cluster that this node has bound itself to before it belongs to any
// (docs/formats/founding.md). It is written before anybody is told of the promise, and goes when the node is a member
// or the promise was let off.
//
// A crash during write() or remove() leaves the old state or the new one, never a part.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "io/disk.h"

namespace rq::cluster {

struct Founding {
  struct Member {
    RaftId raft_id;
    std::string node_id;
    std::string raft_addr;  // host:port, when the promise was made
    bool operator==(const Member&) const = default;
  };

  std::uint64_t cluster_id = 0;  // random; not 0
  RaftId founder;                // who alone may write the first snapshot, and who alone may give this founding up
  std::vector<Member> members;   // the voters of the first snapshot; the founder is one of them
  bool operator==(const Founding&) const = default;
};

std::string fault_of(const Founding& founding);  // what of the above doesn't hold; empty: nothing

// nullopt: there is none. Errc::Unsupported: of a newer version; Errc::Corrupt: damaged. A node that can't read its
// promise must not act as if it had none.
Result<std::optional<Founding>> read_founding(io::Disk& disk, const std::string& data_dir);
Result<> write_founding(io::Disk& disk, const std::string& data_dir, const Founding& founding);  // durable on success
Result<> remove_founding(io::Disk& disk, const std::string& data_dir);  // success, too, when there is none

}  // namespace rq::cluster
