// Whether the leader lets a node in that asks to join, or a member that says its addresses have changed. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "replica/membership.h"

namespace rq::cluster {

struct JoinFacts {
  replica::Member joiner;
  std::uint64_t data_of = 0;  // the cluster whose data the joiner has; 0: none
  replica::Member leader;     // who decides
  std::uint64_t cluster_id = 0;
  replica::MemberTable members;
  // Where a running node with the joiner's Raft id is connected from; empty: none is.
  std::string heard_at;
  // How the SQLite extensions of the joiner differ from those that the cluster uses; empty: not at all.
  std::string other_extensions;
  std::vector<RaftId> live;     // members that the leader is in contact with
  bool lacks_secret = false;  // the cluster has a secret, and the joiner's version does not support one
  bool lacks_databases = false;  // the cluster has a catalog of databases, which the joiner would drop
  bool lacks_access = false;     // the same for its users
};

struct Admission {
  replica::Member member;  // as it is to stand in the member table
  bool known = false;      // it does already, with these addresses
  bool replaces = false;   // a member with its node id goes, or changes its addresses
};

// Errc::BadRequest with the reason, for the joiner's log: it has the data of another cluster, or that of a node that
// still runs elsewhere; it is new and would evict a live member, or lacks the cluster's extensions; it is too old.
Result<Admission> judge_join(const JoinFacts& facts);

// "node with ID n2, at host:4002": how logs and refusals name a joiner.
std::string joiner_text(const replica::Member& joiner);

}  // namespace rq::cluster
