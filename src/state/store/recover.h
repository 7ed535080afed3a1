// Recovery of a cluster whose majority is lost for good, and of an entry that can't be applied. On a data directory
// whose node isn't running (the caller holds its lock).
//
// raft/peers.json names the members that go on: [{"id":"n1","address":"host:port","non_voter":false}, ...]; the same
// file in each of their directories. Log and database stay as they are: what is in the log and not known to be
// committed is decided by the first election among the new members, as ever. Replaced are the membership, the cluster's
// id and the members' Raft ids, all derived from the file (so that its readers agree without talking) and, when a
// cluster that came of the same file has gone on since, also if other files were used in between, from how often it was
// used: the recovery's number. And the term is raised, so far that no entry of before can outrank one of after. So
// members of before can't talk to those of after, and membership entries of before have no effect (Member.epoch). The
// journal of changes begins anew: indexes of the log may be used again from here on. An
// empty directory gets the membership with an empty database. Crash: the recovery's number is put into the file first,
// then the log is written, then node.json, then peers.info takes the file's place; a start in between does the same
// again.
//
// A node that was away while the file was used before counts less than the others do. So a node that has recovered and
// not gone on since (last_recovery()) asks those in the file which number theirs has, and takes a higher one over by
// doing it again (settle_at()). This finds the right one: a cluster went on only with an entry on the disks of a
// majority of the file's voters, any later majority has one of them, and that one counts it. And nobody is led astray:
// members of an earlier recovery that went on never change theirs, and a lower number counts nothing.
//
// Applying the file does not yet let the node vote or lead. cluster/recovery_rules.h decides that, and what becomes of
// a file that recover_at_start() left pending.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "io/disk.h"
#include "raft/engine.h"
#include "replica/log_outline.h"
#include "replica/membership.h"
#include "store/node_file.h"

namespace rq::store {

struct Peer {
  std::string id, address;
  bool non_voter = false;
  bool operator==(const Peer&) const = default;
};
bool same_peers(const std::vector<Peer>& a, const std::vector<Peer>& b);  // in any order
// Errc::BadRequest with the texts of docs/reference/files.md#peersjson, complete from "failed to read peers file: " or
// "failed to recover node: " on.
Result<std::vector<Peer>> parse_peers(std::string_view text);
// Errc::BadRequest if the peers, which were read from the file `path`, do not include this node.
Result<> check_named(const std::vector<Peer>& peers, const std::string& node_id, const std::string& path);
std::string peers_text(const std::vector<Peer>& peers);
// The same with the number of the recovery that the file means, if it names one ("recovery":N in its first member): how
// often a cluster that came of this file has gone on since. Needed only where nodes don't know it all:
// recover_membership() logs it.
std::string peers_text(const std::vector<Peer>& peers, std::string_view original);

inline std::string peers_path(const std::string& data_dir) { return data_dir + "/raft/peers.json"; }
inline std::string skip_path(const std::string& data_dir) { return data_dir + "/raft/skip.json"; }

// Does what raft/peers.json says; `node` gets its new Raft id. False: there is no such file.
Result<bool> recover_membership(io::Disk& disk, const std::string& data_dir, NodeFile& node);
// The same, unless the other nodes must be consulted first. The file then stays pending, and the result is false: in an
// empty directory, and where it may be a leftover because it restates the membership or created this cluster.
// `forced`: the operator ran `rqlited recover`, so it is no leftover.
Result<bool> recover_at_start(io::Disk& disk, const std::string& data_dir, NodeFile& node, bool forced = false);
// For an empty directory: takes this node's place in recovery `number` without a log, so that the node can vote, cannot
// be elected, and is sent a snapshot. Retires the file.
Result<> enter_recovery(io::Disk& disk, const std::string& data_dir, const std::vector<Peer>& peers,
                        std::uint32_t number, const std::string& node_id);
Result<> retire_peers_file(io::Disk& disk, const std::string& data_dir);  // renames it to peers.info

// The last recovery here, as raft/recovery.json has it. While no entry has come behind it, it is unsettled.
struct LastRecovery {
  std::vector<Peer> peers;
  std::uint32_t number = 0;
  Term term;                        // entries of the new cluster have at least this one, earlier entries a lower one
  std::vector<std::string> voters;  // node IDs, before the recovery; empty: uncertain
  bool settled(Term last_term) const { return last_term >= term; }
};
Result<std::optional<LastRecovery>> last_recovery(io::Disk& disk, const std::string& data_dir);
// Puts the file back with this number: the next start takes it over.
Result<> settle_at(io::Disk& disk, const std::string& data_dir, const std::vector<Peer>& peers, std::uint32_t number);
// Which number the cluster of `record` has among those that came of this file; 0: it didn't.
std::uint32_t recovery_number(const std::vector<Peer>& peers, const replica::MembershipRecord& record);

// A recovery that is in progress in a data directory. recovery_state() removes the record of one that has settled.
struct RecoveryState {
  std::vector<Peer> peers;
  std::optional<LastRecovery> applied;  // none: the file is pending
  replica::MembershipRecord record;
  replica::LogOutline log;
  std::vector<std::string> voters;  // pending: of the present membership; applied: as in LastRecovery
  std::uint32_t next_number = 1;    // of a new recovery with this file
};
Result<std::optional<RecoveryState>> recovery_state(io::Disk& disk, const std::string& data_dir);

// `rqlited recover -skip`: the index to pass over, in raft/skip.json until it is done. 0: none.
Result<> ask_to_skip(io::Disk& disk, const std::string& data_dir, Index index);
Result<Index> asked_to_skip(io::Disk& disk, const std::string& data_dir);

// How far a directory is, for people.
struct LogPosition {
  Index first, last, commit, applied;  // applied: by the database
  Term term, last_term;
  replica::MembershipRecord record;
  raft::ConfState conf;
  replica::LogOutline outline;
  bool empty = true;
};
Result<LogPosition> look_at_log(io::Disk& disk, const std::string& data_dir);

}  // namespace rq::store
