// How a node that is stopping waits for the transactions of its clients, which are open on leaders
// (docs/design/0027-failover.md#a-shutdown).
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "transaction/transactions.h"
#include "transport/transport.h"

namespace rq::database {

class Draining {
 public:
  using Leftovers = transaction::Transactions::Leftovers;
  // Transactions::count_via() on this node.
  using Count = std::function<std::size_t(RaftId node, std::chrono::nanoseconds min_age, Leftovers leftovers)>;
  // The Raft addresses of the other nodes that may have transactions of this node's clients.
  using Nodes = std::function<std::vector<std::string>()>;
  // Runs `count` for another node's call. Null: the peer thread does, so it must not block.
  using Post = std::function<void(std::function<void()>)>;

  // Serves calls of this type from now on, so it must outlive the work of `transport`.
  Draining(const cluster::View& view, transport::Transport& transport, cluster::PeerDoor& door, const Clock& clock,
           transport::CallType type, Count count, Nodes nodes, Post post = nullptr);
  Draining(const Draining&) = delete;
  Draining& operator=(const Draining&) = delete;

  // Blocks until the transactions that were opened by that time have ended or continue through another node, their
  // leader is gone, or the deadline passes. `leftovers` applies to the last case.
  void await(SteadyTime opened_by, SteadyTime deadline, Leftovers leftovers) const;

 private:
  [[nodiscard]] std::size_t count_everywhere(SteadyTime opened_by, Leftovers leftovers) const;

  const cluster::View& view_;
  transport::Transport& transport_;
  const Clock& clock_;
  const transport::CallType type_;
  const Count count_;
  const Nodes nodes_;
};

}  // namespace rq::database
