// What a node does about its copy of a database, and what a database's leader does about its members. Pure.
//
// Invariants
//   1. No step founds a group. A node without a copy creates an empty one with a new Raft ID and joins.
//   2. Files go only for a drop, for a recovery that has a leader, if they are corrupt and another node leads, or after
//      the group has committed that the copy is no member. A missing entry only closes the copy.
//   3. A voter is removed only after its replacement has become one.
#pragma once

#include <cstdint>
#include <vector>

#include "catalog/reports.h"

namespace rq::catalog {

inline constexpr std::size_t kFetchesMax = 2;  // copies that one node downloads at a time

struct NodeFacts {
  const Catalog& catalog;
  const Status* status;  // the last one since the process started, not newer than the catalog; null: none yet
  const NodeId& self;
};

enum class CopyStep : std::uint8_t {
  None,
  Create,  // an empty copy, with the entry's `recovery` and the role that it wants
  Open,
  Close,
  Trash,    // close it, and keep its files for a while
  Recover,  // close it, and make it the only voter of a group with the entry's `recovery`
  Join,     // ask the leader to add it, or to update its addresses
  Release,  // ask the leader to confirm that it is no member; then close and delete it
};
// `copy`: null if the node has none. `fetching`: how many of the node's copies is_fetching().
CopyStep next_copy_step(const NodeFacts& facts, DatabaseId id, const Copy* copy, std::size_t fetching);
bool is_fetching(const NodeFacts& facts, DatabaseId id, const Copy& copy);

// Whether the node should have the database and does not yet, although another node has it.
bool is_missing(const NodeFacts& facts, const Entry& entry, const Copy* copy);

// Whether the node's own copy should serve requests. `last_resort`: no other node can be asked.
bool serves(const NodeFacts& facts, const Entry& entry, const Copy& copy, bool last_resort);
// The other nodes to pass a request to, or to ask for the leader; the most promising first.
std::vector<NodeId> nodes_to_ask(const NodeFacts& facts, const Entry& entry);

struct LeaderStep {
  enum class Kind : std::uint8_t { None, SetQuota, Remove, Transfer };
  Kind kind = Kind::None;
  NodeId node;
};
LeaderStep next_leader_step(const NodeFacts& facts, const Entry& entry, const Copy& leader);
// Whether the leader adds a copy that asks to join.
bool admits(const Entry& entry, const Copy& leader, const NodeId& node, bool learner, std::uint32_t recovery);

}  // namespace rq::catalog
