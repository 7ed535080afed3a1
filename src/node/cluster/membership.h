// Membership: this node's copy of the member table, the configuration and the leader, as the replica told them last.
//
// Threads: set() and set_leader() on the raft thread, the rest from any.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#include "cluster/view.h"

namespace rq::cluster {

class Membership final : public View {
 public:
  Membership(replica::Member self, const Clock& clock) : self_(std::move(self)), clock_(clock) {}

  // False: this node was a member until now.
  bool set(const replica::MembershipRecord& record, const raft::ConfState& conf);
  struct LeaderChange {
    std::optional<replica::Member> before, now;  // those that are in the member table
  };
  // nullopt: it is the same one.
  std::optional<LeaderChange> set_leader(RaftId leader);

  // When this node was removed; none while it is a member, or never was one.
  std::optional<SteadyTime> removed_at() const;
  std::optional<replica::Member> find_node(std::string_view node_id) const;
  replica::MembershipRecord record() const;

  // Ends each wait_until(), also those to come.
  void stop_waits();
  // Returns after `time`, or with close().
  void pause(std::chrono::nanoseconds time);
  void close();

  const replica::Member& self() const override { return self_; }
  std::optional<Leader> leader() const override;
  bool has_leader() const override;
  bool leads() const override;
  std::vector<replica::Member> members() const override;
  raft::ConfState conf() const override;
  std::uint64_t cluster_id() const override;
  std::uint32_t history() const override;
  bool is_called(std::uint64_t cluster_id) const override;
  replica::ClusterSecret keys() const override;
  bool is_member(std::uint64_t peer_key, RaftId id) const override;
  bool wait_until(SteadyTime deadline, const std::function<bool()>& condition) override;
  bool stopping() const override;

 private:
  const replica::Member self_;
  const Clock& clock_;
  mutable std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  replica::MembershipRecord record_;
  raft::ConfState conf_;
  RaftId leader_;
  std::optional<SteadyTime> removed_at_;
  bool stopping_ = false, closed_ = false;
};

}  // namespace rq::cluster
