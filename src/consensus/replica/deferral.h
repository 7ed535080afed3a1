// Deferral: keeps back messages of a busy leader that the next moment will probably make unnecessary.
//
// There are two kinds. An Append without entries only announces a commit, which the next Append does as well, if
// another write is on its way, or writes have been following each other closely. And the heartbeats of a ReadIndex
// round need to reach only a quorum. Either costs both nodes as much as a small write does.
//
// A message that is still needed after 5 to 10 ms is sent, and then nothing is deferred for a while. Raft tolerates
// late and lost messages, so safety does not depend on this class.
// Thread: that of the Driver. No clock: the time comes with each call.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "raft/engine.h"

namespace rq::replica {

class Deferral {
 public:
  // Removes the messages that are to wait. `needed`: how many other voters must confirm a read.
  void filter(std::vector<raft::Message>& messages, std::size_t needed, bool more_writes, SteadyTime now);
  void responded(RaftId voter);  // to a heartbeat: the fastest ones are asked in the next round
  void read_confirmed();

  SteadyTime next_deadline() const { return check_at_; }
  std::vector<raft::Message> take_due(SteadyTime now);

 private:
  struct Deferred {
    raft::Message message;
    SteadyTime since;
  };
  struct Peer {
    std::optional<Deferred> commit, heartbeat;
    SteadyTime sent = SteadyTime::min(), sent_before = SteadyTime::min();  // the last two messages
    SteadyTime appended = SteadyTime::min();                               // the last one with entries
    std::size_t close_appends = 0;  // in a row, each sooner after the one before than a message is deferred
  };
  bool defer(raft::Message& message, bool deferrable, SteadyTime now);

  std::map<RaftId, Peer> peers_;
  std::vector<RaftId> responders_;  // of the current round, fastest first
  std::chrono::milliseconds pause_{0};
  SteadyTime paused_until_ = SteadyTime::min();
  SteadyTime last_deferred_;
  SteadyTime check_at_ = SteadyTime::max();
};

}  // namespace rq::replica
