// The catalog: which databases exist besides `main`, and on which nodes they should be. It is the attachment of the
// membership record of `main` (replica/membership.h), so only that group's leader, the coordinator, changes it.
//
// The catalog states intentions. Who votes in a database is decided by that database's own log alone, and the nodes
// report it (reports.h). See docs/design/0023-databases.md. Plain values.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace rq::catalog {

using DatabaseId = Strong<struct DatabaseIdTag>;  // random, and never used again
using NodeId = std::string;
using Nodes = std::set<NodeId>;

inline constexpr std::size_t kDatabasesMax = 1024;     // in a cluster: each change replicates the whole catalog
inline constexpr std::size_t kDroppedMax = 1024;       // IDs that are remembered
inline constexpr std::uint32_t kDefaultCapacity = 64;  // databases per node

enum class State : std::uint8_t {  // numbers as in catalog.proto
  Creating,
  Ready,       // the only state in which requests are served
  Recovering,  // from quorum loss: all copies close, then the one with the newest log founds the group again
  Lost,        // a recovery found no copy
  Dropping,
};
std::string_view name_of(State state);

struct Entry {
  DatabaseId id;
  std::string name;
  State state = State::Creating;
  std::uint64_t changed = 0;  // the catalog's version when the state, the founder or the nodes last changed
  std::int64_t created_ms = 0;

  bool foreign_keys = false;    // initially
  bool restore = false;         // it begins with its backup or its history archive
  std::string restore_from;     // where exactly, in the terms of the part that restores it; empty: it had no backup
  std::uint64_t max_bytes = 0;  // 0: no quota
  std::uint32_t replicas = 0;   // 0: on every node, in the role that the node has in `main`
  bool pinned = false;          // an operator chose the nodes, so rebalancing leaves it alone

  Nodes voters, learners;
  NodeId founder;              // while creating or recovering; empty until a recovery has chosen one
  std::uint32_t recovery = 0;  // grows with each recovery; copies with a lower number are obsolete
  // `main` was recovered, and this database will be too unless it finds a leader. That recovery waits for every member.
  bool check_quorum = false;

  [[nodiscard]] bool wants(const NodeId& node) const { return voters.contains(node) || learners.contains(node); }
  [[nodiscard]] bool wants(const NodeId& node, bool as_learner) const {
    return (as_learner ? learners : voters).contains(node);
  }
  bool operator==(const Entry&) const = default;
};

struct Catalog {
  std::uint64_t version = 0;     // 0: the cluster has never had a second database
  std::uint64_t cluster_id = 0;  // of `main` at the last change; it differs after a recovery
  std::map<std::string, Entry, std::less<>> databases;
  std::vector<DatabaseId> dropped;   // oldest first. A missing entry alone never lets a node remove files
  std::map<NodeId, RaftId> leaving;  // members of `main` that are removed once their databases have moved

  [[nodiscard]] const Entry* find(std::string_view name) const;
  [[nodiscard]] const Entry* find(DatabaseId id) const;
  [[nodiscard]] bool was_dropped(DatabaseId id) const { return std::ranges::find(dropped, id) != dropped.end(); }
  [[nodiscard]] std::size_t count_on(const NodeId& node) const;
  bool operator==(const Catalog&) const = default;
};

// How many of `all` are in `some`.
std::size_t overlap(const Nodes& all, const Nodes& some);
inline bool is_majority(const Nodes& some, const Nodes& all) { return 2 * overlap(all, some) > all.size(); }

}  // namespace rq::catalog
