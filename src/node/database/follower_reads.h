// FollowerReads: lets a follower serve weak and linearizable reads with the result that the leader would give
// (docs/design/0029-follower-reads.md).
//
// All reads of a level that are waiting share one round: a call that asks the leader for its position, and whether it
// permits their users. They run here when this node has reached that position. routing::FollowerRead decides.
//
// Threads: read() on the call's net thread; the rest on those of the transport, the store and the HTTP server.
// Lifetime: that of the node's store.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "replica/overlap.h"
#include "session/backend.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

class FollowerReads {
 public:
  using Call = std::shared_ptr<session::SqlCall>;
  using OnNetThread = std::function<bool(unsigned, std::function<void()>)>;  // false: there is none
  struct Node {
    std::function<void(const Call&, session::SqlReply&&)> deliver;
    std::function<void(const Call&)> decline;
    OnNetThread on_net_thread;
  };

  FollowerReads(const cluster::View& view, store::Store& store, transport::Transport& transport,
                cluster::PeerDoor& door, const Clock& clock, Metrics& metrics, Node node);

  // For Store::Triage::PlainQuery.
  [[nodiscard]] bool accepts(const session::SqlCall& call) const;
  void read(const Call& call);                // ends with Node::deliver or Node::decline
  void stop_accepting() { stopped_ = true; }  // a shutdown has begun

 private:
  class Read;
  struct Round;
  using Reads = std::vector<std::shared_ptr<Read>>;
  enum class Level : std::uint8_t { Weak, Linearizable };
  struct Queue {
    Reads waiting;
    bool scheduled = false;  // a round will take the waiting reads
    std::size_t rounds = 0;  // scheduled or in progress
    replica::Overlap overlap;
  };

  void serve(const pb::ReadRoundRequest& request, const cluster::PeerDoor::Responder& responder);
  void enqueue(Level level, std::shared_ptr<Read> read);
  Queue& queue_of(Level level) { return queues_.at(static_cast<std::size_t>(level)); }
  void schedule_round(Level level, std::unique_lock<std::mutex> lock);
  void round_ended(Level level, std::chrono::nanoseconds took);
  void begin_round(Level level);
  void end_round(Level level, const std::shared_ptr<Round>& round, const Result<std::string>& bytes);
  void run_when_applied(Reads reads, const std::shared_ptr<const Round>& round);

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  auth::Authority* const authority_;  // null without users
  const Clock& clock_;
  Counter& served_;
  const Node node_;
  // Reads are forwarded at once until this time after a failed round, and until this node has applied that index after
  // it has lagged.
  std::atomic<SteadyTime> paused_until_{SteadyTime::min()};
  std::atomic<Index> missed_;
  std::atomic<bool> stopped_{false};

  std::mutex mutex_;             // guards queues_
  std::array<Queue, 2> queues_;  // by Level
};

}  // namespace rq::database
