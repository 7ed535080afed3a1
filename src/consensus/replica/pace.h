// Pace: whether a leader's next group begins at once.
//
// A group costs a sync, a transaction and the waking of several threads, however many writes are in it. Clients whose
// writes are under way mostly send the next one as soon as they are answered. So a group that could begin waits for
// them, if they are many beside those that are here, and never for long: a lone client is never held back.
//
// While commits take much longer than they can, processors or disks are overloaded, as by many busy databases. Fewer
// and larger groups then serve everybody sooner, so the wait grows with that delay.
// Thread: that of the Driver. No clock: the time comes with each call.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <deque>
#include <optional>

#include "base/clock.h"
#include "base/types.h"

namespace rq::replica {

class Pace {
 public:
  void arrived();  // one more write waits
  void formed(Index group, std::size_t writes);
  void committed(std::chrono::nanoseconds took, SteadyTime now);  // a group, so long after it was formed
  void applied(Index index, SteadyTime now);  // all up to this one were answered
  void forget();                              // leadership ended: what is under way is answered by others

  // To be asked whenever a group of `waiting` writes could begin. nullopt: it should; else when to ask again, at the
  // latest.
  std::optional<SteadyTime> hold_back(std::size_t waiting, SteadyTime now);

 private:
  struct Group {
    Index index;
    std::size_t writes;
  };
  std::chrono::nanoseconds extra_wait() const;

  std::deque<Group> under_way_;
  std::size_t unanswered_ = 0;  // writes in under_way_
  std::size_t returning_ = 0;   // were answered, and haven't written again
  SteadyTime answered_;         // when the last of them was
  std::optional<SteadyTime> held_since_;

  // Commit times: the shortest of this period and of the one before it, and the last few.
  std::chrono::nanoseconds shortest_ = std::chrono::hours(1), shortest_before_ = std::chrono::hours(1);
  SteadyTime period_begun_;
  std::array<std::chrono::nanoseconds, 4> recent_{};
  std::size_t commits_ = 0;
};

}  // namespace rq::replica
