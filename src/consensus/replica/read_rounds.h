// ReadRounds: linearizable reads. A read is sure to see all that was acknowledged before it when a majority has
// confirmed the leader since it came, and when what was committed then is applied.
//
// All reads that wait share one round of heartbeats. Overlap decides when the next one may begin. A round is repeated
// if it gets no response, or if the engine refuses it because no entry of this term is committed yet.
// Thread: that of the Driver. No clock: the time comes with each call.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "raft/engine.h"
#include "replica/outputs.h"
#include "replica/overlap.h"
#include "replica/read_lease.h"

namespace rq::replica {

class ReadRounds {
 public:
  struct Round {
    std::vector<TimedRead> reads;
    SteadyTime reissue_at;
    LeaseTime issued;  // no later than its first heartbeat
  };
  explicit ReadRounds(std::size_t waiting_max) : waiting_max_(waiting_max) {}

  void add(TimedRead&& read);  // `done` hears Errc::Busy when too many wait
  // Tells those whose time is up, and begins a round where one is due; only the leader does.
  void issue(raft::RaftEngine& engine, bool leads, SteadyTime now, WallTime wall);
  // Takes a round whose reads may be served once `answer.index` is applied. nullopt: all others have begun later.
  std::optional<Round> answered(const raft::ReadState& answer, SteadyTime now);
  bool is_idle() const { return waiting_.empty() && issued_.empty(); }
  bool overlaps() const { return overlap_.rounds_max() > 1; }
  void fail_all(const Error& error);

 private:
  const std::size_t waiting_max_;
  std::vector<TimedRead> waiting_;
  std::map<std::uint64_t, Round> issued_;  // by the context of their first try
  Overlap overlap_;
  std::uint64_t context_ = 0;
};

}  // namespace rq::replica
