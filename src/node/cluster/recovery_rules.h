// Whether a node that was started with a peers file may start Raft. Pure: reports of all nodes in, one step out.
// recovery.h collects the reports and carries the step out.
//
// Raft's election picks the newest log only among a quorum of nodes that have kept their state. A peers file breaks
// that premise: it can form a quorum of nodes that are empty, or that were a minority before. These rules restore it.
// 1. A node starts Raft only when it has heard from every node in the file. After a grace period it may do without
//    the silent ones, provided that those it has heard include a quorum of the voters from before the recovery, with
//    data.
// 2. Only nodes whose log is as new as the newest one heard of may request votes (the election floor). Empty nodes
//    vote, and get their data as a snapshot. They start an empty database only if all nodes in the file are empty.
// 3. No committed entry is overwritten. If the newest log lacks one that another node has, the nodes wait for the
//    operator. A node that arrives after the election checks its own entries in the same way.
// 4. An empty node never takes a voter's place in a cluster that has been running, where it may have voted and
//    acknowledged entries before it was wiped. It joins as a new member, or the survivors start another recovery.
// 5. A file that only restates the membership is ignored if the cluster still has its quorum.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replica/log_outline.h"
#include "store/recover.h"

namespace rq::cluster {

// A node's own state, with regard to the peers file of the node that requested the report.
struct RecoveryReport {
  enum class Stage : std::uint8_t {  // numbers as in cluster.proto
    OlderVersion,                    // reports only `number`
    Pending,                         // has the file and has not applied it
    Recovered,                       // has applied it, and has no entry of the resulting cluster yet
    Running,                         // anything else: it has no such file, or is done with it
  };
  Stage stage = Stage::Running;
  std::uint32_t number = 0;   // which recovery with this file created its cluster (store/recover.h); 0: none did
  std::uint64_t cluster = 0;  // a hash of its cluster's ID; 0: it belongs to none
  bool has_leader = false;    // only when Running
  replica::LogOutline log;
  std::vector<std::uint64_t> lineage;  // like `cluster`: the clusters that wrote its log, oldest first
  std::vector<std::string> voters;     // node IDs of the voters of the last of them; empty: uncertain
};

struct RecoveryPeer {
  std::optional<RecoveryReport> report;
  std::string error;     // why there is no report
  bool overdue = false;  // it has not reported its log for the whole grace period
};

struct RecoveryFacts {
  std::vector<store::Peer> file;
  std::string self;                           // node ID
  RecoveryReport own;                         // Pending or Recovered
  std::uint32_t next_number = 1;              // that this node would give to a new recovery with the file
  std::map<std::string, RecoveryPeer> peers;  // by node ID: all others in the file, and in `own.voters` if Pending
};

struct RecoveryStep {
  enum class Kind : std::uint8_t {
    Wait,        // `why`
    Start,       // start Raft, with `floor`
    Ignore,      // set the file aside, then as Start
    Apply,       // apply the file as recovery `number`, then decide again
    ApplyEmpty,  // the same for an empty node, which starts an empty database
    Enter,       // the same for an empty node, which will be sent the data
    Join,        // this node is empty, and the others have a leader: join them as a new member
  };
  Kind kind = Kind::Wait;
  std::string why;  // for the operator
  std::uint32_t number = 0;
  replica::LogPoint floor;
};

RecoveryStep next_recovery_step(const RecoveryFacts& facts);

}  // namespace rq::cluster
