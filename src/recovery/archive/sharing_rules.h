// Decides whether a node has the same storage as the other nodes that can lead, from what they report about a probe
// that it has written (docs/design/0014-archive.md#one-storage-for-all-nodes). Pure.
//
// A probe that another node misses proves that the two differ, but not which is wrong, and some clusters keep a
// directory on each node on purpose. So a storage counts as wrong only if there is evidence for a better one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace rq::archive {

// The evidence that a node's storage is the cluster's, strongest first.
struct Standing {
  std::uint32_t sharing = 1;      // the nodes that have read its probe, and itself
  bool was_shared = false;        // another node has ever been seen to use it
  std::uint32_t mount_depth = 0;  // the number of elements in the path of its mount point
};

struct PeerReport {
  // These numbers are sent to other nodes.
  enum class Outcome : std::uint8_t {
    Failing = 0,  // the peer cannot use its own storage, so it proves nothing
    Exempt = 1,   // it cannot lead, has no such storage, or runs a release without probes
    Found = 2,
    Missing = 3,
    Unreadable = 4,
  };
  Outcome outcome = Outcome::Failing;
  std::string error = {};     // why it is unreadable
  std::string location = {};  // as configured on the peer
  Standing standing = {};
  bool complete = false;  // the peer has asked all others, so its standing will not improve by waiting
};

struct SharingFacts {
  struct Peer {
    std::string id;
    std::optional<PeerReport> report;  // the last one since this node's storage changed
  };
  std::vector<Peer> peers;  // all other members
  std::string location;
  bool was_shared = false;
  std::uint32_t mount_depth = 0;
  bool replaced = false;    // a storage that was shared has given way to another while the process ran
  bool production = false;  // a volume that only another node has is evidence
  bool required = false;    // "shared": true
};

struct Sharing {
  // As pb::health::StorageCheck::State.
  enum class State : std::uint8_t { Unchecked, Checking, Shared, Unconfirmed, NotShared, Missing, Failing };
  State state = State::Unchecked;
  std::string detail = {};  // of the last three
  bool denied = false;      // it is Failing because of the credentials
};

Standing standing_of(const SharingFacts& facts);
// Whether the reports that are still to come cannot change the result of judge_sharing().
bool is_conclusive(const SharingFacts& facts);
Sharing judge_sharing(const SharingFacts& facts);  // neither Unchecked nor Checking

}  // namespace rq::archive
