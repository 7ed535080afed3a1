// View: the cluster as this node sees it: who it is, who leads, who the members are. What only the leader does begins
// with leads().
//
// Answers are copies of one moment and may be old when they arrive: what must not happen twice is decided by the log.
// Threads: any; nothing blocks but wait_until().
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "replica/membership.h"

namespace rq::cluster {

class View {
 public:
  virtual ~View() = default;

  struct Leader {
    replica::Member member;
    bool self = false;
  };

  // As this node was started; the member table may still have its addresses of before.
  virtual const replica::Member& self() const = 0;
  virtual std::optional<Leader> leader() const = 0;  // known, and in the member table
  virtual bool has_leader() const = 0;               // also one whose place in the member table isn't known yet
  virtual bool leads() const = 0;
  virtual std::vector<replica::Member> members() const = 0;  // by node id
  virtual raft::ConfState conf() const = 0;
  virtual std::uint64_t cluster_id() const = 0;  // 0: this node belongs to none yet
  // Which history of the log this cluster writes (replica/membership.h); 0: it was never recovered. A position that is
  // kept elsewhere is INDEX, or INDEX-HISTORY if there is one; that of another history means nothing here.
  virtual std::uint32_t history() const = 0;
  // Whether this cluster has that id, or had it before its operator recovered it.
  virtual bool is_called(std::uint64_t cluster_id) const = 0;
  // For authentication and signatures; the cluster ID is public. The default is a cluster without a secret.
  virtual replica::ClusterSecret keys() const { return replica::keys_of({.cluster_id = cluster_id()}); }
  // Whether a node that presents this key and Raft ID is a member of this cluster.
  virtual bool is_member(std::uint64_t peer_key, RaftId id) const = 0;

  // Waits until the condition holds, which is asked again at each change of leader or members, and every 50 ms. False:
  // the deadline passed, or the node is to stop.
  virtual bool wait_until(SteadyTime deadline, const std::function<bool()>& condition) = 0;
  virtual bool stopping() const = 0;
};

}  // namespace rq::cluster
