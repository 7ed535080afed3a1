// The replicated member table: who the Raft ids are and where they are reached. Pure.
//
// It is changed by conf entries only: their context is one pb::Member (encoded), their steps say what becomes of which
// Raft id. Every node keeps the newest table beside the ConfState in its log (wal::Membership) and starts from the
// table of the first snapshot when it replays.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/clock.h"
#include "base/result.h"
#include "command/command.pb.h"
#include "raft/engine.h"

namespace rq::replica {

struct Member {
  RaftId raft_id;
  std::string node_id;
  std::string raft_addr;
  std::string api_addr;  // host:port; empty: not told yet
  bool https = false;
  bool read_replica = false;  // stays a learner
  std::string api_url() const { return http_url(https, api_addr); }
  bool operator==(const Member&) const = default;
};
std::string encode(const Member& member);
// The context of a conf change of the cluster `epoch`. In a cluster of another id it has no effect: that one was
// recovered by its operator with another membership.
std::string conf_context(const Member& member, std::uint64_t epoch);
bool of_another_epoch(const raft::ConfChange& change, std::uint64_t epoch);
Result<Member> decode_member(std::string_view bytes);

// A value: copies are cheap enough (a handful of members).
class MemberTable {
 public:
  const Member* find(RaftId id) const;
  const Member* find_node(std::string_view node_id) const;
  void put(Member member);
  void erase(RaftId id) { members_.erase(id); }
  // Drops members that the configuration doesn't name any more.
  void keep_only(const raft::ConfState& conf);
  std::vector<Member> all() const;  // ordered by node id
  bool empty() const { return members_.empty(); }
  bool operator==(const MemberTable&) const = default;

 private:
  std::map<RaftId, Member> members_;
};

// Random keys known only to the members of a cluster, one per purpose. The cluster ID, in contrast, is a public name.
// A cluster gets its secret once and keeps it across recoveries (docs/design/0005-security.md).
struct ClusterSecret {
  std::uint64_t peer_key = 0;     // authenticates Raft connections and RPCs between members
  std::uint64_t session_key = 0;  // salts the key that signs console sessions
  std::uint64_t baton_key = 0;    // signs libSQL batons
  std::int64_t created_ms = 0;    // Unix time at which it replaced the cluster ID; 0: the cluster always had it
  bool operator==(const ClusterSecret&) const = default;
};
ClusterSecret random_secret(Rng& rng);
// The context of a conf change that gives the cluster this secret. It changes nothing about `proposer`.
std::string secret_context(const Member& proposer, std::uint64_t epoch, const ClusterSecret& secret);
std::optional<ClusterSecret> secret_in(const raft::ConfChange& change);

// A value that a cluster replicates with its membership, apart from the state machine: a load does not replace it, a
// long entry does not delay it, and a recovery keeps it. Each change carries the whole value.
struct Attachment {
  std::uint64_t version = 0;                 // 0: there is none
  std::shared_ptr<const std::string> value;  // null with version 0
  bool operator==(const Attachment& other) const {
    return version == other.version && (version == 0 || *value == *other.value);
  }
};
// New versions of MembershipRecord::attachment and of MembershipRecord::access. Version 0 leaves one as it is.
struct Attachments {
  Attachment catalog, access;
};
std::string attachment_context(const Member& proposer, std::uint64_t epoch, const Attachments& attachments);

struct MembershipRecord {
  std::uint64_t cluster_id = 0;
  MemberTable members;
  raft::ConfState base_conf;
  MemberTable base_members;
  std::string base_machine;            // MachineSnapshot::data of the founder, before any entry
  std::uint32_t recoveries = 0;        // store/recover.h
  std::vector<std::uint64_t> earlier;  // clusters that this one came out of by recovery
  bool changed = false;                // members came or went since this cluster came into being
  std::optional<ClusterSecret> secret;  // none until all members support it
  Attachment attachment;  // the catalog of databases
  Attachment access;      // the users (auth/access.h)
  bool operator==(const MembershipRecord&) const = default;
};
// Takes the attachments of a committed change over, if all of them are newer. The change may be of an earlier epoch:
// some members may have applied it before the recovery.
void apply_attachments(MembershipRecord& record, const raft::ConfChange& change);
// The keys in force. Until a cluster has a secret its ID serves as every key, which is what older versions expect.
ClusterSecret keys_of(const MembershipRecord& record);
// Log indexes may be used again after the recovery of a lost majority: an index that outlives a connection says which
// history of the log it belongs to. 0: that of a cluster that was never recovered.
std::uint32_t history(const MembershipRecord& record);
std::uint32_t history_of_cluster(std::uint64_t cluster_id);  // never 0
std::string encode(const MembershipRecord& record);
void fill(pb::MembershipRecord& out, const MembershipRecord& record);
MembershipRecord from(const pb::MembershipRecord& in);
void fill(pb::Conf& out, const raft::ConfState& conf);
raft::ConfState from(const pb::Conf& in);
Result<MembershipRecord> decode_membership_record(std::string_view bytes);

// What a committed conf entry does to the table.
void apply_to(MemberTable& table, const raft::ConfChange& change, const raft::ConfState& result);

// The change that lets `joiner` in as a learner, given the present table: replaces another data directory under the
// same node id and whoever holds its address. nullopt: it is a member already, with the same addresses.
std::optional<raft::ConfChange> join_change(const MemberTable& table, const raft::ConfState& conf,
                                            const Member& joiner);

}  // namespace rq::replica
