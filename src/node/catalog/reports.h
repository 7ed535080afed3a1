// What the nodes tell the coordinator about their copies, once per second and after each change, and what it tells
// them in return. All of it may be out of date, so no rule that could lose a write relies on its being current.
// Plain values.
#pragma once

#include <chrono>
#include <map>
#include <string>

#include "catalog/catalog.h"

namespace rq::catalog {

// One node's copy of a database: a data directory with a Raft ID of its own.
struct Copy {
  std::uint32_t recovery = 0;  // Entry::recovery when it was created or recovered
  bool learner = false;        // fixed for its lifetime
  bool open = false;
  std::string error;       // why it cannot be opened, or cannot apply entries
  bool admitted = false;   // open, and its own configuration lists it with its present addresses
  bool complete = false;   // and it has caught up, and votes if it should
  Nodes voters, learners;  // its own configuration, as of its last applied change
  Nodes read_replicas;     // the learners that are never promoted; not reported
  Nodes silent;            // of a leader: the members that it has no connection with; not reported
  Term last_term;          // of its log; both are 0 while it has no data
  Index last_index;
  Term leads;                   // the term in which it is the leader; 0: it is not
  std::uint64_t bytes = 0;      // of the database
  std::uint64_t max_bytes = 0;  // the quota in force
  bool damaged = false;         // it cannot be opened because its files are corrupt; not reported
  RaftId relocated;             // its own, while its group lists it under another node ID or address; otherwise 0
  bool operator==(const Copy&) const = default;
};

struct Report {
  NodeId node;
  // Of the catalog that the node goes by. It has closed, or reports as open, what that wants closed.
  std::uint64_t version = 0;
  bool hosts = false;  // -database-host
  std::uint32_t capacity = kDefaultCapacity;
  std::map<DatabaseId, Copy> copies;
  bool degraded = false;  // it should lead nothing (health::is_poor_leader())
  bool operator==(const Report&) const = default;
};

// A database's Raft group, according to its leader.
struct Group {
  NodeId leader;
  Nodes voters, learners;
  std::uint64_t bytes = 0, max_bytes = 0;
  [[nodiscard]] bool has(const NodeId& node) const { return voters.contains(node) || learners.contains(node); }
  bool operator==(const Group&) const = default;
};

// The coordinator's response to a report. It belongs to one version of the catalog.
struct Status {
  Nodes members;                            // of `main`
  Nodes live;                               // the members that have reported lately
  std::map<DatabaseId, Group> groups;       // of the databases that have a leader
  bool settled = false;                     // Observed::settled; until then the above may be incomplete
  std::set<DatabaseId> stranded = {};       // they have no leader, but a live node has a copy with data
  std::map<RaftId, NodeId> relocated = {};  // where each Copy::relocated is

  [[nodiscard]] const Group* group(DatabaseId id) const {
    const auto found = groups.find(id);
    return found == groups.end() ? nullptr : &found->second;
  }
  bool operator==(const Status&) const = default;
};

// What the coordinator knows.
struct Observed {
  struct Member {
    RaftId raft_id;
    bool voter = true;
  };
  std::uint64_t cluster_id = 0;
  std::map<NodeId, Member> members;
  std::map<NodeId, Report> reports;                           // recent ones, of members
  bool settled = false;                                       // all members have reported, or have had the time to
  std::map<DatabaseId, std::chrono::milliseconds> unchanged;  // for how long it has seen the same Entry::changed
};

Status status_of(const Catalog& catalog, const Observed& observed);

}  // namespace rq::catalog
