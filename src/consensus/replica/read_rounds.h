// ReadRounds: linearizable reads. A read is sure to see all that was acknowledged before it when a majority has
// confirmed the leader since it came, and when what was committed then is applied.
//
// All reads that wait share one round of heartbeats. The next round begins when this one is answered; an unanswered one
// is begun again. The engine holds rounds back until an entry of its own term is committed: those are tried again, too.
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

namespace rq::replica {

class ReadRounds {
 public:
  struct Round {
    std::vector<TimedRead> reads;
    SteadyTime reissue_at, issued;
  };
  explicit ReadRounds(std::size_t waiting_max) : waiting_max_(waiting_max) {}

  void add(ReadDone done, SteadyTime deadline);  // `done` hears Errc::Busy when too many wait
  // Tells those whose time is up, and begins a round where one is due; only the leader does.
  void issue(raft::RaftEngine& engine, bool leads, SteadyTime now);
  // The reads that may be served once `answer.index` is applied. nullopt: the answer is of a round before theirs.
  std::optional<Round> answered(const raft::ReadState& answer);
  void fail_all(const Error& error);

 private:
  const std::size_t waiting_max_;
  std::vector<TimedRead> waiting_;
  std::map<std::uint64_t, Round> issued_;  // by the context of their first try; one at a time
  std::uint64_t context_ = 0;
};

}  // namespace rq::replica
