// Cluster: the statuses of all members at about one moment, as one of them has collected them. Plain values.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "health/health.pb.h"

namespace rq::health {

using pb::health::Copy;
using pb::health::Database;
using pb::health::Job;
using pb::health::Node;
using Names = std::set<std::string>;

struct Member {
  std::string id, raft_addr;
  // Without a status and without an error it has not been asked yet, or runs a release that has no status to send.
  std::shared_ptr<const Node> status = nullptr;
  std::string error = {};
  // Its value minus that of the collecting node, when its status arrived.
  std::int64_t clock_offset_ms = 0, room_advantage = 0;
  bool votes = true;     // in `main`
  bool refuses = false;  // the error is that it does not know the collecting node as a member

  [[nodiscard]] bool is_reachable() const { return error.empty(); }
  [[nodiscard]] const Database* database(std::string_view name) const;  // null if unknown
  [[nodiscard]] const Copy* copy(std::string_view name) const;          // null unless it is open
};

struct Cluster {
  WallTime now;
  std::vector<Member> members;  // the collecting node is the first, and has a status

  [[nodiscard]] const Member& self() const { return members.front(); }
  [[nodiscard]] const Member* find(std::string_view id) const;
};

// One database, from the statuses of all members.
struct Group {
  Group(const Cluster& cluster, const Database& database);

  std::string leader;             // empty: none is known
  const Copy* leading = nullptr;  // the leader's copy; null if its status is unknown
  Names voters;
  Names live;  // the voters that can vote and store entries, as far as is known
  [[nodiscard]] std::size_t quorum() const { return voters.size() / 2 + 1; }
};

// Whether the collecting node has been removed from the cluster. Nobody tells a node that was down at that time. One
// voter's refusal is not enough, because that voter may have missed the node's join.
bool is_removed(const Cluster& cluster);

// The databases that have no current quorum without the collecting node. A voter is current if it follows the leader,
// and has the entries that were committed in `before`, an earlier status of the collecting node.
Names needing_self(const Cluster& cluster, const Node& before);

// The room of a quorum of the database's voters minus that of the collecting node; 0 if too few have responded.
std::int64_t quorum_advantage(const Cluster& cluster, const Database& database);

// The voter that should lead instead of the collecting node, whose disk is full; empty: none.
std::string roomier_leader(const Cluster& cluster, const Database& database);

bool leads_any(const Node& node);

// Whether the node has the wrong storage for the history archive, so that it archives nothing as the leader.
bool lacks_archive(const Node& node);

// Whether leadership should not be moved to the node: it avoids leading, is distant, lacks the archive, or its disk is
// full or slow.
bool is_poor_leader(const Node& node);

// The voter that can lead now instead of the collecting node; empty: none. It is not a poor leader, and has every entry
// that was committed in `before`, which is as for needing_self().
std::string better_leader(const Cluster& cluster, const Database& database, const Node& before);

}  // namespace rq::health
