// FollowerRead: the steps of State::ReadingAsFollower, which gives the result that the leader would give
// (docs/design/0029-follower-reads.md). Like Route, it is a state machine without I/O, for one thread at a time.
//
// A result is delivered only if the state that it was read from
//   1. has every entry that the leader could show when a round began after the read had arrived, and
//   2. has no entry that the leader has not applied in the same way. A follower may commit a write before the leader
//      does, and the leader may still stop it (replica/holds.h).
#pragma once

#include <cstdint>

#include "base/assert.h"
#include "base/types.h"

namespace rq::routing {

class FollowerRead {
 public:
  struct Position {  // as replica::Holds::Position
    Index applied, visible;
    std::uint16_t stopped_entries = 0;
  };
  // After each step: the event that follows it. If a step fails, the owner calls Route::failed().
  enum class Step : std::uint8_t {
    AskLeader,  // for its position, at the level of the read: heard()
    CatchUp,    // wait until Position::visible of the leader is applied here: caught_up()
    Read,       // has_read()
    Confirm,    // ask the leader again, at the level weak: heard()
    Deliver,
    Forward,
  };

  explicit FollowerRead(Index min_index) : min_index_(min_index) {}

  Step heard(const Position& leader) {
    if (step_ == Step::Confirm) {
      const bool agrees = seen_ <= leader.applied && leader.stopped_entries == leader_.stopped_entries;
      return step_ = agrees ? Step::Deliver : Step::Forward;
    }
    RQ_ASSERT(step_ == Step::AskLeader);
    leader_ = leader;
    return step_ = min_index_ <= leader.visible ? Step::CatchUp : Step::Forward;
  }

  Step caught_up(std::uint16_t stopped_entries) {
    RQ_ASSERT(step_ == Step::CatchUp);
    return step_ = stopped_entries == leader_.stopped_entries ? Step::Read : Step::Forward;
  }

  // `visible`: of this node, after the read.
  Step has_read(Index visible) {
    RQ_ASSERT(step_ == Step::Read);
    seen_ = visible;
    return step_ = seen_ <= leader_.applied ? Step::Deliver : Step::Confirm;
  }

 private:
  Step step_ = Step::AskLeader;
  Index min_index_, seen_;
  Position leader_;
};

}  // namespace rq::routing
